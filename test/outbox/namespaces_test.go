//go:build linux

package outbox

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

var forAll = outboxrelay.Options{PollInterval: quickly.PollInterval, ClaimTimeout: time.Second, AllNamespaces: true}

func (f *fixture) withCustomers(names ...string) *fixture {
	for _, name := range names {
		check(f.t, f.signUp(f.t.Context(), name))
	}
	return f
}

// pad makes the table too large for the indexes that the schema builds by itself.
func (f *fixture) pad() {
	f.exec(`INSERT INTO sealane_outbox (stream, payload, published_at)
		SELECT 'padding', convert_to(repeat('x', 1500), 'UTF8'), now() FROM generate_series(1, 12000)`)
}

func (f *fixture) hasFinding(text string) bool {
	return strings.Contains(f.node.CLI("cluster", "status", "--output", "json"), text)
}

func (f *fixture) awaitFinding(text string) {
	f.t.Helper()
	testwait.Until(f.t, "the finding "+text, func() bool { return f.hasFinding(text) })
}

func (f *fixture) awaitEndOfFinding(text string) {
	f.t.Helper()
	testwait.Until(f.t, "the end of the finding "+text, func() bool { return !f.hasFinding(text) })
}

func TestEachRelayTakesOnlyItsOwnRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url, "--outbox-namespace=acme").withCustomers("acme", "acme.eu", "globex")
	f.commit(orderOf("acme.eu", "k", "e"), orderOf("globex", "k", "g"), orderOf("acme", "k", "a"), orderOf("acme", "", "b"))
	f.awaitFinding(noRelay)
	f.awaitRows(2, "published_at IS NOT NULL AND namespace = 'acme'")
	f.startRelayProcess(f.node.GRPC, "--namespace=globex")
	f.awaitRows(1, "published_at IS NULL")
	f.wantOrders("globex", "g")
	contains(t, f.cli(0, "outbox status"), `such as "acme.eu"`)
	if n := f.count("namespace = 'acme.eu' AND tries = 0"); n != 1 {
		t.Error("a relay tried the row of another namespace")
	}
}

const noRelay = "no relay serves their namespace"

// age makes the rows and the relays' last signs of life two minutes older.
func (f *fixture) age() {
	f.exec(`WITH relays AS (UPDATE sealane_outbox_relays SET seen_at = seen_at - interval '2 minutes')
		UPDATE sealane_outbox SET created_at = created_at - interval '2 minutes'`)
}

func (f *fixture) wantRelayMissing(when string, want bool) {
	f.t.Helper()
	if status := f.cli(0, "outbox status"); strings.Contains(status, noRelay) != want {
		f.t.Errorf("%s: want a warning about the relay: %v, got:\n%s", when, want, status)
	}
}

func TestRowsThatTheirRelayLeftAreAFinding(t *testing.T) {
	t.Parallel()
	for name, namespace := range map[string]string{"all": "*", "one": "acme"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.usePooler("transaction", 3)
			f.startNode("--outbox-database", f.url).withCustomers("acme")
			relay, _ := f.startRelayProcess(f.node.GRPC, "--namespace="+namespace)
			f.commit(orderOf("acme", "first", "1"))
			f.awaitPublished()
			check(t, relay.Kill())
			f.age()
			f.exec(`INSERT INTO sealane_outbox (namespace, stream, ordering_key, parked_at)
				VALUES ('acme', 'orders', 'k', now()), ('acme', 'orders', 'k', NULL)`)
			f.wantRelayMissing("with a new row", false)
			f.age()
			f.wantRelayMissing("with an old row", true)
			f.awaitFinding(noRelay)

			// The row goes on waiting behind the parked one.
			relay, _ = f.startRelayProcess(f.node.GRPC, "--namespace="+namespace)
			f.awaitEndOfFinding("outbox_failing")
			check(t, relay.Kill())
			f.wantRelayMissing("during a restart", false)
			f.node.Stop()
			f.age()
			f.wantRelayMissing("without any relay", true)
		})
	}
}

