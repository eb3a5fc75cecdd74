package catalog_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testscale"
)

// order makes the command for an operation on lanes or messages.
func order(id string, w controlops.Work) *catalog.RegisterOperation {
	w.Namespace = "ns"
	return &catalog.RegisterOperation{ID: id, Hash: w.Hash("why"), Kind: w.Kind, Work: &w, Actor: "ann", Reason: "why"}
}

// workGroup is a founded control group with the destination "d" of three slots, in its second version, and "gone", which was deleted.
func workGroup(t *testing.T) *group {
	g := foundedGroup(t, 3, 8)
	for _, name := range []string{"d", "gone"} {
		for _, limit := range []uint32{1, 2} {
			g.must(&catalog.ApplyDestination{Namespace: "ns", Spec: catalog.Destination{Name: name, Lane: catalog.LaneLimits{Spread: 3, MaxInFlight: limit}}})
		}
	}
	g.must(&catalog.DeleteDestination{Namespace: "ns", Name: "gone"})
	return g
}

func groupsOf(o *catalog.Operation) (groups []uint32) {
	for _, t := range o.Targets {
		groups = append(groups, t.Group)
	}
	return groups
}

// TestRegisterWork: the targets and the version that latest stands for are frozen, and message ids are kept beside the record.
func TestRegisterWork(t *testing.T) {
	g := workGroup(t)
	var slots []uint32
	for slot := range uint32(3) {
		slots = append(slots, uint32(catalog.ShardOf("ns", "d", slot, 8))+1)
	}
	slices.Sort(slots)
	replay := order("r", controlops.Work{Kind: controlops.Replay, Filter: controlops.Filter{Destination: "d"}, Version: controlops.VersionLatest})
	o := g.must(replay).Operation
	if !slices.Equal(groupsOf(o), slots) || o.Work.Latest != 2 || o.State != catalog.OperationRegistered || o.Kind.String() != "replay" {
		t.Errorf("%+v, want shards %v", o, slots)
	}
	ids := []record.MessageID{record.NewMessageID(7, 5, 1, [10]byte{1}), record.NewMessageID(7, 2, 1, [10]byte{2})}
	purge := order("p", controlops.Work{Kind: controlops.Purge, Messages: ids})
	if o := g.must(purge).Operation; !slices.Equal(groupsOf(o), []uint32{3, 6}) || o.Work.Messages != nil {
		t.Errorf("%+v", o)
	}
	if w, err := catalog.GetWork(g.st, "p"); err != nil || !slices.Equal(w.Messages, ids) {
		t.Errorf("%+v %v", w, err)
	}
	if r := g.one(purge); r.Err != nil || r.Changed || r.Operation.ID != "p" {
		t.Errorf("the same again: %+v", r)
	}
	g.refused(order("p", controlops.Work{Kind: controlops.Purge, Messages: ids[:1]}), catalog.ErrOperationConflict)
	g.refused(register("p", controlops.Snapshot, catalog.OperationParams{Group: 1}), catalog.ErrOperationConflict)
}

// TestRegisterWorkRefused: what cannot be done is refused at registration and stores nothing.
func TestRegisterWorkRefused(t *testing.T) {
	g := workGroup(t)
	type work = controlops.Work
	on := func(name string) controlops.Filter { return controlops.Filter{Destination: name} }
	foreign := []record.MessageID{record.NewMessageID(8, 1, 1, [10]byte{1})}
	beyond := []record.MessageID{record.NewMessageID(7, 8, 1, [10]byte{1})}
	for name, c := range map[string]struct {
		w    work
		want error
	}{
		"a bound":                      {work{Kind: controlops.Replay, Rate: controlops.MaxRate + 1}, catalog.ErrInvalid},
		"nobody's lane":                {work{Kind: controlops.PauseLane, Destination: "x", AllSlots: true}, catalog.ErrNotFound},
		"a deleted one's lane":         {work{Kind: controlops.PauseLane, Destination: "gone", AllSlots: true}, catalog.ErrNotFound},
		"no such slot":                 {work{Kind: controlops.PauseLane, Destination: "d", Slot: 3}, catalog.ErrInvalid},
		"a version of the future":      {work{Kind: controlops.Replay, Filter: on("d"), Version: 3}, catalog.ErrInvalid},
		"replaying to nobody":          {work{Kind: controlops.Replay, Filter: on("gone")}, catalog.ErrNotFound},
		"a message of another cluster": {work{Kind: controlops.Purge, Messages: foreign}, catalog.ErrForeignState},
		"a shard that is not":          {work{Kind: controlops.Purge, Messages: beyond}, catalog.ErrForeignState},
	} {
		t.Run(name, func(t *testing.T) { g.refused(order("a", c.w), c.want) })
	}
	mixed := order("a", work{Kind: controlops.Replay})
	mixed.Kind = controlops.Snapshot
	g.refused(mixed, catalog.ErrInvalid)
	g.refused(register("a", controlops.Replay, catalog.OperationParams{}), catalog.ErrInvalid)
	g.must(order("a", work{Kind: controlops.Purge, Filter: on("gone")})) // its dead letters are still there
}

