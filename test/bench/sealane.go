package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// Of Sealane's runs.
const (
	sealaneLanes  = 16
	unaryCallers  = 64
	farAway       = 300 * 24 * time.Hour // when messages are due that must only be accepted
	settleLeaders = 20 * time.Second     // how long leaders may take to spread over the nodes
)

// sealanes are one node with a stream, one node with unary calls, and three nodes.
func sealanes(o options) []*contender {
	absent := ""
	if _, err := exec.LookPath(o.binary); err != nil {
		absent = o.binary + " is not there (make build)"
	}
	open := func(nodes int, unary bool) func(context.Context, site) (engine, error) {
		return func(ctx context.Context, s site) (engine, error) {
			return openSealane(ctx, s, arrangement{binary: o.binary, nodes: nodes, shards: o.shards, unary: unary, profiled: o.profiles})
		}
	}
	defaults := fmt.Sprintf("%d destinations with one lane each, %d shards, every other setting its default", sealaneLanes, o.shards)
	const stream = "the Go client with one Stream"
	return []*contender{
		{name: "sealane", title: "Sealane, one node", settings: []string{defaults, stream}, absent: absent, holds: true, open: open(1, false)},
		{name: "sealane-unary", title: "Sealane, one node, unary submits", settings: []string{defaults, fmt.Sprintf("the Go client with %d callers", unaryCallers)}, absent: absent,
			holds: true, open: open(1, true)},
		{name: "sealane-3", title: "Sealane, three nodes", settings: []string{defaults, stream, "three voters a shard, all on this machine"},
			absent: absent, holds: true, open: open(3, false)},
	}
}

// arrangement is what a cluster is made of.
type arrangement struct {
	binary string
	nodes  int
	shards int
	unary  bool // unary submits instead of a stream

	profiled bool // the first node serves profiles
}

// sealane is some nodes and a client.
type sealane struct {
	arrangement
	args     [][]string // of each node
	nodes    []*child
	grpc     []string
	http     []string
	profiles string // where the first node serves them
	client   *client.Client
	stream   *client.Stream
	names    []string
	due      func(payload []byte) time.Time
	next     int
	parked   uint64        // messages that shall stay pending
	lanes    int           // made so far
	trims    bool          // retention removes what was delivered while it is counted
	calls    chan struct{} // permits of the unary callers
	cancel   context.CancelFunc
}

func openSealane(ctx context.Context, s site, a arrangement) (engine, error) {
	e := &sealane{arrangement: a, due: func([]byte) time.Time { return time.Time{} }, calls: make(chan struct{}, unaryCallers)}
	if !s.deliver {
		at := time.Now().Add(farAway)
		e.due = func([]byte) time.Time { return at }
	}
	err := e.open(ctx, s)
	if err == nil {
		e.names, err = e.destinations(ctx, s.receiver, "d", sealaneLanes, nil)
	}
	if err != nil {
		for _, n := range e.nodes {
			err = fmt.Errorf("%w\n%s", err, n.out)
		}
		return nil, errors.Join(err, e.close())
	}
	live, cancel := context.WithCancel(context.WithoutCancel(ctx))
	e.cancel, e.stream = cancel, e.client.Stream(live)
	return e, nil
}

// open starts the nodes and waits until they lead.
func (e *sealane) open(ctx context.Context, s site) error {
	var founders []string
	for i := range e.arrangement.nodes {
		var at [3]string
		for p := range at {
			port, err := freePort()
			if err != nil {
				return err
			}
			at[p] = fmt.Sprintf("127.0.0.1:%d", port)
		}
		id := fmt.Sprintf("n%d", i+1)
		founders, e.grpc, e.http = append(founders, id+"="+at[2]), append(e.grpc, at[0]), append(e.http, at[1])
		e.args = append(e.args, []string{"serve", "--node-id", id, "--data-dir", filepath.Join(s.dir, id), "--grpc-addr", at[0], "--http-addr", at[1],
			"--peer-addr", at[2], "--shards", fmt.Sprint(e.shards), "--allow-private-destinations", "--log-level", "warn"})
	}
	if e.profiled {
		port, err := freePort()
		if err != nil {
			return err
		}
		e.profiles = fmt.Sprintf("127.0.0.1:%d", port)
		e.args[0] = append(e.args[0], "--profile-addr", e.profiles)
	}
	for i := range e.args {
		if len(e.args) > 1 {
			e.args[i] = append(e.args[i], "--initial-cluster", strings.Join(founders, ","))
		}
		c, err := start(exec.Command(e.binary, e.args[i]...))
		if err != nil {
			return err
		}
		e.nodes = append(e.nodes, c)
	}
	var err error
	if e.client, err = client.Dial(strings.Join(e.grpc, ","), client.Options{}); err != nil {
		return err
	}
	return e.awaitLeaders(ctx)
}

