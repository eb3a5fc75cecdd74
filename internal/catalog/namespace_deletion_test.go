package catalog_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

func deletionOf(name, id string) *catalog.RegisterOperation {
	return of("", order(id, controlops.Work{Kind: controlops.DeleteNamespace, Destination: name}))
}

// end reports every shard of an operation as being in one state.
func (g *group) end(id string, state catalog.TargetState) {
	g.t.Helper()
	o, _, err := catalog.GetOperation(g.st, id)
	g.check(err)
	for i := range o.Targets {
		o.Targets[i].State = state
	}
	g.must(recordStep(&o, o.Targets...))
}

// clear proposes pages while they are due, and reports how many that took and whether the namespace is cleared then.
func (g *group) clear(name string) (pages int, cleared bool) {
	g.t.Helper()
	for ; ; pages++ {
		cleared, due, err := catalog.NamespaceCleared(g.st, name)
		if g.check(err); !due {
			return pages, cleared
		}
		if !g.must(&catalog.ClearNamespace{Name: name}).Changed {
			g.t.Fatal("a page that was due has changed nothing")
		}
	}
}

// keysWith counts the keys that have a text.
func (g *group) keysWith(text string) (n int) {
	g.check(g.st.Scan([]byte{0}, []byte{0xff}, false, func(k, _ []byte) (bool, error) {
		if strings.Contains(string(k), text) {
			n++
		}
		return true, nil
	}))
	return n
}

func in(namespace string, c *catalog.ApplyDestination) *catalog.ApplyDestination {
	c.Namespace = namespace
	return c
}

func TestDeletingANamespace(t *testing.T) {
	const name = "cus_Nf3x"
	g := queueGroup(t)
	first := g.must(&catalog.CreateNamespace{Name: name}).Namespace
	for _, c := range []catalog.Command{
		newKey(name, 1), in(name, streamAt("a:")), in(name, hook("archive", 1)), in(name, withExport(hook("d", 1), "archive")),
		in(name, pushAt("a:push", "d")), in(name, withExport(groupAt("a:g"), "d")), in(name, hook("old", 1)),
		&catalog.DeleteDestination{Namespace: name, Name: "old"}, recoverOf(name, name+"/recover"),
		of(name, order(name+"/pause", controlops.Work{Kind: controlops.PauseLane, Destination: "d", AllSlots: true})),
		in(name, definition("own:", stream.KindStream, stream.Stream{Name: "own", Notifications: stream.OfNamespace})),
		in(name, definition("all:", stream.KindStream, stream.Stream{Name: "all", Notifications: stream.OfCluster})),
		&catalog.CreateNamespace{Name: "cus"}, in("cus", hook("d", 1)),
	} {
		g.must(c)
	}
	g.completed(resend(name, name+"/resend", false))
	installed, _, err := catalog.Newest(g.st, name, "d")
	g.check(err)

	g.must(deletionOf(name, "/first"))
	if r := g.one(deletionOf(name, "/second")); r.Err != nil || r.Operation.ID != "/first" || r.Changed {
		t.Errorf("a second deletion: %+v", r)
	}
	if _, ok, _ := catalog.GetAPIKey(g.st, newKey(name, 1).ID); ok {
		t.Error("its key outlives the registration")
	}
	if _, ok, err := catalog.Installable(g.st, &installed); ok || err != nil {
		t.Errorf("a version that was read before can still be installed: %v", err)
	}
	for _, c := range []catalog.Command{
		in(name, hook("new", 1)), newKey(name, 2), resend(name, name+"/late", false), &catalog.CreateNamespace{Name: name, Reopen: true},
		&catalog.UpdateNamespace{Name: name},
	} {
		g.refused(c, catalog.ErrNamespaceDeleted)
	}
	g.refused(register("/cancel", controlops.CancelOperation, catalog.OperationParams{Operation: "/first"}), catalog.ErrInvalid)
	if _, cleared := g.clear(name); cleared {
		t.Fatal("it is cleared while two of its operations are open")
	}
	g.end(name+"/recover", catalog.TargetCancelled)
	g.end(name+"/pause", catalog.TargetCancelled)
	if _, cleared := g.clear(name); !cleared || g.keysWith(name) != 1 {
		t.Fatalf("cleared: %v, with %d keys beside its own", cleared, g.keysWith(name)-1)
	}

	g.end("/first", catalog.TargetCompleted)
	g.refused(in(name, hook("late", 1)), catalog.ErrNamespaceDeleted)
	g.refused(deletionOf(name, "/third"), catalog.ErrNamespaceNotFound)
	if again := g.must(&catalog.CreateNamespace{Name: name}).Namespace; again.CreationID() == first.CreationID() || !again.Active() {
		t.Errorf("created again as %+v, after %+v", again, first)
	}
	if v := g.must(in(name, hook("d", 1))).Version; v.Version != 1 {
		t.Errorf("the first destination of the new namespace has version %d", v.Version)
	}
	if n, err := catalog.Count(g.st, "cus", catalog.ResourceDestinations); n != 1 || err != nil {
		t.Errorf("another namespace has %d destinations: %v", n, err)
	}

	g.now = g.now.Add(time.Hour)
	g.must(deletionOf("cus", "/other"))
	g.end("/other", catalog.TargetCompleted)
	if at, err := catalog.DeletedAt(g.st, name); at != 0 || err != nil {
		t.Errorf("the first deletion is remembered after an hour: %v", err)
	}
}