func TestRowsWithoutANamespaceWaitWhileTwoRelaysMightBeMeant(t *testing.T) {
	t.Parallel()
	for _, released := range []bool{false, true} {
		f := newFixture(t).startNode().withCustomers("acme", "globex")
		if released {
			f.useReleasedSchema()
		}
		var relays []*realnode.Process
		for _, name := range []string{"acme", "globex"} {
			relay, _ := f.startRelayProcess(f.node.GRPC, "--namespace="+name)
			relays = append(relays, relay)
		}
		// A parked row is a probe that no relay can take.
		f.exec("INSERT INTO sealane_outbox (stream, ordering_key, parked_at) VALUES ('orders', 'probe', now())")
		for _, relay := range relays {
			relay.Await(t, "rows without a namespace wait")
		}
		f.commit(order("k", "1"), order("k", "2"))
		f.cli(0, "outbox init") // after a migration, each relay at first finds only itself in the list
		f.awaitRows(3, "tries = 0 AND (SELECT count(*) FROM sealane_outbox_relays WHERE namespace <> '*') = 2")
		for _, relay := range relays {
			check(t, relay.Kill())
		}
		again, _ := f.startRelayProcess(f.node.GRPC, "--namespace=globex")
		again.Await(t, "rows without a namespace wait")
		contains(t, f.cli(0, "outbox status"), "outbox init --namespace NAME")

		f.cli(0, "outbox init --namespace acme")
		f.commit(order("k", "3"), orderOf("globex", "k", "its own"))
		f.awaitRows(1, "published_at IS NOT NULL")
		f.startRelayProcess(f.node.GRPC, "--namespace=acme")
		f.awaitRows(4, "published_at IS NOT NULL")
		f.wantOrders("acme", "1 2 3")
		f.wantOrders("globex", "its own")
		contains(t, f.cli(0, "outbox status"), "belong to acme")
	}
}

// An application begins to name its namespace, while some of its instances do not yet.
func TestOrderSpansRowsWithAndWithoutANamespace(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.commit(order("k", "1"), order("k", "2"), orderOf("default", "k", "3"), order("k", "4"), orderOf("default", "k", "5"),
		orderOf("default", "k", "6"), order("k", "7"))
	f.startRelay(quickly, nil)
	f.audit()
	f.wantPayloads("k", "1 2 3 4 5 6 7")
}

func TestRowsWaitForTheirCustomer(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url, "--outbox-namespace=*").withCustomers("suspended", "reused").alwaysSuspend()
	for _, name := range []string{"suspended", "reused"} {
		_, err := f.client.DeleteNamespace(t.Context(), name, "left")
		check(t, err)
	}
	for _, name := range []string{"suspended", "reused", "unborn"} {
		f.commit(orderOf(name, "k", "1"), orderOf(name, "k", "2"))
	}
	// A row that was certainly refused must not become a possible duplicate, however long it waits.
	f.awaitRows(3, "last_error LIKE '%NAMESPACE_NOT_FOUND%' AND first_tried_at IS NULL")
	f.exec(`UPDATE sealane_outbox SET created_at = created_at -
		CASE namespace WHEN 'unborn' THEN interval '5 hours' ELSE '9 hours' END`)
	contains(t, f.cli(0, "outbox status -o json"), `"lag_seconds": 180`, `"pending": 6,`)
	f.node.CLI("namespace", "create", "unborn", "--reason", "signed up")
	f.awaitRows(1, "last_error LIKE 'STREAM_NOT_FOUND%' AND parked_at IS NULL")
	contains(t, f.cli(0, "outbox status"), "unborn", "stream/orders")
	f.node.CLI("stream", "apply", "orders", "--namespace", "unborn", "--partitions", "1")
	check(t, f.restoreCustomer(t.Context(), "suspended"))
	_, err := f.client.DeleteNamespaceNow(t.Context(), "reused", "left for good")
	check(t, err)
	f.withCustomers("reused").commit(orderOf("reused", "k", "3"))
	f.awaitPublished()
	f.wantOrders("suspended", "1 2")
	f.wantOrders("unborn", "1 2")
	f.wantOrders("reused", "3")
	f.awaitMetric(f.node.HTTP, `sealane_outbox_rows_total{result="dropped"} 2`)
}