// awaitLeaders waits until every shard is led and the leaderships are spread evenly, or have had the time for it.
func (e *sealane) awaitLeaders(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	began := time.Now()
	return poll(ctx, 10*time.Millisecond, func() (bool, error) {
		for _, n := range e.nodes {
			if err := n.running(); err != nil {
				return false, err
			}
		}
		r, err := e.client.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
		if err != nil {
			return false, ctx.Err() // the nodes are starting
		}
		leads := map[string]int{}
		for _, s := range r.GetCluster().GetShards() {
			if !s.GetAvailable() || len(s.GetReplicas()) < len(e.nodes) {
				return false, nil
			}
			leads[s.GetLeader()]++
		}
		most, least := 0, e.shards
		for _, n := range leads {
			most, least = max(most, n), min(least, n)
		}
		spread := len(leads) == len(e.nodes) && most-least <= 1
		return len(leads) > 0 && (spread || time.Since(began) > settleLeaders), nil
	})
}

// restart kills the node and waits until it leads again.
func (e *sealane) restart(ctx context.Context) error {
	if err := e.nodes[0].kill(); err != nil {
		return err
	}
	c, err := start(exec.Command(e.binary, e.args[0]...))
	if err != nil {
		return err
	}
	e.nodes[0] = c
	return e.awaitLeaders(ctx)
}

// destinations registers n destinations that lead to the receiver, with the defaults but for what set changes.
func (e *sealane) destinations(ctx context.Context, url, prefix string, n int, set func(*sealanev1.Destination)) ([]string, error) {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("%s%d", prefix, i)
	}
	e.lanes += n
	return names, parallel(n, 16, func(i int) error {
		d := &sealanev1.Destination{Name: names[i], Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: url}}}
		if set != nil {
			set(d)
		}
		_, err := e.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
		return err
	})
}

func (e *sealane) submit(ctx context.Context, payload []byte, done func(error)) error {
	m := client.Message{Destination: e.names[e.next%len(e.names)], Payload: payload, DeliverAt: e.due(payload)}
	e.next++
	if !e.unary {
		return e.stream.Submit(m, func(_ client.Accepted, err error) { done(err) })
	}
	select {
	case e.calls <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	go func() {
		_, err := e.client.Submit(ctx, m)
		<-e.calls
		done(err)
	}()
	return nil
}

// settled asks the ledger: every message has a recorded, delivered outcome.
func (e *sealane) settled(ctx context.Context, n uint64) (bool, error) {
	if e.trims || e.lanes > 1000 { // reading so many lanes would take a good part of the time that is measured
		r, err := e.client.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
		pending := uint64(0)
		for _, s := range r.GetCluster().GetShards() {
			pending += s.GetPending()
		}
		return pending <= e.parked, err
	}
	var sum uint64
	for lane, err := range e.client.Lanes(ctx, &sealanev1.ListLanesRequest{PageSize: 1000}) {
		if err != nil {
			return false, err
		}
		sum += lane.GetKept().GetDelivered()
	}
	return sum >= n, nil
}

func (e *sealane) processes() []int { return pids(e.nodes) }

func (e *sealane) syncs(ctx context.Context) (float64, bool, error) {
	sum := 0.0
	for _, addr := range e.http {
		m, err := metrics(ctx, addr)
		if err != nil {
			return 0, false, err
		}
		sum += m["sealane_storage_fsync_seconds_count"]
	}
	return sum, true, nil
}

func (e *sealane) close() error {
	var errs []error
	if e.cancel != nil {
		e.cancel()
		e.stream.Close()
	}
	if e.client != nil {
		errs = append(errs, e.client.Close())
	}
	return errors.Join(append(errs, stopAll(e.nodes))...)
}
