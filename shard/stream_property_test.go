package shard_test

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

const streamSteps = 60

// streamSeeds returns the seeds of the histories that a property test runs.
func streamSeeds(t *testing.T, normal int) []uint64 { return testscale.Seeds(t, normal, 2000) }

func noError(t fataler, errs ...error) {
	if err := errors.Join(errs...); err != nil {
		t.Helper()
		t.Fatalf("%v", err)
	}
}

func TestStreamModel(t *testing.T) {
	if testing.Short() {
		t.Skip("runs many histories")
	}
	seen := map[string]int{}
	for _, seed := range streamSeeds(t, 80) {
		t, s := seeded{t, seed}, shardtest.NewShard()
		traffic, model := shardtest.NewStreamTraffic(rand.New(rand.NewPCG(seed, 1))), shardtest.NewStreamModel()
		model.Seen = seen
		if seed%4 == 0 {
			traffic.Highest = 10 // a cluster may be held there, where messages get copies
		}
		for range streamSteps {
			e, results := streamStep(t, traffic, s, shardtest.Incarnation)
			if err := model.Step(e, results, s.State); err != nil {
				t.Fatalf("index %d: %v\n%s", e.Index, err, describe(e, results))
			}
		}
	}
	t.Log(seen)
	for _, want := range []string{
		"repeat, trimmed true", "repeat, trimmed false", "IDEMPOTENCY_CONFLICT", "SUBMIT_BY_PASSED", "STREAM_FULL", "STREAM_NOT_FOUND",
		"SUBSCRIPTION_NOT_FOUND", "INVALID_RECEIPT", "LEASE_ENDED", "ALREADY_OWNED", "NOT_OWNER", "OFFSET_OUT_OF_RANGE",
		"LANE_BACKLOG_FULL", "DELIVERED", "DEAD_LETTERED", "EXPIRED", "SUPERSEDED", "CANCELLED", "discarded", "held", "filtered",
		"behind a head", "late ack", "acked, key still leased", "recalled", "grace", "circuit OPEN", "circuit CLOSED", "seek",
		"replayed", "purged", "resolved", "repinned", "ended by a deletion", "stale batch", "relayed again", "dropped unread",
		"dropped by a seek", "renewed", "retention: new cap", "retention: departed", "retention: age", "overtaken push",
		"overtaken event_store", "dropped, not selected", "trimmed settled", "too little settled",
		"relayed by a publish", "publish to a full lane", "trimmed, shared true", "trimmed, shared false", "moved payload",
		"trial", "mixed", "ended together", "drained", "barred by a solitary lease", "solitary lease ended",
		"expired unread",
		"payload removed", "retention: no cap", "retention: event store", "retention: backup", "retention: slowest", "retention: newest",
	} {
		if seen[want] == 0 {
			t.Errorf("no history reaches %q", want)
		}
	}
}

// Apply version 10 gives each message a copy of a freed payload. If the traffic did not show that, the check of
// removals would prove nothing at later versions.
func TestStreamTrafficReachesCopies(t *testing.T) {
	for seed := range uint64(80) {
		t, s := seeded{t, seed}, shardtest.NewShard()
		traffic := shardtest.NewStreamTraffic(rand.New(rand.NewPCG(seed, 1)))
		traffic.Highest = 10
		for range streamSteps {
			e, err := traffic.Next(s)
			noError(t, err)
			err = removalsShrink(s.State, e)
			if errors.Is(err, errRemovalGrows) {
				return
			}
			noError(t, err)
			results, _ := apply(t, s.Machine, s.State, e)
			traffic.Learn(e, results)
		}
	}
	t.Error("no trim at apply version 10 stores more than it frees")
}

// TestWildStreamTraffic also restores the shard twice in each history.
func TestWildStreamTraffic(t *testing.T) {
	testscale.Check(t)
	for _, seed := range streamSeeds(t, 25) {
		t, s, incarnation := seeded{t, seed}, shardtest.NewShard(), uint64(shardtest.Incarnation)
		traffic := shardtest.NewStreamTraffic(rand.New(rand.NewPCG(seed, 2)))
		traffic.Wild = true
		for i := range streamSteps {
			if streamStep(t, traffic, s, incarnation); i%25 == 24 {
				last := s.Index
				s, _ = restored(t, s, incarnation, incarnation+1, last)
				s.Index += last
				incarnation++
			}
		}
	}
}

