package operations

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/stream"
)

// Pinned is the value of a replay's --version that keeps the destination version under which a message failed.
const Pinned = "pinned"

// maxHinted is how many messages of a replay hintNewest examines.
const maxHinted = 20

// hintNewest warns if a replay uses the destination version that failed although a newer one exists. The operation is
// already registered, so a failed read gives no hint and no error.
func hintNewest(ctx context.Context, a *cli.App, c *client.Client, operation string, p *sealanev1.Replay) {
	newest := map[string]*sealanev1.Destination{}
	for _, m := range replayedMessages(ctx, c, p) {
		name := m.GetDestination()
		if stream.IsSubscription(name) {
			continue // a consumer group has no URL to correct
		}
		if _, known := newest[name]; !known {
			resp, err := c.Destinations().GetDestination(ctx, &sealanev1.GetDestinationRequest{Name: name})
			if err != nil {
				return
			}
			newest[name] = resp.GetDestination()
		}
		v := m.GetDestinationVersion()
		if isOutdated(ctx, c, v, newest[name]) && !replayedByAnother(ctx, c, m, operation) {
			fmt.Fprintf(a.Err,
				"%s keeps version %d of %s; the newest is %d: replay with --version latest to use that\n",
				m.GetMessageId(), v, cli.Printable(name), newest[name].GetVersion())
			return
		}
	}
}

// isOutdated reports whether a replay under a version would miss a change that the newest version has.
func isOutdated(ctx context.Context, c *client.Client, version uint32, newest *sealanev1.Destination) bool {
	// With follow_newest, a replay uses the newest version anyway.
	if version >= newest.GetVersion() || newest.GetFollowNewest() {
		return false
	}
	req := &sealanev1.GetDestinationRequest{Name: newest.GetName(), Version: version}
	found, _ := c.Destinations().GetDestination(ctx, req)
	pinned := found.GetDestination()
	if pinned == nil {
		return true
	}
	if pinned.GetTargetDescription() != newest.GetTargetDescription() && newest.FollowNewest == nil {
		return false // a replay follows another target
	}
	// Switching a destination off or on makes a version, but changes nothing in the requests.
	pinned.SwitchedOff = newest.SwitchedOff
	pinned.Version = newest.Version
	pinned.CreatedAt = newest.CreatedAt
	pinned.CreatedBy = newest.CreatedBy
	return !proto.Equal(pinned, newest)
}

// replayedByAnother reports whether a different operation has already replayed a dead letter, so that this operation
// does not affect it.
func replayedByAnother(ctx context.Context, c *client.Client, m *sealanev1.DeadLetter, operation string) bool {
	if m.GetReplayedAs() == 0 {
		return false
	}
	resp, err := c.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: m.GetMessageId()})
	return err != nil || !slices.ContainsFunc(resp.GetMessage().GetGenerations(), func(g *sealanev1.Generation) bool {
		return g.GetNumber() == m.GetReplayedAs() && g.GetOriginId() == operation
	})
}

// replayedMessages returns the first maxHinted messages that a replay selects, leaving out any that cannot be read.
func replayedMessages(ctx context.Context, c *client.Client, p *sealanev1.Replay) (list []*sealanev1.DeadLetter) {
	if f := p.GetFilter(); f != nil {
		req := ListingOf(f)
		req.PageSize = maxHinted
		resp, err := c.Query().ListDeadLetters(ctx, req)
		if err != nil {
			return nil
		}
		return resp.GetDeadLetters()
	}
	for _, id := range p.GetMessageIds()[:min(len(p.GetMessageIds()), maxHinted)] {
		if resp, err := c.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: id}); err == nil {
			m := resp.GetMessage()
			list = append(list, &sealanev1.DeadLetter{MessageId: id, Destination: m.GetDestination(),
				DestinationVersion: m.GetDestinationVersion()})
		}
	}
	return list
}

// ListingOf returns the request that lists what a filter matches.
func ListingOf(f *sealanev1.DeadLetterFilter) *sealanev1.ListDeadLettersRequest {
	return &sealanev1.ListDeadLettersRequest{
		Destination: f.GetDestination(), Subscription: f.GetSubscription(), Stream: f.GetStream(),
		State: f.GetState(), Reason: f.GetReason(), ErrorClass: f.GetErrorClass(),
		Error: f.GetError(), EventType: f.GetEventType(), Selector: f.GetSelector(),
		FailedAfter: f.GetFailedAfter(), FailedBefore: f.GetFailedBefore(),
	}
}

// noteReplayed says how many dead letters a filter matches that a purge leaves out, because they were replayed.
func noteReplayed(ctx context.Context, a *cli.App, c *client.Client, f *sealanev1.DeadLetterFilter) {
	if count := quickCount(ctx, c, f, (*sealanev1.DeadLetterGroup).GetReplayed); count != "" {
		fmt.Fprintf(a.Err, "left out: %s that match but were replayed; purge such a message by its ID\n", count)
	}
}

// NoteExpired says how many expired messages a filter leaves out only because it names no state. With unreplayed,
// messages that were replayed are not counted.
func NoteExpired(ctx context.Context, a *cli.App, c *client.Client, f *sealanev1.DeadLetterFilter, unreplayed bool) {
	if f.GetState() != sealanev1.GenerationState_STATE_UNSPECIFIED || f.GetSelector() != "" { // a selector has a state
		return
	}
	expired := proto.CloneOf(f)
	expired.State = sealanev1.GenerationState_EXPIRED
	count := quickCount(ctx, c, expired, func(g *sealanev1.DeadLetterGroup) uint64 {
		if g.GetReason() == sealanev1.TerminalReason_LIFETIME && !stream.IsSubscription(g.GetDestination()) {
			return 0 // these are dead letters, which the filter does select
		}
		if unreplayed {
			return g.GetKept() - g.GetReplayed()
		}
		return g.GetKept()
	})
	if count != "" {
		fmt.Fprintf(a.Err, "left out: %s that expired; select those with --state EXPIRED\n", count)
	}
}

// quickCount adds up one page of a filter's counts, for a hint. It returns "" if the sum is 0 or the read fails.
func quickCount(
	ctx context.Context, c *client.Client, f *sealanev1.DeadLetterFilter, of func(*sealanev1.DeadLetterGroup) uint64,
) string {
	page, err := c.Query().CountDeadLetters(ctx, &sealanev1.CountDeadLettersRequest{Filter: f})
	sum := uint64(0)
	for _, g := range page.GetGroups() {
		sum += of(g)
	}
	if err != nil || sum == 0 {
		return ""
	}
	return cli.AtLeast(sum, page.GetNextPageToken() != "")
}

// warnOfFewerReplicas warns if a removal leaves too few nodes for five replicas. It says nothing if the read fails.
func warnOfFewerReplicas(ctx context.Context, a *cli.App, c *client.Client, leaving string) {
	resp, err := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
	if err != nil || resp.GetCluster().GetReplicationFactor() != 5 {
		return
	}
	remaining := 0
	for _, n := range resp.GetCluster().GetNodes() {
		if n.GetId() != leaving && n.GetState() != sealanev1.NodeState_REMOVED {
			remaining++
		}
	}
	if remaining == 4 {
		a.Warnf("four nodes remain without %s, so five replicas become three: until a fifth node joins, "+
			"the cluster survives the loss of one node, not two", leaving)
	}
}