func TestALargeNamespaceIsClearedInPages(t *testing.T) {
	g := queueGroup(t)
	g.must(&catalog.CreateNamespace{Name: "ns"})
	var many []catalog.Command
	for i := range 2500 {
		many = append(many, hook(fmt.Sprint("hook-", i), 1))
	}
	g.run(many...)
	g.must(deletionOf("ns", "/delete"))
	if _, err := catalog.List(g.st, "ns", "", 10); err != nil {
		t.Errorf("a listing between two pages: %v", err)
	}
	if pages, cleared := g.clear("ns"); pages == 0 || !cleared || g.keysWith("hook-") > 0 {
		t.Errorf("%d pages, cleared: %v, %d keys left", pages, cleared, g.keysWith("hook-"))
	}
}

func TestDeletionsRefuseNobodyElse(t *testing.T) {
	if testing.Short() {
		t.Skip("fills the line of deletions")
	}
	g := queueGroup(t)
	for i := range catalog.MaxDeletions + 1 {
		name := fmt.Sprint("c", i)
		if g.must(&catalog.CreateNamespace{Name: name}); i < catalog.MaxDeletions {
			g.must(deletionOf(name, "/"+name))
		} else {
			g.refused(deletionOf(name, "/"+name), catalog.ErrTooManyOperations)
		}
	}
	g.must(order("pause", controlops.Work{Kind: controlops.PauseLane, Destination: "d", AllSlots: true}))
	g.must(register("/snapshot", controlops.Snapshot, catalog.OperationParams{AllShards: true}))
	g.end("/c0", catalog.TargetCompleted)
	if running, err := catalog.Deletions(g.st, catalog.RunningDeletions); len(running) != catalog.RunningDeletions || running[0].ID != "/c1" {
		t.Errorf("%d deletions run: %v", len(running), err)
	}
}

func TestARestoreGoesOnWithADeletion(t *testing.T) {
	g := queueGroup(t)
	g.must(&catalog.CreateNamespace{Name: "ns"})
	o := g.must(deletionOf("ns", "/delete")).Operation
	g.must(recordStep(o, catalog.OperationTarget{Group: 1, State: catalog.TargetCompleted}))
	last := make([]uint64, len(o.Targets)+1)
	g.check(catalog.Restore(g.st, &catalog.Entry{Index: 1000, Stamp: g.now},
		&catalog.RestoreCluster{From: 7, Incarnation: 8, Last: last, First: 1000, Founder: founder("n1", 77)}))
	open, err := catalog.Deletions(g.st, 10)
	if err != nil || len(open) != 1 || open[0].Target(1).State != catalog.TargetPending {
		t.Errorf("after the restore: %+v %v", open, err)
	}
}