// recordStep makes the command for the stages of an operation's targets, by group.
func recordStep(o *catalog.Operation, targets ...catalog.OperationTarget) *catalog.RecordTargets {
	return &catalog.RecordTargets{ID: o.ID, ExpectVersion: o.Version, Targets: targets}
}

// TestRecordTargets: registration, application in each shard and completion are three stages, each to be seen.
func TestRecordTargets(t *testing.T) {
	g := workGroup(t)
	ids := []record.MessageID{record.NewMessageID(7, 0, 1, [10]byte{1}), record.NewMessageID(7, 1, 1, [10]byte{2})}
	o := g.must(order("a", controlops.Work{Kind: controlops.Replay, Messages: ids})).Operation
	if r := g.one(recordStep(o, o.Targets...)); r.Err != nil || r.Changed {
		t.Errorf("nothing new: %+v", r)
	}
	g.refused(recordStep(o, catalog.OperationTarget{Group: 3, State: catalog.TargetApplying}), catalog.ErrIllegalTransition)
	first := catalog.OperationTarget{Group: 1, State: catalog.TargetCompleted, FirstIndex: 4, LastIndex: 4, Matched: 1, Applied: 1}
	waits := catalog.OperationTarget{Group: 2, State: catalog.TargetPending, Detail: "no leader"}
	next := g.must(recordStep(o, first, waits)).Operation
	if next.State != catalog.OperationApplying || next.Target(2).Detail != "no leader" || next.Target(1).Applied != 1 {
		t.Errorf("%+v", next)
	}
	g.refused(recordStep(o, first), catalog.ErrStale)
	g.refused(recordStep(next, catalog.OperationTarget{Group: 1, State: catalog.TargetApplying}), catalog.ErrIllegalTransition)
	last := g.must(recordStep(next, catalog.OperationTarget{Group: 2, State: catalog.TargetCompleted, Matched: 1, Applied: 1})).Operation
	if last.State != catalog.OperationCompleted || last.CompletedAt == 0 || last.Detail != "" {
		t.Errorf("%+v", last)
	}
	g.refused(recordStep(last, first), catalog.ErrIllegalTransition)
	g.refused(&catalog.AdvanceOperation{ID: "a", ExpectVersion: last.Version}, catalog.ErrIllegalTransition)
	open, err := catalog.OpenOperations(g.st)
	if err != nil || len(open) != 0 {
		t.Errorf("%d open, %v", len(open), err)
	}
}

// TestRejectedWork: an operation that every shard refused says why.
func TestRejectedWork(t *testing.T) {
	g := workGroup(t)
	o := g.must(order("a", controlops.Work{Kind: controlops.PauseLane, Destination: "d"})).Operation
	target := catalog.OperationTarget{Group: o.Targets[0].Group, State: catalog.TargetRejected, Reason: "LANE_CLOSED", Detail: "d slot 0 is CLOSED"}
	if o := g.must(recordStep(o, target)).Operation; o.State != catalog.OperationRejected || o.Detail != target.Detail || o.Targets[0].Reason != "LANE_CLOSED" {
		t.Errorf("%+v", o)
	}
}

// TestPartlyRefusedWork checks that an operation reports the totals of refused and outstanding items over all shards.
func TestPartlyRefusedWork(t *testing.T) {
	g := workGroup(t)
	ids := []record.MessageID{record.NewMessageID(7, 0, 1, [10]byte{1}), record.NewMessageID(7, 1, 1, [10]byte{2}), record.NewMessageID(7, 2, 1, [10]byte{2})}
	for id, c := range map[string]struct {
		targets []catalog.OperationTarget
		want    string
	}{
		"refused": {[]catalog.OperationTarget{
			{Group: 1, State: catalog.TargetCompleted},
			{Group: 2, State: catalog.TargetCompleted, Failed: 4, Detail: "4 refused, for example: MESSAGE_HELD x"},
			{Group: 3, State: catalog.TargetRejected, Failed: 24, Reason: "LANE_CLOSED", Detail: "y"},
		}, "28 refused, for example: MESSAGE_HELD x"},
		"open": {[]catalog.OperationTarget{
			{Group: 1, State: catalog.TargetCompleted, Detail: "4 still in flight or uncertain"},
			{Group: 2, State: catalog.TargetCompleted, Detail: "5 still in flight or uncertain"},
			{Group: 3, State: catalog.TargetCompleted},
		}, "9 still in flight or uncertain"},
	} {
		o := g.must(order(id, controlops.Work{Kind: controlops.Purge, Messages: ids})).Operation
		if o = g.must(recordStep(o, c.targets...)).Operation; o.State != catalog.OperationOutstanding || o.Detail != c.want {
			t.Errorf("%s: %s %q, want %q", id, o.State, o.Detail, c.want)
		}
	}
}