// No relay runs until the name has its next owner.
func TestLateRowsNeitherReachNorHoldUpTheNextOwner(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode().withCustomers("reused", "gone")
	f.commit(orderOf("gone", "k", "parked"))
	f.exec("UPDATE sealane_outbox SET parked_at = now()")
	for _, name := range []string{"reused", "gone"} {
		_, err := f.client.DeleteNamespaceNow(t.Context(), name, "left for good")
		check(t, err)
		f.commit(orderOf(name, "k", "late"), orderOf(name, "k", "late"))
	}
	f.withCustomers("reused").commit(orderOf("reused", "k", "own"))
	f.startRelay(forAll, nil)
	f.awaitPublished()
	contains(t, f.cli(0, "outbox status -o json"), `"pending": 0,`, `"lag_seconds": 0,`, `"parked": 4,`, `"dropped": 1,`,
		"was deleted for good before this was written")
	contains(t, f.cli(0, "outbox retry --all"), "rows released: 4")
	f.awaitRows(4, "parked_at IS NOT NULL")
	f.wantOrders("reused", "own")

	// The manual's way to give them to the next owner.
	f.exec("UPDATE sealane_outbox SET created_at = now() WHERE namespace = 'reused' AND parked_at IS NOT NULL")
	f.cli(0, "outbox retry --all")
	f.awaitPublished()
	f.wantOrders("reused", "own late late")
}

func TestExpiredRowsBlockNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.destination(`"retention": "3600s"`)
	for _, key := range []string{"pending", "parked"} {
		late := outbox.Message{Destination: "hook", OrderingKey: key, ExpireAt: time.Now().Add(-time.Second)}
		f.commit(late, outbox.Message{Destination: "hook", OrderingKey: key})
	}
	f.exec("UPDATE sealane_outbox SET parked_at = now() WHERE ordering_key = 'parked' AND expire_at IS NOT NULL")
	_, metrics := f.startRelayProcess(f.node.GRPC)
	f.awaitRows(2, "published_id IS NOT NULL AND expire_at IS NULL")
	f.awaitMetric(metrics, `sealane_outbox_rows_total{result="expired"} 2`)
	contains(t, f.cli(0, "outbox status -o json"), `"expired": 2,`, `"parked": 0,`, `"pending": 0,`)
}

func TestCustomersShareCallsUnlessOneIsSlow(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	const customers = 20
	f.signUpMany(customers)
	fill := func() {
		f.exec(`INSERT INTO sealane_outbox (namespace, stream, ordering_key)
			SELECT 'c' || i, 'orders', gen_random_uuid() FROM generate_series(0, $1::int - 1) i`, customers)
	}
	var calls, shared atomic.Int64
	var slow atomic.Bool
	fill()
	f.startRelay(outboxrelay.Options{AllNamespaces: true}, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
		calls.Add(1)
		for _, e := range r.Entries {
			if e.GetNamespace() == "c0" && slow.Load() {
				shared.Add(int64(len(r.Entries) - 1))
				testwait.Sleep(ctx, 1100*time.Millisecond)
			}
		}
		return f.client.Streams().PublishBatch(ctx, r)
	})
	f.awaitPublished()
	if calls.Load() != 1 {
		t.Errorf("%d calls for one row of each customer, want 1", calls.Load())
	}
	slow.Store(true)
	for range 3 {
		fill()
		f.awaitPublished()
	}
	if shared.Load() != customers-1 {
		t.Errorf("%d rows shared a call with the slow customer, want only the first %d", shared.Load(), customers-1)
	}
}

