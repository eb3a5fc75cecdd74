//go:build linux

package outbox

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// countUpdates gives each row the column updates, which counts those.
func (f *fixture) countUpdates() *fixture {
	f.exec(`ALTER TABLE sealane_outbox ADD updates int NOT NULL DEFAULT 0;
		CREATE FUNCTION count_update() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.updates := OLD.updates + 1; RETURN NEW; END';
		CREATE TRIGGER count_update BEFORE UPDATE ON sealane_outbox FOR EACH ROW EXECUTE FUNCTION count_update()`)
	return f
}

func (f *fixture) number(query string) int {
	f.t.Helper()
	n, err := strconv.Atoi(f.text("SELECT (" + query + ")::bigint::text"))
	check(f.t, err)
	return n
}

func (f *fixture) setQuota(name, quota string) {
	realnode.HTTP(f.t, http.MethodPatch, "http://"+f.node.HTTP+"/v1/namespaces/"+name, `{"quota": `+quota+`}`)
}

// fillFor inserts rows of a customer, half of them with ordering keys.
func (f *fixture) fillFor(name, stream string, rows int) {
	f.exec(`INSERT INTO sealane_outbox (namespace, stream, ordering_key)
		SELECT $1, $2, CASE WHEN i % 2 = 0 THEN (i / 4)::text ELSE '' END FROM generate_series(1, $3::int) i`, name, stream, rows)
}

// blockCustomers makes the rows of three customers wait, each for another reason.
func (f *fixture) blockCustomers(rowsEach int) {
	f.withCustomers("limited", "suspended", "early", "healthy").alwaysSuspend()
	f.setQuota("limited", `{"messages_per_second": 0}`)
	_, err := f.client.DeleteNamespace(f.t.Context(), "suspended", "left")
	check(f.t, err)
	f.fillFor("limited", "orders", rowsEach)
	f.fillFor("suspended", "orders", rowsEach)
	f.fillFor("early", "missing", rowsEach)
}

func TestWaitingRowsAreNotWritten(t *testing.T) {
	t.Parallel()
	f := newFixture(t).countUpdates().startNode()
	f.blockCustomers(600)
	for range 2 {
		f.startRelay(forAll, nil)
	}
	f.awaitRows(6, "last_error ~ '^(QUOTA_EXCEEDED|suspended|STREAM_NOT_FOUND):'")
	for range 20 {
		f.commit(orderOf("healthy", "", ""))
		f.awaitRows(0, "namespace = 'healthy' AND published_at IS NULL")
	}
	if n := f.number("SELECT sum(updates) FROM sealane_outbox WHERE published_at IS NULL"); n != 6 {
		t.Errorf("%d updates of waiting rows, want one for each row that says why", n)
	}

	f.setQuota("limited", `{"messages_per_second": 10000}`)
	check(t, f.restoreCustomer(t.Context(), "suspended"))
	f.node.CLI("stream", "apply", "missing", "--namespace", "early")
	f.awaitPublished()
	// A claim that runs out on a busy machine adds to the two updates that every row needs.
	if n := f.number("SELECT sum(updates - 3) FROM sealane_outbox"); n > 0 {
		t.Errorf("%d updates more than three for each row", n)
	}
}

func TestRowsAreClaimedAsFastAsThereIsRoom(t *testing.T) {
	t.Parallel()
	const rows = 1500
	for name, fill := range map[string]func(*fixture){
		"quota": func(f *fixture) {
			f.withCustomers("acme").setQuota("acme", `{"messages_per_second": 400}`)
			f.fillFor("acme", "orders", rows)
		},
		"lane": func(f *fixture) {
			f.destination(`"lane": {"max_pending": 100}`)
			f.exec("INSERT INTO sealane_outbox (destination) SELECT 'hook' FROM generate_series(1, $1::int)", rows)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t).countUpdates().startNode()
			fill(f)
			f.startRelay(outboxrelay.Options{AllNamespaces: true}, nil)
			f.awaitPublished()
			if n := f.number("SELECT sum(updates) FROM sealane_outbox"); n > 3*rows {
				t.Errorf("%d updates for %d rows, want at most three for each", n, rows)
			}
		})
	}
}

// Only a try shows this failure. The backlog arrives after the relay has seen it, because the number of batches that
// start before the first failure is known depends on the machine's speed.
func TestABacklogIsNotRewrittenWhileEveryTryFails(t *testing.T) {
	t.Parallel()
	f := newFixture(t).countUpdates().startNode()
	const firstRows, backlog, few, failingCalls = 20, 2000, 2, 8
	f.fill(firstRows, "''")
	var smallCalls atomic.Int64
	var recovered atomic.Bool
	f.startRelay(quickly, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
		if recovered.Load() {
			return f.client.Streams().PublishBatch(ctx, r)
		}
		if len(r.Entries) <= few {
			smallCalls.Add(1)
		}
		return nil, context.DeadlineExceeded
	})
	testwait.Until(t, "a call with few rows", func() bool { return smallCalls.Load() > 0 })
	f.fill(backlog, "''")
	end := smallCalls.Load() + failingCalls
	testwait.Until(t, "more calls with few rows", func() bool { return smallCalls.Load() >= end })
	written := f.number(fmt.Sprint("SELECT count(*) FROM sealane_outbox WHERE updates > 0 AND seq > ", firstRows))
	// Up to four batches of first tries are claimed, but not sent yet.
	if most := few * (int(smallCalls.Load()) + 4); written > most {
		t.Errorf("%d rows of the backlog were written, want at most %d for each call", written, few)
	}
	recovered.Store(true)
	f.audit()
}

// BenchmarkWaitingRows reports the bytes of WAL in each second, and how long a healthy customer's row takes, while other
// rows wait. An iteration is one row and a pause of 0.1 s.
func BenchmarkWaitingRows(b *testing.B) {
	for _, waiting := range []int{0, 1_000_000} {
		b.Run(fmt.Sprint("rows=", waiting), func(b *testing.B) {
			f := newFixture(b).startNode()
			f.blockCustomers(waiting / 3)
			f.exec("VACUUM ANALYZE sealane_outbox")
			for range 3 {
				f.startRelay(outboxrelay.Options{AllNamespaces: true}, nil)
			}
			f.awaitOwner()
			const wal = "pg_current_wal_lsn() - '0/0'"
			before := f.number(wal)
			var took []time.Duration
			for b.Loop() {
				tx := f.begin()
				id, err := outbox.Insert(b.Context(), tx, orderOf("healthy", "", ""))
				check(b, err)
				check(b, tx.Commit(b.Context()))
				start := time.Now()
				for f.count("id = '"+id+"' AND published_at IS NOT NULL") == 0 {
					<-time.After(time.Millisecond)
				}
				took = append(took, time.Since(start))
				<-time.After(100 * time.Millisecond)
			}
			slices.Sort(took)
			b.ReportMetric(float64(f.number(wal)-before)/b.Elapsed().Seconds(), "WAL-B/s")
			b.ReportMetric(took[len(took)/2].Seconds()*1000, "p50-ms")
			b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
			b.ReportMetric(float64(f.count("namespace <> 'healthy' AND (tries > 0 OR last_error IS NOT NULL)")), "written-rows")
		})
	}
}