// TestCancelWork checks that an operation becomes CANCELLED when, and only when, its shards have been notified.
func TestCancelWork(t *testing.T) {
	g := workGroup(t)
	o := g.must(order("a", controlops.Work{Kind: controlops.PauseLane, Destination: "d"})).Operation
	g.refused(&catalog.FinishOperation{ID: "a", ExpectVersion: 1, State: catalog.OperationCompleted}, catalog.ErrIllegalTransition)
	cancel := &catalog.FinishOperation{ID: "a", State: catalog.OperationCancelled, Detail: "enough"}
	stopping := g.must(cancel).Operation
	if !stopping.Stopping || stopping.State != catalog.OperationRegistered || stopping.Detail != "enough" {
		t.Errorf("%+v", stopping)
	}
	if r := g.one(cancel); r.Err != nil || r.Changed {
		t.Errorf("cancelled again: %+v", r)
	}
	target := o.Targets[0]
	target.State = catalog.TargetCancelled
	if o := g.must(recordStep(stopping, target)).Operation; o.State != catalog.OperationCancelled || o.Detail != "enough" {
		t.Errorf("%+v", o)
	}
	if r := g.one(cancel); r.Err != nil || r.Changed {
		t.Errorf("cancelled once more: %+v", r)
	}
}

// TestCancellationEndsWithWork checks that a cancellation is done once the operation can have no further effect, that
// it reports how the operation ended, and that there is only one at a time.
func TestCancellationEndsWithWork(t *testing.T) {
	for end, c := range map[catalog.TargetState]struct {
		applied, skipped uint64
		detail           string
	}{catalog.TargetCancelled: {1, 0, ""}, catalog.TargetCompleted: {0, 1, "was COMPLETED before"}} {
		g := workGroup(t)
		g.must(order("a", controlops.Work{Kind: controlops.PauseLane, Destination: "d"}))
		cancel := register("stop", controlops.CancelOperation, catalog.OperationParams{Operation: "a"})
		if c := g.must(cancel).Operation; c.State != catalog.OperationApplying || c.CompletedAt != 0 || !strings.Contains(c.Targets[0].Detail, "have not all been told") {
			t.Errorf("%+v", c)
		}
		g.refused(register("stop too", controlops.CancelOperation, catalog.OperationParams{Operation: "a"}), catalog.ErrIllegalTransition)
		open, err := catalog.OpenOperations(g.st)
		if err != nil || len(open) != 1 || !open[0].Stopping || !strings.Contains(open[0].Detail, "stop: why") {
			t.Fatalf("%+v %v", open, err)
		}
		target := open[0].Targets[0]
		target.State = end
		g.must(recordStep(&open[0], target))
		done := g.one(cancel).Operation
		if got := done.Targets[0]; done.State != catalog.OperationCompleted || done.CompletedAt == 0 || got.State != catalog.TargetCompleted ||
			got.Applied != c.applied || got.Skipped != c.skipped || !strings.Contains(got.Detail, c.detail) {
			t.Errorf("%s: %+v", end, done)
		}
	}
}

// of assigns an operation to a namespace.
func of(namespace string, c *catalog.RegisterOperation) *catalog.RegisterOperation {
	c.Work.Namespace = namespace
	return c
}