func TestMigrationWaitsForAWriterAndLetsOthersInsert(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode().withCustomers("acme")
	f.useReleasedSchema()
	f.pad()
	f.exec(`INSERT INTO sealane_outbox (stream, event_type) VALUES ('orders', 'has spaces')`)
	const storage = "SELECT pg_relation_filenode('sealane_outbox')::text"
	before := f.text(storage)
	open := f.begin(order("a", "1"))
	var migrating sync.WaitGroup
	defer migrating.Wait()
	migrating.Go(func() {
		if _, err := f.db.Exec(t.Context(), outbox.Schema()); err != nil {
			t.Error(err)
		}
	})
	testwait.Until(t, "the migration to wait", func() bool {
		return f.text(`SELECT count(*)::text FROM pg_locks WHERE NOT granted AND relation = 'sealane_outbox'::regclass`) == "1"
	})
	f.commit(order("b", "1")) // it would wait for ever behind a migration that waits for the open transaction
	check(t, open.Commit(t.Context()))
	migrating.Wait()

	f.commit(orderOf("acme", "a", "2"))
	f.startRelay(forAll, nil)
	f.awaitRows(1, "published_at IS NULL AND parked_at IS NOT NULL")
	f.awaitRows(1, "published_at IS NULL")
	f.wantOrders("acme", "2")
	contains(t, f.cli(0, "outbox status"), "lacks indexes")
	// A failed build leaves an invalid index, as an interrupted one does.
	if _, err := f.db.Exec(t.Context(), "CREATE UNIQUE INDEX CONCURRENTLY sealane_outbox_ended ON sealane_outbox (stream)"); err == nil {
		t.Fatal("the build did not fail")
	}
	contains(t, f.cli(0, "outbox init"), "building the index sealane_outbox_ended")
	testwait.Until(t, "the end of the trouble", func() bool { return f.relay.Trouble() == "" })
	if after := f.text(storage); after != before {
		t.Error("the table was rewritten")
	}
}

func TestRecordingWaitsForAWriterAndLetsOthersInsert(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	open := f.begin(order("a", "1"))
	recording := realnode.Background(t, f.withDatabase(realnode.Command(t, "outbox", "init", "--namespace=acme")))
	testwait.Until(t, "a wait for the lock", func() bool {
		return f.text(`SELECT count(*)::text FROM pg_locks WHERE NOT granted AND relation = 'sealane_outbox'::regclass`) == "1"
	})
	f.commit(order("b", "1"))
	check(t, open.Commit(t.Context()))
	recording.Await(t, "is ready")
	f.commit(order("c", "1"))
	f.awaitRows(1, "namespace = 'acme' AND target IS NULL")
}

func TestInitSaysWhyItCannotMigrate(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.useReleasedSchema()
	f.exec("ALTER TABLE sealane_outbox ADD COLUMN namespace int")
	contains(t, f.cli(1, "outbox init"), `column "namespace"`, "already exists")
	contains(t, f.cli(0, "outbox init --print --namespace acme"), outbox.Schema(), "SET DEFAULT 'acme'")
}

func TestEmptyNamespaceIsRefused(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, err := outbox.Insert(t.Context(), f.begin(), orderOf("", "k", "1"))
	contains(t, fmt.Sprint(err), "Namespace is empty")
	for _, name := range []string{"", "*", "a/b"} {
		_, err = f.db.Exec(t.Context(), "INSERT INTO sealane_outbox (namespace, stream) VALUES ($1, 'orders')", name)
		contains(t, fmt.Sprint(err), "namespace_is_a_valid_name")
	}
	f.exec("ALTER TABLE sealane_outbox DISABLE TRIGGER ALL") // no relay would find the row
	_, err = f.db.Exec(t.Context(), "INSERT INTO sealane_outbox (stream) VALUES ('orders')")
	contains(t, fmt.Sprint(err), "trigger_sealane_outbox_check_is_enabled")
}
