package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// grown is the scene in which two nodes join, and get a copy of all that has happened so far.
func (d *demo) grown(ctx context.Context) error {
	for _, id := range []string{"n2", "n3"} {
		n := d.addNode(id, "--join", d.nodes[0].peer)
		if err := n.start(ctx); err != nil {
			return err
		}
	}
	cluster, err := d.awaitCluster(ctx, survivesALoss)
	if err != nil {
		return err
	}
	d.out.tell("n2 and n3 have joined. Every message is now stored %d times, so any one node may fail.",
		cluster.GetReplicationFactor())
	return d.connect(ctx)
}

func survivesALoss(c *sealanev1.Cluster) bool { return c.GetToleratedNodeFailures() > 0 }

// leaderKilled is the scene in which the leader of a busy shard gets SIGKILL, and the other two nodes carry on.
func (d *demo) leaderKilled(ctx context.Context) error {
	return d.underLoad(ctx, func(ctx context.Context) error {
		before, err := d.awaitLeaderOfEvents(ctx, "")
		if err != nil {
			return err
		}
		leader := slices.IndexFunc(d.nodes, func(n *node) bool { return n.id == before.GetLeader() })
		if err := d.nodes[leader].kill(); err != nil {
			return err
		}
		killed := time.Now()
		d.out.tell("The client submits events again. %s is the leader that sends them, and gets SIGKILL.",
			before.GetLeader())
		after, err := d.awaitLeaderOfEvents(ctx, before.GetLeader())
		if err != nil {
			return err
		}
		d.out.tell("%s later, %s has taken over.", time.Since(killed).Round(100*time.Millisecond), after.GetLeader())
		return nil
	})
}

// awaitLeaderOfEvents returns the shard of the destination events once it has a leader other than the node except.
func (d *demo) awaitLeaderOfEvents(ctx context.Context, except string) (*sealanev1.Shard, error) {
	number, _, err := splitPosition(d.lastEvent.Position)
	if err != nil {
		return nil, err
	}
	cluster, err := d.awaitCluster(ctx, func(c *sealanev1.Cluster) bool {
		leader := c.GetShards()[number].GetLeader()
		return leader != "" && leader != except
	})
	if err != nil {
		return nil, err
	}
	return cluster.GetShards()[number], nil
}

// behindBarrier is the scene in which the killed node returns, and a follower answers for a message of its absence.
func (d *demo) behindBarrier(ctx context.Context) error {
	killed := slices.IndexFunc(d.nodes, func(n *node) bool { return !n.running() })
	returned := d.nodes[killed]
	if err := returned.start(ctx); err != nil {
		return err
	}
	event := d.lastEvent
	d.out.tell("%s starts again. It has missed %s, whose acknowledgement named its position in the log.", returned.id,
		short(event.MessageID))
	// The node may already lead the shard again. Then one of the others is a follower.
	for _, n := range slices.Concat(d.nodes[killed:], d.nodes[:killed]) {
		resp, err := d.readAt(ctx, n, event.Position, stepBound/2)
		if err != nil {
			return err
		}
		read := resp.GetRead()
		if read.GetStatus() != sealanev1.ReadStatus_ANSWERED {
			return fmt.Errorf("%s should reach %s, and is at %s", n.id, event.Position, read.GetAppliedPosition())
		}
		if !read.GetLeader() {
			d.out.tell("A read asks for that position. The follower %s answers once it has caught up: %s.",
				read.GetNode(), resp.GetMessage().GetState())
			return d.beyondTheLog(ctx, n)
		}
	}
	return errors.New("no follower answered")
}

// beyondTheLog shows the answer to a barrier that a node cannot reach in time.
func (d *demo) beyondTheLog(ctx context.Context, n *node) error {
	number, index, err := splitPosition(d.lastEvent.Position)
	if err != nil {
		return err
	}
	position := fmt.Sprintf("%d:%d", number, index+1_000_000)
	resp, err := d.readAt(ctx, n, position, 100*time.Millisecond)
	if err != nil {
		return err
	}
	if resp.GetMessage() != nil {
		return fmt.Errorf("%s answered before it had reached %s", n.id, position)
	}
	d.out.tell("For a position that it has not reached, it answers %s and gives no stale data.",
		resp.GetRead().GetStatus())
	return nil
}

// readAt reads the last event behind a barrier. It has its own connection, because the client chooses nodes by itself.
func (d *demo) readAt(
	ctx context.Context, n *node, position string, wait time.Duration,
) (*sealanev1.GetMessageResponse, error) {
	conn, err := grpc.NewClient(n.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	return sealanev1.NewQueryServiceClient(conn).GetMessage(ctx, &sealanev1.GetMessageRequest{
		Id:       d.lastEvent.MessageID,
		Position: position,
		Wait:     durationpb.New(wait),
	})
}

// awaitCluster polls the cluster's status until it meets a condition.
func (d *demo) awaitCluster(ctx context.Context, met func(*sealanev1.Cluster) bool) (c *sealanev1.Cluster, err error) {
	err = d.until(ctx, func(ctx context.Context) (bool, error) {
		resp, err := d.client.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
		c = resp.GetCluster()
		return err == nil && met(c), err
	})
	return c, err
}

func splitPosition(position string) (shard int, index uint64, err error) {
	if _, err := fmt.Sscanf(position, "%d:%d", &shard, &index); err != nil {
		return 0, 0, fmt.Errorf("position %q: %w", position, err)
	}
	return shard, index, nil
}
