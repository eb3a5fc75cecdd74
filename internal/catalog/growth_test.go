package catalog_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testscale"
)

func raiseTo(rule rules.Rule) *catalog.RaiseVersion {
	c := raise(3)
	c.To = uint32(rule)
	return c
}

func foundShards(from uint32, count int) *catalog.FoundShards {
	return &catalog.FoundShards{From: from, Voters: slices.Repeat([][]string{raise(3).Confirmed}, count)}
}

// grow adds shards and opens them.
func (g *group) grow(from uint32, count int) {
	g.t.Helper()
	g.must(foundShards(from, count))
	g.must(foundShards(from+uint32(count), 0))
}

func (g *group) cluster() *catalog.Cluster {
	c, _, err := catalog.GetCluster(g.st)
	g.check(err)
	return &c
}

func (g *group) shardsOf(name string) (shards []uint16) {
	v, _, err := catalog.Newest(g.st, "ns", name)
	g.check(err)
	for slot := range v.Spec.Lane.Spread {
		shards = append(shards, v.ShardOf(slot, g.cluster().FoundingShards()))
	}
	return shards
}

func streamIn(key string, shards ...uint16) *catalog.ApplyDestination {
	c := definition(key, stream.KindStream, stream.Stream{Name: stream.Name(key), Shards: shards})
	c.Spec.Lane.Spread = uint32(len(shards))
	return c
}

// wantIndexes compares the indexes of shards with what the definitions say.
func (g *group) wantIndexes() {
	g.t.Helper()
	cluster := g.cluster()
	want := make([]map[catalog.Name]uint64, cluster.Shards)
	got := make([]map[catalog.Name]uint64, cluster.Shards)
	for shard := range want {
		want[shard], got[shard] = map[catalog.Name]uint64{}, map[catalog.Name]uint64{}
		g.check(catalog.ShardDefinitions(g.st, uint16(shard), func(n catalog.Name, newest uint64) error {
			got[shard][n] = newest
			return nil
		}))
	}
	g.check(catalog.All(g.st, func(v catalog.Version) error {
		holders, err := catalog.Holders(g.st, &v, cluster.FoundingShards())
		g.check(err)
		for _, shard := range holders {
			want[shard][catalog.Name{Namespace: v.Namespace, Name: v.Spec.Name}] = v.Version
		}
		used, known, err := catalog.NamespaceShards(g.st, v.Namespace)
		if first := v.ShardOf(0, cluster.FoundingShards()); !known || !slices.Contains(used, first) {
			g.t.Errorf("%s of %s is in shard %d, and the namespace has %v", v.Spec.Name, v.Namespace, first, used)
		}
		return err
	}))
	if fmt.Sprint(got) != fmt.Sprint(want) {
		g.t.Errorf("the shards have\n%v, want\n%v", got, want)
	}
}

func TestGrowthNeedsItsVersion(t *testing.T) {
	g := foundedGroup(t, 3, 2)
	g.must(raiseTo(rules.Growth - 1))
	g.refused(register("a", controlops.AddShards, catalog.OperationParams{Count: 4}), catalog.ErrUpgradeRequired)
	g.refused(register("b", controlops.SetReplicas, catalog.OperationParams{Count: 5}), catalog.ErrUpgradeRequired)
}

func TestRefusedGrowth(t *testing.T) {
	g := foundedGroup(t, 3, 4)
	g.must(raiseTo(rules.Growth))
	for _, count := range []uint32{0, 3, catalog.ShardLimit + 1} {
		g.refused(register("a", controlops.AddShards, catalog.OperationParams{Count: count}), catalog.ErrInvalid)
	}
	for _, count := range []uint32{0, 1, 4, 7} {
		g.refused(register("b", controlops.SetReplicas, catalog.OperationParams{Count: count}), catalog.ErrInvalid)
	}
	voters := raise(3).Confirmed
	g.refused(foundShards(3, 1), catalog.ErrStale)
	g.refused(foundShards(4, catalog.ShardLimit), catalog.ErrInvalid)
	g.refused(&catalog.FoundShards{From: 4, Voters: [][]string{voters[:2]}}, catalog.ErrInvalid)
	g.refused(&catalog.FoundShards{From: 4, Voters: [][]string{voters, {replicaID("stranger", 1)}}}, catalog.ErrStale)

	g.must(register("reset", controlops.ResetClock, catalog.OperationParams{}))
	g.refused(foundShards(4, 1), catalog.ErrStale)
}

