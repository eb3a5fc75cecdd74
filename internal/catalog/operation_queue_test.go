package catalog_test

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/record"
)

func queueGroup(t *testing.T) *group {
	g := workGroup(t)
	c := raise(3)
	c.To = 9
	g.must(c)
	return g
}

func resend(namespace, id string, dry bool) *catalog.RegisterOperation {
	ids := []record.MessageID{record.NewMessageID(7, 0, 1, [10]byte{1})}
	return of(namespace, order(id, controlops.Work{Kind: controlops.Replay, Messages: ids, DryRun: dry}))
}

func recoverOf(namespace, id string) *catalog.RegisterOperation {
	return of(namespace, order(id, controlops.Work{Kind: controlops.Recover, Destination: "d", AllSlots: true, Version: controlops.VersionLatest}))
}

func (g *group) completed(c *catalog.RegisterOperation) {
	g.t.Helper()
	g.must(recordStep(g.must(c).Operation, catalog.OperationTarget{Group: 1, State: catalog.TargetCompleted}))
}

func (g *group) wantKept(id string, want bool) {
	g.t.Helper()
	if _, ok, err := catalog.GetOperation(g.st, id); ok != want || err != nil {
		g.t.Errorf("%s is kept: %v, %v", id, ok, err)
	}
}

func TestRecoversRefuseNobodyElse(t *testing.T) {
	g := queueGroup(t)
	const customers = 1000
	for i := range customers {
		namespace := fmt.Sprint("customer", i)
		g.must(&catalog.ApplyDestination{Namespace: namespace, Spec: catalog.Destination{Name: "d", Lane: catalog.LaneLimits{Spread: 1}}})
		g.must(recoverOf(namespace, namespace))
	}
	for i := range catalog.MaxQueuedOfNamespace {
		g.must(resend("ns", fmt.Sprint("resend", i), false))
	}
	g.refused(recoverOf("ns", "one more"), catalog.ErrTooManyOperations)
	g.must(resend("customer0", "another's", false))
	g.must(order("replay", controlops.Work{Kind: controlops.Replay}))
	g.must(order("pause", controlops.Work{Kind: controlops.PauseLane, Destination: "d"}))
	g.must(register("snapshot", controlops.Snapshot, catalog.OperationParams{Group: 1}))
	if o := g.must(register("cancel", controlops.CancelOperation, catalog.OperationParams{Operation: "resend7"})).Operation; !o.Queued {
		t.Errorf("the cancellation is not kept with what it cancels: %+v", o)
	}

	open, err := catalog.OpenOperations(g.st)
	g.check(err)
	queued, err := catalog.QueuedOperations(g.st, 0, 2*customers)
	g.check(err)
	stopping, err := catalog.StoppingOperations(g.st)
	g.check(err)
	if len(open) != 3 || len(queued) != customers+catalog.MaxQueuedOfNamespace+1 || len(stopping) != 1 {
		t.Errorf("%d open, %d queued, %d stopping", len(open), len(queued), len(stopping))
	}
	own, err := catalog.QueuedOperationsOf(g.st, "customer0", 0, 10)
	if err != nil || len(own) != 2 || own[0].ID != "another's" {
		t.Errorf("the operations of one customer: %+v, %v", own, err)
	}
}

func TestQueuedHistory(t *testing.T) {
	g := queueGroup(t)
	g.completed(resend("quiet", "other namespace", false))
	g.completed(order("other history", controlops.Work{Kind: controlops.Purge, Messages: resend("", "", false).Work.Messages}))
	g.must(resend("ns", "open", false))
	g.completed(resend("ns", "oldest", false))
	g.completed(resend("ns", "dry", true))
	for i := range catalog.MaxOperations - 2 {
		g.completed(resend("ns", fmt.Sprint(i), false))
	}
	g.wantKept("dry", false)
	g.wantKept("oldest", true)
	full := len(g.dump())
	g.completed(resend("ns", "newest", false))
	if now := len(g.dump()); now != full {
		t.Errorf("a full history grew from %d keys to %d", full, now)
	}
	g.wantKept("oldest", false)
	for _, id := range []string{"open", "other namespace", "other history"} {
		g.wantKept(id, true)
	}

	g.now = g.now.Add(catalog.QueuedHistory + 1)
	g.completed(resend("late", "late", false))
	g.wantKept("other namespace", false)
	g.wantKept("open", true)
}

func TestQueueNeedsVersion9(t *testing.T) {
	g := workGroup(t)
	g.refused(recoverOf("ns", "recover"), catalog.ErrUpgradeRequired)
	for i := range catalog.MaxOpenOfNamespace {
		g.must(resend("ns", fmt.Sprint(i), false))
	}
	g.refused(resend("ns", "one more", false), catalog.ErrTooManyOperations)
}

func TestErasureWaitsForRecover(t *testing.T) {
	g := queueGroup(t)
	g.must(recoverOf("ns", "recover"))
	for name, want := range map[string]bool{"d": true, "gone": false} {
		if waits, err := catalog.ErasureWaits(g.st, nil, catalog.Name{Namespace: "ns", Name: name}); waits != want || err != nil {
			t.Errorf("%s waits: %v, %v", name, waits, err)
		}
	}
}
