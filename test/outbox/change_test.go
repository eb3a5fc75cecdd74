//go:build linux

package outbox

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// cancel commits a cancellation of each row with a payload.
func (f *fixture) cancel(payload string) {
	f.t.Helper()
	f.exec("INSERT INTO sealane_outbox (cancels) SELECT id FROM sealane_outbox WHERE payload = $1", []byte(payload))
}

func (f *fixture) reschedule(payload string, to time.Time) {
	f.t.Helper()
	f.exec("INSERT INTO sealane_outbox (reschedules, deliver_at) SELECT id, $2 FROM sealane_outbox WHERE payload = $1",
		[]byte(payload), to)
}

func (f *fixture) wantRefusals(want string) {
	f.t.Helper()
	f.awaitPublished()
	got := f.text(`SELECT coalesce(string_agg(split_part(last_error, ':', 2), ',' ORDER BY seq), '')
		FROM sealane_outbox WHERE target = '' AND published_id IS NULL`)
	if got != want {
		f.t.Errorf("changes were refused with %q, want %q", got, want)
	}
}

func TestChangesOfUnpublishedRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.commit(order("k", "cancelled"), order("k", "postponed"), delayed(order("k", "advanced"), tomorrow()),
		expiring(order("k", "kept"), tomorrow()), outbox.Message{Stream: "missing", Payload: []byte("parked")})
	f.cancel("cancelled")
	f.cancel("cancelled")
	f.reschedule("cancelled", time.Now())
	f.reschedule("postponed", tomorrow())
	f.reschedule("advanced", tomorrow().Add(time.Hour))
	f.reschedule("advanced", time.Now())
	f.reschedule("kept", tomorrow().Add(time.Hour))
	f.exec("INSERT INTO sealane_outbox (cancels) VALUES (gen_random_uuid())")
	f.startRelay(quickly, nil)
	f.awaitRows(1, "parked_at IS NOT NULL")
	f.cancel("parked")

	f.wantRefusals(" too late, deliver_at must be earlier than the expire_at of the row, " +
		"the table has no event or message with this ID")
	f.wantPayloads("k", "advanced kept")
	contains(t, f.cli(0, "outbox status -o json"), `"refused": 3,`, `"parked": 0,`, "refused: too late")
	f.awaitRows(2, "last_error LIKE 'cancelled:%'")
}

func TestAChangeTakesNothingThatItWouldIgnore(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cli(0, "outbox init --namespace acme")
	f.exec("INSERT INTO sealane_outbox (cancels) VALUES ($1)", someID)
	for row, want := range map[string]string{
		"namespace) VALUES ($1, 'bolt')": "namespace must be left out",
		"deliver_at) VALUES ($1, now())": "cancels excludes deliver_at",
		"reschedules) VALUES ($1, $1)":   "exclude each other",
	} {
		_, err := f.db.Exec(t.Context(), "INSERT INTO sealane_outbox (cancels, "+row, someID)
		contains(t, fmt.Sprint(err), want)
	}
}

func TestChangesOfPublishedRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode().withCustomers("acme")
	f.alwaysSuspend()
	received := f.destination(`"retention": "3600s"`)
	f.startRelayProcess(f.node.GRPC, "--namespace=*", "--retention=1s")
	later := tomorrow()
	f.commit(delayed(orderOf("acme", "k", "cancelled"), later), delayed(orderOf("acme", "k", "moved"), later),
		delayed(submission("cancelled"), later), delayed(submission("moved"), later), order("k", "witness"))
	f.awaitRows(0, "payload = 'witness'") // the others outlast their retention
	f.awaitPublished()
	_, err := f.client.DeleteNamespace(t.Context(), "acme", "left")
	check(t, err)
	f.cancel("cancelled")
	f.awaitRows(0, "payload = 'cancelled'")
	check(t, f.restoreCustomer(t.Context(), "acme"))
	f.reschedule("moved", time.Now())
	received.Await(t, 1, testreceiver.Carrying("moved"))
	f.awaitRows(0, "true")
	f.wantOrders("acme", "moved")
	contains(t, f.node.CLI("message", "list", "--state", "CANCELLED"), "hook")
}

func TestAChangeThatComesTooLateBlocksNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startNode("--outbox-database", f.url)
	received := f.destination(`"retention": "3600s"`)
	f.commit(order("k", "sent"), submission("sent"), delayed(order("k", "due"), tomorrow()))
	f.awaitPublished()
	f.reschedule("due", time.Now())
	received.Await(t, 1, testreceiver.Carrying("sent"))
	testwait.Until(t, "the delayed entry", func() bool { return len(f.entries()) == 2 })
	f.cancel("sent")
	f.cancel("due")
	f.commit(order("k", "next"))
	f.wantRefusals(" too late, too late, too late")
	f.wantPayloads("k", "sent due next")
	if n := f.count("published_event_id ~ '^(evt|msg)_'"); n != 4 {
		t.Errorf("%d rows have the ID that receivers get, want 4", n)
	}
}

// The relay does not know whether Sealane has the rows, which are due, when they are cancelled.
func TestCancellingAfterALostAnswer(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.commit(delayed(order("a", "accepted"), tomorrow()), order("b", "lost"))
	var mended atomic.Bool
	f.startRelay(quickly, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
		if mended.Load() {
			return f.client.Streams().PublishBatch(ctx, r)
		}
		for i, e := range r.Entries {
			if string(e.Payload) == "accepted" {
				_, err := f.client.Streams().PublishBatch(ctx, &publishRequest{Entries: r.Entries[i : i+1]})
				return nil, errors.Join(err, context.DeadlineExceeded)
			}
		}
		return nil, context.DeadlineExceeded
	})
	f.awaitRows(2, "last_error IS NOT NULL")
	f.cancel("accepted")
	f.cancel("lost")
	f.awaitRows(2, "last_error LIKE '%may have been accepted%'")
	mended.Store(true)
	f.awaitRows(1, "last_error LIKE '%may still be under way'")
	f.exec("UPDATE sealane_outbox SET first_tried_at = first_tried_at - interval '1 minute' WHERE target = ''")
	f.wantRefusals("")
	f.wantPayloads("b", "")
	f.awaitRows(2, "payload = 'lost' AND last_error LIKE 'cancelled:%' OR payload = 'accepted' AND due_at < now()")
}

func TestARelayChangesOnlyRowsOfItsNamespace(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode().withCustomers("acme")
	f.commit(orderOf("acme", "k", "other"), orderOf("default", "k", "own"))
	f.cancel("other")
	f.cancel("own")
	f.startRelay(quickly, nil)
	f.awaitRows(2, "published_at IS NOT NULL")
	f.awaitRows(2, "published_at IS NULL AND tries = 0")
	f.startRelay(outboxrelay.Options{AllNamespaces: true}, nil)
	f.wantRefusals("")
	f.wantOrders("acme", "")
}

// After a rollback, the application still commits changes.
func TestReleasedRelayLeavesChangedRows(t *testing.T) {
	t.Parallel()
	released := releasedBinary(t)
	f := newFixture(t).startNodeOf(released)
	const cancelled = 600 // more than it reads at once
	f.exec(`INSERT INTO sealane_outbox (stream, payload) SELECT 'orders', 'cancelled' FROM generate_series(1, $1::int)`, cancelled)
	f.commit(order("", "plain"), order("k", "postponed"), order("k", "behind"))
	f.cancel("cancelled")
	f.reschedule("postponed", tomorrow())
	f.startRelayOf(released, f.node.GRPC)
	f.awaitRows(1, "published_at IS NOT NULL")
	f.wantPayloads("", "plain")
	f.wantPayloads("k", "")

	f.startRelay(quickly, nil)
	f.wantRefusals("")
	f.wantPayloads("", "plain")
	f.wantPayloads("k", "behind")
	f.cancel("postponed")
	f.wantRefusals("")
	if owners := f.text("SELECT string_agg(cluster, '') FROM sealane_outbox_relays"); owners != "" {
		t.Errorf("a cluster of release 0.14 owns the table, as %s", owners)
	}
	f.awaitRows(cancelled, "last_error LIKE 'cancelled:%'")
}
