//go:build linux

package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// mixedKeys gives some rows no key, some one of a few, and some a key of their own.
const mixedKeys = `CASE i % 3 WHEN 0 THEN '' WHEN 1 THEN 'shared' || i % 20 ELSE 'own' || i END`

func TestBacklog(t *testing.T) {
	t.Parallel()
	rows := testscale.Pick(1200, 200_000)
	for _, c := range []struct {
		name, key string
		rows      int
	}{{"no key", "''", rows}, {"own keys", "i", rows}, {"100 keys", "i % 100", rows}, {"one key", "'k'", rows / 10}} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t).startNode()
			f.fill(c.rows, c.key)
			var sent atomic.Int64
			start := time.Now()
			f.startRelay(outboxrelay.Options{}, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
				keys := map[string]bool{}
				for _, e := range r.Entries {
					if keys[e.OrderingKey] {
						t.Errorf("two rows of key %s in one call", e.OrderingKey)
					}
					keys[e.OrderingKey] = e.OrderingKey != ""
				}
				defer sent.Add(int64(len(r.Entries)))
				return f.client.Streams().PublishBatch(ctx, r)
			})
			testwait.Until(t, "every row", func() bool { return sent.Load() >= int64(c.rows) })
			t.Logf("%.0f rows/s", float64(c.rows)/time.Since(start).Seconds())
			f.audit()
		})
	}
}

func TestLargeRowsAreSplitIntoBatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode(fmt.Sprint("--max-payload-bytes=", 8<<20))
	large := strings.Repeat("x", 4<<20+1)
	f.commit(order("a", "1"), order("a", large), order("a", "3"), order("b", large), order("c", large), order("d", large),
		order("e", large))
	f.startRelay(outboxrelay.Options{}, nil)
	f.audit()
}

// The database crashes between the acknowledgement of a batch and its marking.
func TestDatabaseRestart(t *testing.T) {
	f := newFixture(t).startNode()
	f.fill(300, mixedKeys)
	var acknowledged atomic.Bool
	down, crashed := context.WithCancel(t.Context())
	defer crashed()
	f.startRelay(quickly, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
		resp, err := f.client.Streams().PublishBatch(ctx, r)
		acknowledged.Store(true)
		<-down.Done()
		return resp, err
	})
	testwait.Until(t, "a first batch", acknowledged.Load)
	f.postgres.Crash()
	crashed()
	f.log.Await(t, "outbox database failed")
	f.postgres.Start(t)
	f.db.Reset()
	f.fill(300, mixedKeys)
	f.audit()
	if f.count("tries > 1") == 0 {
		t.Error("no row was sent again")
	}
	f.awaitRows(600, "EXISTS (SELECT FROM pg_stat_activity WHERE query = 'LISTEN sealane_outbox')")
}

// A relay stalls before it sends, and goes on after another has published its rows and later ones.
func TestStalledRelay(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.commit(order("a", "1"), order("a", "2"))
	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	var called atomic.Bool
	stop := f.startRelay(quickly, func(_ context.Context, r *publishRequest) (*publishResponse, error) {
		called.Store(true)
		<-stalled.Done()
		_, err := f.client.Streams().PublishBatch(t.Context(), r)
		return nil, errors.Join(err, context.DeadlineExceeded)
	})
	testwait.Until(t, "the first call", called.Load)
	if n := f.count("first_tried_at IS NOT NULL AND published_at IS NULL"); n != 2 {
		t.Errorf("%d first tries were recorded before the call, want 2", n)
	}
	stopOther := f.startRelay(quickly, nil)
	f.commit(order("a", "3"))
	f.awaitPublished()
	stopOther()
	resume()
	stop()
	f.audit()
}

func TestStuckKeysAndTargetsHoldOnlyThemselves(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.put("streams/hanging", "{}")
	stuck, release := context.WithCancel(t.Context())
	defer release()
	f.startRelay(quickly, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
		for _, e := range r.Entries {
			if e.Stream == "hanging" || e.OrderingKey == "hanging" {
				<-stuck.Done()
			}
		}
		return f.client.Streams().PublishBatch(ctx, r)
	})
	f.commit(order("hanging", "1"), outbox.Message{Stream: "hanging"})
	f.awaitRows(2, "tries > 0")
	// More parked keys than one scan covers, and more rows behind a key than one batch holds.
	f.exec(`INSERT INTO sealane_outbox (stream, ordering_key, parked_at) SELECT 'orders', i, now() FROM generate_series(1, 600) i`)
	f.fill(600, "'1'")
	f.commit(order("hanging", "2"), order("z", "free"), order("", "free"))
	f.awaitRows(2, "published_at IS NOT NULL AND payload = 'free'")
	if n := len(f.entries()); n != 2 {
		t.Errorf("%d entries, want 2", n)
	}
	f.exec("DELETE FROM sealane_outbox WHERE ordering_key < 'a' AND ordering_key <> ''")
	release()
	f.awaitPublished()
	f.audit()
}