// TestWorkLeavesRoom checks that operations that wait forever block neither other namespaces, nor their own namespace's
// lane operations, nor cluster operations.
func TestWorkLeavesRoom(t *testing.T) {
	g := workGroup(t)
	full := func(c *catalog.RegisterOperation, why string) {
		t.Helper()
		if r := g.one(c); !errors.Is(r.Err, catalog.ErrTooManyOperations) || !strings.Contains(r.Err.Error(), why) {
			t.Errorf("%s: %+v", c.ID, r)
		}
	}
	wait := func(namespace string) {
		for i := range catalog.MaxOpenOfNamespace {
			g.must(of(namespace, order(fmt.Sprint(namespace, i), controlops.Work{Kind: controlops.Replay})))
		}
		full(of(namespace, order(namespace+" more", controlops.Work{Kind: controlops.Replay})), "16 on messages in a namespace")
	}
	wait("ns")
	g.must(order("resume", controlops.Work{Kind: controlops.ResumeLane, Destination: "d"}))
	for i := 1; i < catalog.MaxOpenOnMessages/catalog.MaxOpenOfNamespace; i++ {
		wait(fmt.Sprint("other", i))
	}
	full(of("late", order("late", controlops.Work{Kind: controlops.Replay})), "64 on messages")
	for i, kind := range []controlops.Kind{controlops.PauseLane, controlops.CloseLane, controlops.ResetCircuit} {
		g.must(order(fmt.Sprint("lane", i), controlops.Work{Kind: kind, Destination: "d"}))
	}
	for i := 4; i < catalog.MaxOpenOfNamespace; i++ {
		g.must(order(fmt.Sprint("lane", i), controlops.Work{Kind: controlops.PauseLane, Destination: "d"}))
	}
	full(order("lane more", controlops.Work{Kind: controlops.PauseLane, Destination: "d"}), "16 on lanes in a namespace")
	g.must(register("repair", controlops.Snapshot, catalog.OperationParams{Group: 1}))
	g.must(&catalog.FinishOperation{ID: "ns0", State: catalog.OperationCancelled})
}

// TestKeptPerNamespace checks that a namespace evicts only its own operations, dry runs first, and that eviction leaves
// no keys behind.
func TestKeptPerNamespace(t *testing.T) {
	g := workGroup(t)
	done := func(id, namespace string, dry bool) {
		t.Helper()
		ids := []record.MessageID{record.NewMessageID(7, 0, 1, [10]byte{1})}
		o := g.must(of(namespace, order(id, controlops.Work{Kind: controlops.Purge, Messages: ids, DryRun: dry}))).Operation
		g.must(recordStep(o, catalog.OperationTarget{Group: 1, State: catalog.TargetCompleted}))
	}
	kept := func(id string, want bool) {
		t.Helper()
		if _, ok, err := catalog.GetOperation(g.st, id); ok != want || err != nil {
			t.Errorf("%s is kept: %v, %v", id, ok, err)
		}
	}
	g.must(register("cluster", controlops.Snapshot, catalog.OperationParams{Group: 1}))
	g.must(&catalog.FinishOperation{ID: "cluster", State: catalog.OperationCancelled})
	done("theirs", "n", true) // a prefix of the other namespace's name
	done("real", "ns", false)
	for i := range catalog.MaxOperations - 1 {
		done(fmt.Sprint("dry", i), "ns", true)
	}
	before := len(g.dump())
	done("real too", "ns", false)
	done("dry again", "ns", true)
	if grown := len(g.dump()) - before; grown != 0 {
		t.Errorf("the state has grown by %d keys", grown)
	}
	for id, want := range map[string]bool{"cluster": true, "theirs": true, "real": true, "real too": true, "dry0": false, "dry1": false, "dry2": true} {
		kept(id, want)
	}
	if w, err := catalog.GetWork(g.st, "dry0"); w != nil || err != nil {
		t.Errorf("%+v %v", w, err)
	}
}

// TestKeptTogether checks that a full register evicts from the namespaces with the most operations, dry runs first, and
// not from those with few.
func TestKeptTogether(t *testing.T) {
	testscale.Check(t)
	g := workGroup(t)
	registered := 0
	done := func(namespace string, many int, dry bool) {
		t.Helper()
		for range many {
			registered++
			o := g.must(of(namespace, order(fmt.Sprint(namespace, registered), controlops.Work{Kind: controlops.Purge, DryRun: dry}))).Operation
			targets := slices.Clone(o.Targets)
			for i := range targets {
				targets[i].State = catalog.TargetCompleted
			}
			g.must(recordStep(o, targets...))
		}
	}
	kept := func() map[string]int {
		t.Helper()
		all, err := catalog.Operations(g.st, 0, 2*catalog.MaxOperationsTogether)
		if err != nil || len(all) > catalog.MaxOperationsTogether {
			t.Errorf("%d are kept: %v", len(all), err)
		}
		n := map[string]int{}
		for _, o := range all {
			n[o.Work.Namespace]++
			if o.Work.DryRun {
				n["dry"]++
			}
		}
		return n
	}
	done("small", 3, false)
	for i := range catalog.MaxOperationsTogether / catalog.MaxOperations {
		done(fmt.Sprint("large", i), catalog.MaxOperations-10, i == 1)
	}
	done("late", 47, false)
	if n := kept(); n["small"] != 3 || n["late"] != 47 || n["large0"] != catalog.MaxOperations-10 {
		t.Fatalf("%v", n)
	}
	done("late", 5, false)
	if n := kept(); n["small"] != 3 || n["late"] != 52 || n["dry"] != catalog.MaxOperations-10-1 {
		t.Errorf("%v", n)
	}
}