func TestDefinitionsKeepTheirShards(t *testing.T) {
	g := foundedGroup(t, 3, 4)
	g.must(raiseTo(rules.Growth))
	shards, err := catalog.ChooseShards(g.st, inNamespace("s:"), 2, nil)
	g.check(err)
	for _, c := range []catalog.Command{hook("kept", 1), hook("deleted", 1), streamIn("s:", shards...)} {
		g.must(c)
	}
	g.must(&catalog.DeleteDestination{Namespace: "ns", Name: "deleted"})
	before := fmt.Sprint(g.shardsOf("kept"), g.shardsOf("deleted"), shards, shards)

	g.grow(4, 12)
	for _, c := range []catalog.Command{hook("kept", 2), hook("deleted", 2), groupAt("s:workers")} {
		g.must(c)
	}
	if after := fmt.Sprint(g.shardsOf("kept"), g.shardsOf("deleted"), g.shardsOf("s:"), g.shardsOf("s:workers")); after != before {
		t.Errorf("the shards are %s, and were %s", after, before)
	}
	g.refused(streamIn("s:", 14, 15), catalog.ErrStale)

	g.must(hook("new", 1))
	first := g.shardsOf("new")
	g.grow(16, 16)
	g.must(&catalog.DeleteDestination{Namespace: "ns", Name: "new"})
	g.must(hook("new", 2))
	if again := g.shardsOf("new"); !slices.Equal(again, first) {
		t.Errorf("a name that is used again is in the shards %v, and was in %v", again, first)
	}
	g.wantIndexes()
}

func TestEndpointsFollowTheirStream(t *testing.T) {
	g := foundedGroup(t, 3, 2)
	g.must(raiseTo(rules.Growth))
	g.grow(2, 6)
	g.must(streamIn("a:", 7))
	endpoint := endpointAt("a:ep", 0)
	endpoint.Spec.Lane.Spread = 1
	endpoint.Subscription.Lane.Spread = 1
	g.must(endpoint)
	if got := fmt.Sprint(g.shardsOf("ep"), g.shardsOf("a:ep")); got != "[7] [7]" {
		t.Errorf("the endpoint and its subscription are in %s", got)
	}
	g.refused(streamIn("b:", 8), catalog.ErrInvalid)
}

func TestAddedShardsFillUpOnceTheyAreOpen(t *testing.T) {
	g := foundedGroup(t, 3, 2)
	g.must(raiseTo(rules.Growth))
	add := func(from, to int) []int {
		for i := from; i < to; i++ {
			g.must(in("ns", named(fmt.Sprint("d", i), 1)))
		}
		counts, err := catalog.DefinitionCounts(g.st, g.cluster().Shards)
		g.check(err)
		return counts
	}
	add(0, 90)
	g.must(foundShards(2, 2))
	if counts := add(90, 100); counts[2]+counts[3] > 0 {
		t.Errorf("shards without a leader have definitions: %v", counts)
	}
	g.must(foundShards(4, 0))
	if counts := add(100, 400); !slices.Equal(counts, []int{100, 100, 100, 100}) {
		t.Errorf("the shards have %v definitions", counts)
	}
}

func TestEarlierDefinitionsAreListedUnderTheirShards(t *testing.T) {
	g := streamGroup(t, raiseTo(rules.ShardIndex-1), groupAt("a:w"), withExport(hook("failing", 1), "d"))
	for i := range 300 {
		g.must(in(fmt.Sprint("ns", i%3), hook(fmt.Sprint("e", i), 1)))
	}
	g.must(raiseTo(rules.ShardIndex))
	g.grow(8, 2)
	for page, more := 0, true; more; page++ {
		if _, known, _ := catalog.NamespaceShards(g.st, "ns"); known {
			t.Fatalf("an index that lacks definitions is used at page %d", page)
		}
		g.must(hook("d", uint32(10+page)))
		g.must(&catalog.IndexDefinitions{})
		var err error
		more, err = catalog.Unindexed(g.st)
		g.check(err)
	}
	g.wantIndexes()

	g.completeOperations()
	if !g.erase("gone") {
		t.Fatal("nothing was erased")
	}
	g.wantIndexes()
}