// Lanes and partitions are written at the end of an entry. If a whole history is one entry, the state has none of them
// yet, so a command fails that reads one from there.
func TestStreamHistoryInOneEntry(t *testing.T) {
	for _, seed := range streamSeeds(t, 300) {
		t, s := seeded{t, seed}, shardtest.NewShard()
		traffic := shardtest.NewStreamTraffic(rand.New(rand.NewPCG(seed, 3)))
		traffic.Wild = true
		whole := &command.Entry{Index: 1, Stamp: s.Now, Owner: s.Owner}
		for range 8 {
			e, err := traffic.Next(s)
			noError(t, err)
			// A trim is planned from this history, so the other must not differ in its IDs, deadlines or leader.
			e.Stamp, e.Owner = whole.Stamp, whole.Owner
			s.Now, s.Owner = whole.Stamp, whole.Owner
			results, _ := apply(t, s.Machine, s.State, e)
			traffic.Learn(e, results)
			whole.Commands = append(whole.Commands, e.Commands...)
		}
		s = shardtest.NewShard()
		apply(t, s.Machine, s.State, whole)
		recount(t, s.State, whole)
	}
}

// streamStep applies the next entry, also by a machine with cold caches, and checks what needs no model.
func streamStep(t fataler, traffic *shardtest.StreamTraffic, s *shardtest.Shard, incarnation uint64) (*command.Entry, []command.Result) {
	e, err := traffic.Next(s)
	noError(t, err)
	checkRemovals(t, s.State, e)
	cold, replica := shard.NewMachine(shardtest.ShardNumber, incarnation), s.State.Clone()
	before, follower := groupViews(t, s.State), s.State.Clone()
	results, effects := apply(t, s.Machine, s.State, e)
	if again, _ := apply(t, cold, replica, e); !replica.Equal(s.State) || !reflect.DeepEqual(again, results) {
		t.Fatalf("index %d: cold caches give another state or result\n%s", e.Index, describe(e, results))
	}
	if slices.ContainsFunc(e.Commands, func(c command.Command) bool { return c.Kind() == record.KindLease }) {
		unheard := shard.NewMachine(shardtest.ShardNumber, incarnation)
		unheard.DiscardLeases(true)
		if apply(t, unheard, follower, e); !follower.Equal(s.State) {
			t.Fatalf("index %d: a replica that discards its leases has another state\n%s", e.Index, describe(e, results))
		}
	}
	recount(t, s.State, e)
	traffic.Learn(e, results)
	woken := map[record.Part]bool{}
	for _, f := range effects {
		if f.Kind == command.EffectStream {
			woken[shardtest.Part(f.Destination, f.Partition)] = true
		}
	}
	for _, was := range before {
		name := was.Cursor.Part
		if v := groupView(t, replica, name); v != nil {
			if readyAt(v, s.Now) < readyAt(was, s.Now) && !woken[name] && !woken[name.Stream()] {
				t.Fatalf("index %d: blocked readers of %v are not woken\n%s", e.Index, name, describe(e, results))
			}
			probeReady(t, cold, replica, *e, v)
		}
	}
	return e, results
}

func readyAt(v *query.GroupView, now policy.Time) policy.Time {
	if n, wake := v.Ready(now); n == 0 {
		return wake
	}
	return now
}

func groupView(t fataler, r record.Reader, name record.Part) *query.GroupView {
	c, p, err := query.OpenSubscription(r, name)
	if _, gone := errors.AsType[*record.Rejection](err); gone {
		return nil
	}
	noError(t, err)
	l, _, errLane := record.GetLane(r, c.Lane)
	d, _, err := record.NewestDestination(r, name.Namespace, name.Key)
	noError(t, errLane, err)
	return &query.GroupView{Cursor: c, Partition: p, Lane: &l, Limits: &d}
}

func groupViews(t fataler, r record.Reader) (views []*query.GroupView) {
	noError(t, query.ScanPartitions(r, func(p *record.Partition) (bool, error) {
		return true, p.ScanCursors(r, func(c *record.Cursor) (bool, error) {
			if c.Type == stream.Group && !p.Deleted {
				views = append(views, groupView(t, r, c.Part))
			}
			return true, nil
		})
	}))
	return views
}

// probeReady leases in a state that is thrown away: readers must neither sleep on work nor spin without any.
func probeReady(t fataler, m *shard.Machine, st record.State, e command.Entry, v *query.GroupView) {
	name := v.Cursor.Part
	e.Index, e.Commands = e.Index+1, []command.Command{&command.Lease{Part: name, Consumer: "idle", Count: 1}}
	ready, wake := v.Ready(e.Stamp)
	if early, _ := v.Ready(wake - 1); ready == 0 && (wake <= e.Stamp || early > 0) {
		t.Fatalf("index %d: %v wakes at %d, and has %d ready before", e.Index, name, wake, early)
	}
	results, effects := apply(t, m, st, &e)
	did := groupView(t, st, name).Cursor.Offset != v.Cursor.Offset
	for _, f := range effects {
		did = did || f.Kind == command.EffectAdmitted || f.Kind == command.EffectWorkGone
	}
	if more := results[0].Stream.Available; did && ready == 0 || !did && more > 0 {
		t.Fatalf("index %d: %v had %d ready and now has %d; the lease did something: %v", e.Index, name, ready, more, did)
	}
}