// A round of the log archive cuts the shards before the control group, and a deletion may end in between.
func TestARestoreToARoundRepeatsADeletionThatItsShardsLack(t *testing.T) {
	const erasedAt = 50
	for name, c := range map[string]struct {
		cut              uint64
		reused, repeated bool
		err              error
	}{
		"the shards have it":       {cut: erasedAt},
		"and the name is in use":   {cut: erasedAt, reused: true},
		"the shards lack it":       {cut: erasedAt - 1, repeated: true},
		"the name has a new owner": {cut: erasedAt - 1, reused: true, err: catalog.ErrNamespaceDeleted},
	} {
		t.Run(name, func(t *testing.T) {
			g := queueGroup(t)
			g.must(&catalog.CreateNamespace{Name: "ns"})
			o := g.must(deletionOf("ns", "/delete")).Operation
			last := []uint64{0}
			for i := range o.Targets {
				o.Targets[i].State = catalog.TargetCompleted
				o.Targets[i].LastIndex = erasedAt
				last = append(last, c.cut)
			}
			g.clear("ns")
			g.must(recordStep(o, o.Targets...))
			if c.reused {
				g.must(&catalog.CreateNamespace{Name: "ns"})
			}
			err := catalog.Restore(g.st, &catalog.Entry{Index: 1000, Stamp: g.now}, &catalog.RestoreCluster{
				From: 7, Incarnation: 8, Last: last, First: 1000, Founder: founder("n1", 77), Round: "1-5",
			})
			if !errors.Is(err, c.err) {
				t.Fatalf("the restore gives %v, want %v", err, c.err)
			}
			if err != nil {
				return
			}
			open, err := catalog.Deletions(g.st, 10)
			g.check(err)
			ns, exists, err := catalog.GetNamespace(g.st, "ns")
			g.check(err)
			if (len(open) == 1) != c.repeated || exists != (c.repeated || c.reused) || exists && ns.Active() != c.reused {
				t.Errorf("open deletions %+v, namespace %+v", open, ns)
			}
		})
	}
}

func TestFormerNamespaceIsKeptAsLongAsItsUsage(t *testing.T) {
	g := newestGroup(t)
	for _, name := range []string{"acme", "unused"} {
		g.must(&catalog.CreateNamespace{Name: name})
	}
	g.must(in("acme", hook("d", 1)))
	for _, name := range []string{"acme", "unused"} {
		g.must(deletionOf(name, "/bye-"+name))
		g.end("/bye-"+name, catalog.TargetCompleted)
	}
	wantFormer := func(when string, want ...string) {
		t.Helper()
		var got []string
		g.check(catalog.EachFormerNamespace(g.st, "", func(n *catalog.Namespace) bool {
			got = append(got, n.Name)
			return true
		}))
		_, ticks, err := catalog.NextGrace(g.st)
		if g.check(err); !slices.Equal(got, want) || ticks != (len(want) > 0) {
			t.Fatalf("%s: the former namespaces are %v, and the clock ticks: %t", when, got, ticks)
		}
	}
	live := func(d time.Duration) {
		for range d / catalog.GraceTick {
			g.now = g.now.Add(catalog.GraceTick)
			g.one(&catalog.AgeGraces{Elapsed: catalog.GraceTick})
		}
	}
	g.now = g.now.Add(3 * record.UsageKept)
	g.one(&catalog.AgeGraces{Elapsed: time.Second})
	wantFormer("after a jump of the clock", "acme", "unused")
	live(record.UsageKept)
	wantFormer("after 400 days", "acme", "unused")
	live(24 * time.Hour)
	wantFormer("after 401 days")
}

func TestDeletedSince(t *testing.T) {
	g := newestGroup(t)
	start := g.now
	want := func(name string, since policy.Time, want bool) {
		t.Helper()
		n, _, err := catalog.GetNamespace(g.st, name)
		g.check(err)
		n.Name = name
		got, err := catalog.DeletedSince(g.st, &n, since)
		if g.check(err); got != want {
			t.Errorf("%s, %s after the start: got %t", name, since.Sub(start), got)
		}
	}
	for _, id := range []string{"/first", "/second"} {
		g.now = g.now.Add(time.Hour)
		g.must(&catalog.CreateNamespace{Name: "acme"})
		g.must(deletionOf("acme", id))
		g.end(id, catalog.TargetCompleted)
	}
	g.must(&catalog.CreateNamespace{Name: "acm"})
	want("acme", start.Add(90*time.Minute), true)
	want("acme", start.Add(3*time.Hour), false)
	want("acm", start, false)
	want("acm", start.Add(-401*24*time.Hour), true)

	g.one(&catalog.SetClockBack{Order: 1, To: start})
	want("acme", start.Add(time.Minute), false)
	want("acme", start.Add(-time.Minute), true)
}
