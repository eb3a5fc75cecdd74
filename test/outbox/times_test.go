//go:build linux

package outbox

import (
	"fmt"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testwait"
)

// tomorrow has no fraction of a second, which PostgreSQL would round.
func tomorrow() time.Time { return time.Now().Add(24 * time.Hour).Truncate(time.Second) }

func expiring(m outbox.Message, at time.Time) outbox.Message {
	m.ExpireAt = at
	return m
}

func delayed(m outbox.Message, until time.Time) outbox.Message {
	m.DeliverAt = until
	return m
}

func TestAStreamsRowKeepsItsTimes(t *testing.T) {
	t.Parallel()
	for _, options := range []outboxrelay.Options{quickly, forAll} {
		f := newFixture(t).startNode()
		at := tomorrow()
		f.commit(
			delayed(order("k", "later"), at),
			expiring(order("k", "too late"), time.Now().Add(-time.Second)),
			expiring(order("k", "in time"), at),
		)
		f.exec(`INSERT INTO sealane_outbox (stream, ordering_key, payload, deliver_at)
			VALUES ('orders', 'k', 'now', '0001-01-01 00:00:00Z')`)
		f.startRelay(options, nil)
		f.awaitPublished()
		f.wantPayloads("k", "in time now")
		if got := f.entries()[0].ExpireAt.AsTime(); !got.Equal(at) {
			t.Errorf("the entry expires at %s, want %s", got, at)
		}
		contains(t, f.text("SELECT last_error FROM sealane_outbox WHERE payload = 'too late'"), "expired: ")

		id := f.text("SELECT published_id FROM sealane_outbox WHERE payload = 'later'")
		trace, err := f.client.Query().TraceEvent(t.Context(), &sealanev1.TraceEventRequest{IdOrKey: id})
		check(t, err)
		if got := testapi.New(t, f.client).Message(trace.Events[0].DelayedMessageId).DeliverAt.AsTime(); !got.Equal(at) {
			t.Errorf("the message is due at %s, want %s", got, at)
		}
		_, err = f.client.Delivery().Reschedule(t.Context(), &sealanev1.RescheduleRequest{Id: id})
		check(t, err)
		testwait.Until(t, "the delayed entry", func() bool { return len(f.entries()) == 3 })
		f.wantPayloads("k", "in time now later")
	}
}

func TestOrderSpansRowsWithAndWithoutTimes(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	// Each kind of row comes directly after each of the others.
	for i, kind := range "ptntpnp" {
		m := order("k", fmt.Sprint(i))
		switch kind {
		case 't':
			m.ExpireAt = tomorrow()
		case 'n':
			m.Namespace = new("default")
		}
		f.commit(m)
	}
	f.startRelay(quickly, nil)
	f.audit()
	f.wantPayloads("k", "0 1 2 3 4 5 6")
}

func TestRowsWithTimesWaitWhileTwoRelaysMightBeMeant(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode().withCustomers("acme")
	f.exec("INSERT INTO sealane_outbox_relays VALUES ('acme')")
	f.commit(expiring(order("k", "whose"), tomorrow()), orderOf("acme", "k", "its own"))
	f.startRelay(forAll, nil)
	f.awaitRows(1, "published_at IS NOT NULL AND namespace = 'acme'")
	contains(t, f.cli(0, "outbox status"), "rows without a namespace wait")
	if f.count("namespace IS NULL AND tries = 0") != 1 {
		t.Error("the relay tried the row without a namespace")
	}
}

// A relay of release 0.13 or earlier finds rows by their column target. It would publish a stream's row at once, and
// without its expire_at.
func TestRowsWithTimesAreHiddenFromOldRelays(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.useReleasedSchema()
	_, err := f.db.Exec(t.Context(), "INSERT INTO sealane_outbox (stream, deliver_at) VALUES ('orders', now())")
	contains(t, fmt.Sprint(err), "need_a_destination")

	f.cli(0, "outbox init")
	for _, key := range []string{"", "k"} {
		f.commit(delayed(order(key, "timed"), tomorrow()), expiring(order(key, "timed"), tomorrow()), order(key, "edited"))
	}
	f.exec("UPDATE sealane_outbox SET expire_at = $1 WHERE payload = 'edited'", tomorrow())
	f.commit(order("", "plain"), order("k", "plain"))
	if n := f.count("(target IS NULL) = (payload = 'plain')"); n != 0 {
		t.Errorf("%d rows are visible despite their times, or hidden without any", n)
	}

	f.startRelay(quickly, nil)
	f.awaitRows(8, "published_id IS NOT NULL")
	f.awaitRows(2, "published_id LIKE 'evt_%' AND deliver_at IS NOT NULL")
}