func TestDeletionOfANamespaceVisitsOnlyItsShards(t *testing.T) {
	g := foundedGroup(t, 3, 16)
	g.must(raiseTo(rules.Growth))
	for _, name := range []string{"acme", "exporter"} {
		g.must(&catalog.CreateNamespace{Name: name})
		g.must(in(name, named("hook", 1)))
	}
	g.must(in("exporter", withExport(named("failing", 1), "hook")))

	paused := g.must(of("acme", order("pause", controlops.Work{Kind: controlops.Purge}))).Operation
	g.end("pause", catalog.TargetCompleted)
	for name, want := range map[string]int{"acme": 1, "exporter": 16} {
		o := g.must(deletionOf(name, name)).Operation
		if len(o.Targets) != want || len(paused.Targets) != 1 {
			t.Errorf("the deletion of %s visits %v, and a purge of acme %v", name, groupsOf(o), groupsOf(paused))
		}
		g.end(name, catalog.TargetCompleted)
		if _, cleared := g.clear(name); !cleared {
			t.Fatalf("%s is not cleared", name)
		}
	}
	counts, err := catalog.DefinitionCounts(g.st, 16)
	g.check(err)
	shards, _, err := catalog.NamespaceShards(g.st, "acme")
	g.check(err)
	if slices.Max(counts) > 0 || len(shards) > 0 || g.keysWith("hook") > 0 {
		t.Errorf("the indexes keep the counts %v, the shards %v and %d names", counts, shards, g.keysWith("hook"))
	}
}

func TestTheLastCustomer(t *testing.T) {
	testscale.OnlyFull(t, "it stores more than a million definitions")
	options := storagetest.Options(t, vfs.NewMem())
	options.CacheBytes, options.MemTableBytes = 0, 0 // a node's sizes; those of tests are too slow for so many keys
	state := storagetest.Open(t, options).State(catalog.ControlGroup)
	index := uint64(0)
	refusal := func(commands ...catalog.Command) (first error) {
		index++
		b := state.NewBatch()
		defer b.Close()
		results, err := catalog.Apply(b, &catalog.Entry{Index: index, Stamp: 1000, Commands: commands})
		b.SetApplied(index)
		must(t, cmp.Or(err, b.Commit()))
		for _, r := range results {
			first = cmp.Or(first, r.Err)
		}
		return first
	}
	must(t, refusal(&catalog.FoundCluster{Incarnation: 7, Shards: 16, Founders: founders(3)}, raiseTo(rules.Growth)))
	const perEntry = 500
	for first := 0; first < catalog.GrownNamespaceLimit; first += perEntry {
		var commands []catalog.Command
		for i := range perEntry {
			commands = append(commands, signUp(fmt.Sprintf("cus_%06d", first+i))...)
		}
		if err := refusal(commands...); err != nil {
			t.Fatalf("after %d customers: %v", first, err)
		}
	}
	if err := refusal(&catalog.CreateNamespace{Name: "more"}); !errors.Is(err, catalog.ErrTooManyNamespaces) {
		t.Errorf("one more namespace: %v", err)
	}
	if err := refusal(in("cus_000000", named("more", 1))); !errors.Is(err, catalog.ErrFull) {
		t.Errorf("one more definition: %v", err)
	}
}

// signUp returns the commands that make a customer with a stream and two endpoints.
func signUp(name string) []catalog.Command {
	commands := []catalog.Command{&catalog.CreateNamespace{Name: name}, in(name, streamIn("events:", 0))}
	for _, endpoint := range []string{"a", "b"} {
		c := endpointAt("events:"+endpoint, 0)
		c.Spec.Name = endpoint
		push := stream.Subscription{Type: stream.Push, Destination: endpoint, Owned: true}
		c.Subscription = &definition("events:"+endpoint, stream.KindSubscription, push).Spec
		c.Subscription.Lane.Spread = 1
		commands = append(commands, in(name, c))
	}
	return commands
}

func TestFailedShardIsAvoidedFromItsVersion(t *testing.T) {
	for _, rule := range []rules.Rule{rules.AvoidedShards - 1, rules.AvoidedShards} {
		g := foundedGroup(t, 3, 4)
		g.must(raiseTo(rule))
		hashed := catalog.ShardOf("ns", "new", 0, 4)
		first := hook("new", 1)
		first.Avoid = []uint16{hashed}
		g.must(first)
		g.must(hook("new", 2))
		if avoided := g.shardsOf("new")[0] != hashed; avoided != (rule == rules.AvoidedShards) {
			t.Errorf("at version %d the shards are %v, and the hash gives %d", rule, g.shardsOf("new"), hashed)
		}
		cornered := hook("cornered", 1)
		cornered.Avoid = []uint16{0, 1, 2, 3}
		g.must(cornered)
		g.wantIndexes()
	}
}