func TestTemporaryRefusalsAreRetried(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.destination(`"lane": {"max_pending": 1}`)
	f.put("streams/orders", `{"max_bytes": 4}`)
	var authorized atomic.Bool
	f.startRelay(quickly, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
		if !authorized.Load() {
			return nil, status.Error(codes.Unauthenticated, "bad\x00key")
		}
		return f.client.Streams().PublishBatch(ctx, r)
	})
	scheduled := outbox.Message{Destination: "hook", OrderingKey: "a", DeliverAt: time.Now().Add(time.Hour)}
	f.commit(scheduled, scheduled, order("a", "1111"), order("a", "2222"), order("a", "3333"))
	f.awaitRows(1, "last_error LIKE 'LANE_BACKLOG_FULL%'")
	f.awaitRows(1, "last_error LIKE 'Unauthenticated%'")
	authorized.Store(true)
	f.awaitRows(1, "last_error LIKE 'STREAM_FULL%'")
	f.destination(`"lane": {"max_pending": 2}`)
	f.put("streams/orders", "{}")
	f.awaitPublished()
	f.audit()
}

func TestRetryPastTheIdempotencyWindowIsFlagged(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.put("streams/orders", `{"idempotency_window": "3600s"}`)
	received := f.destination(`"idempotency_window": "3600s"`)
	commit := func(payload string) {
		f.commit(order("a", payload), outbox.Message{Destination: "hook", OrderingKey: "a", Payload: []byte(payload)})
	}
	commit("remembered")
	stop := f.startRelay(quickly, nil)
	f.awaitPublished()
	stop()
	commit("inside")
	commit("outside")
	f.exec(`UPDATE sealane_outbox SET published_at = NULL, tries = 1, next_try_at = now(),
		first_tried_at = now() - CASE payload WHEN 'inside' THEN interval '30 minutes' ELSE '61 minutes' END`)
	commit("untried")
	f.exec(`UPDATE sealane_outbox SET created_at = now() - interval '2 hours'`)

	_, metrics := f.startRelayProcess(f.node.GRPC)
	f.audit()
	received.Await(t, 1, testreceiver.Carrying("untried"))
	if n := f.count("possible_duplicate <> (payload = 'outside')"); n != 0 {
		t.Errorf("%d rows have the wrong flag", n)
	}
	for _, e := range f.entries() {
		if (e.Attributes["outbox-possible-duplicate"] == "true") != (string(e.Payload) == "outside") {
			t.Errorf("wrong flag: %v", e)
		}
	}
	flagged := func(q testreceiver.Request) bool {
		return q.Header.Get("Sealane-Attr-Outbox-Possible-Duplicate") == "true"
	}
	if len(received.Matching(flagged)) != 1 {
		t.Errorf("want one flagged request:\n%v", received.Requests())
	}
	contains(t, f.log.String(), "past the idempotency window")
	scrape := f.awaitMetric(metrics, "sealane_outbox_possible_duplicates_total 2")
	contains(t, scrape, "\nsealane_outbox_possible_duplicate_age_seconds ")
}

func TestCleanUp(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.fill(5100, "'a'") // more rows than one statement deletes
	f.exec(`UPDATE sealane_outbox SET created_at = now() - interval '1 year',
		parked_at = CASE seq WHEN 2 THEN now() - interval '1 year' END,
		published_at = now() - CASE WHEN seq = 1 THEN interval '1 minute' WHEN seq > 3 THEN '2 hours' END`)
	f.startRelay(outboxrelay.Options{Retention: time.Hour}, nil)
	f.awaitRows(0, "seq > 3")
	if n := f.count("true"); n != 3 {
		t.Errorf("%d rows are left, want the recent one, the parked one and the pending one", n)
	}
}

func TestTheManualErasesRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, namespace := range []string{"acme", "bolt"} {
		for _, user := range []string{"ann", "bob"} {
			m := orderOf(namespace, "", namespace+" "+user)
			m.Attributes = map[string]string{"user": user, "plan": "free"}
			f.commit(m)
		}
	}
	f.exec(manualSQL(t, "DELETE"))
	if f.count("true") != 3 || f.count("payload = 'acme ann'") != 0 {
		t.Error("the statement has removed the wrong rows")
	}
}
