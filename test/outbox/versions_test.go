//go:build linux

package outbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testwait"
)

func (f *fixture) withVersionedCatalog() *fixture {
	f.put("platform", `{"event_types": [{"name": "paid"}, {"name": "paid.v2", "replaces": "paid"}]}`)
	return f
}

func versioned(key, payload string) outbox.Message {
	m := order(key, payload)
	m.EventType = "paid"
	m.Versions = map[string][]byte{"paid.v2": []byte("new " + payload)}
	return m
}

// wantVersions checks that n entries have a type, and that each of those has the newer version of its payload.
func (f *fixture) wantVersions(n int) {
	f.t.Helper()
	for _, e := range f.entries() {
		if e.EventType == "" {
			continue
		}
		n--
		if want := versioned("", string(e.Payload)).Versions; !maps.EqualFunc(e.VersionPayloads, want, bytes.Equal) {
			f.t.Errorf("the entry %q has the versions %q, want %q", e.Payload, e.VersionPayloads, want)
		}
	}
	if n != 0 {
		f.t.Errorf("%d entries with versions are missing", n)
	}
}

func TestRowsCarryVersions(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode().withVersionedCatalog()
	f.load(string(testfile.Read(t, "testdata/table-0.14.sql")))
	f.exec("TRUNCATE sealane_outbox, sealane_outbox_relays")
	f.startRelay(quickly, nil)
	f.commit(order("k", "0"))
	f.awaitPublished()

	f.exec(outbox.Schema()) // while the relay runs
	f.commit(versioned("k", "1"), order("k", "2"), expiring(versioned("k", "3"), tomorrow()), versioned("", "\x00\xff"))
	// PostgreSQL breaks the lines of base64.
	f.exec(`INSERT INTO sealane_outbox (stream, ordering_key, event_type, payload, versions)
		VALUES ('orders', 'long', 'paid', $1::bytea, jsonb_build_object('paid.v2', encode('new ' || $1::bytea, 'base64')))`,
		[]byte(strings.Repeat("long", 50)))
	f.exec(`INSERT INTO sealane_outbox (stream, ordering_key, payload, versions) VALUES ('orders', 'k', '4', '{}')`)
	f.awaitPublished()
	f.wantPayloads("k", "0 1 2 3 4")
	f.wantVersions(4)
}

func TestBadVersionsAreRefusedAtInsert(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for versions, want := range map[string]string{
		`'[]'`:                 "payloads in base64",
		`'{"v2": {"a": 1}}'`:   "payloads in base64",
		`'{"v2": "not so!!"}'`: "payloads in base64",
		`'{"v2": "abc"}'`:      "payloads in base64",
		`'{"v 2": ""}'`:        "printable ASCII",
		`jsonb_build_object('v2', encode(repeat('x', 16777216)::bytea, 'base64'))`: "16 MiB together",
	} {
		_, err := f.db.Exec(t.Context(),
			"INSERT INTO sealane_outbox (stream, event_type, payload, versions) VALUES ('a', 'v1', 'x', "+versions+")")
		contains(t, fmt.Sprint(err), "versions ", want)
	}
	_, err := outbox.Insert(t.Context(), f.begin(), outbox.Message{Destination: "a", Versions: versioned("", "").Versions})
	contains(t, fmt.Sprint(err), "versions needs a stream and an event_type")
}

func TestAParkedRowKeepsItsVersions(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.commit(versioned("", "early"))
	f.startRelay(quickly, nil)
	f.awaitRows(1, "parked_at IS NOT NULL AND last_error LIKE '%versions%'")
	f.withVersionedCatalog()
	f.cli(0, "outbox retry --all")
	f.awaitPublished()
	f.wantVersions(1)
}

// commitMixedRows commits four rows that a relay of release 0.14 may publish, behind more rows with versions than it
// reads at once. It returns the number of those.
func (f *fixture) commitMixedRows() int {
	var rows []outbox.Message
	for range 600 {
		rows = append(rows, versioned("", "many"))
	}
	rows = append(rows,
		order("k", "before"), versioned("k", "both"), order("k", "after"),
		expiring(versioned("timed", "both"), tomorrow()), order("timed", "after"),
		order("", "plain"), order("other", "plain"), expiring(order("", "plain"), tomorrow()))
	f.commit(rows...)
	return 602
}

func TestReleasedRelayLeavesRowsWithVersions(t *testing.T) {
	t.Parallel()
	released := releasedBinary(t)
	f := newFixture(t).startNode().withVersionedCatalog()
	rows := f.commitMixedRows()
	// Neither a try by a newer relay nor an operator's statement shows such a row.
	f.exec("UPDATE sealane_outbox SET next_try_at = now() WHERE payload = 'both'")
	f.startRelayOf(released, f.node.GRPC)
	f.awaitRows(4, "published_at IS NOT NULL")
	f.commit(order("other", "later"))
	f.awaitRows(5, "published_at IS NOT NULL")
	if n := f.count("tries > 0 AND (versions IS NOT NULL OR payload = 'after')"); n != 0 {
		t.Fatalf("the relay has tried %d rows with versions, or behind those", n)
	}

	f.startRelay(quickly, nil)
	f.awaitPublished()
	f.wantPayloads("k", "before both after")
	f.wantPayloads("timed", "both after")
	f.wantVersions(rows)
}

func TestRowsWithVersionsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNodeOf(releasedBinary(t)).withVersionedCatalog()
	rows := f.commitMixedRows()
	f.startRelay(quickly, nil)
	f.awaitRows(4, "published_at IS NOT NULL")
	// Without a first try, no wait makes them possible duplicates.
	const waiting = "last_error LIKE '%UPGRADE_REQUIRED%' AND parked_at IS NULL"
	f.awaitRows(rows, waiting)
	f.awaitRows(1, waiting+" AND ordering_key = 'k' AND first_tried_at IS NULL")

	f.node.Kill()
	f.node.Binary = programs.Sealane(t)
	f.node.Start()
	f.cli(0, "cluster upgrade --reason tested --addr "+f.node.GRPC)
	f.awaitPublished()
	f.wantPayloads("k", "before both after")
	f.wantVersions(rows)
}

func TestADelayedRowIsNamedByItsID(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	m := delayed(order("k", "reminder"), tomorrow())
	m.ID = someID
	f.commit(m)
	moved := m.DeliverAt.Add(time.Hour)
	var answered atomic.Pointer[sealanev1.PublishResponse]
	// The first answer is lost, and the application reschedules the event before the relay repeats the row.
	f.startRelay(quickly, func(ctx context.Context, r *publishRequest) (*publishResponse, error) {
		resp, err := f.client.Streams().PublishBatch(ctx, r)
		if err != nil || !answered.CompareAndSwap(nil, resp.Results[0].GetPublished()) {
			return resp, err
		}
		_, err = f.client.Delivery().Reschedule(ctx, &sealanev1.RescheduleRequest{
			Stream: "orders", IdempotencyKey: someID, OrderingKey: "k", DeliverAt: timestamppb.New(moved),
		})
		if err != nil {
			t.Error(err)
		}
		return nil, errors.New("the answer is lost")
	})
	f.awaitPublished()
	first := answered.Load()
	if got := f.text("SELECT published_id FROM sealane_outbox"); got != first.EventId {
		t.Errorf("published_id is %s, want %s", got, first.EventId)
	}
	if got := testapi.New(t, f.client).Message(first.MessageId).Generations[1].DeliverAt.AsTime(); !got.Equal(moved) {
		t.Errorf("the event is due at %s, want %s", got, moved)
	}

	_, err := f.client.Delivery().Reschedule(t.Context(), &sealanev1.RescheduleRequest{Id: first.EventId})
	check(t, err)
	testwait.Until(t, "the entry", func() bool { return len(f.entries()) == 1 })
	f.exec("UPDATE sealane_outbox SET published_at = NULL, published_id = NULL")
	f.awaitRows(1, "published_id = '"+first.EventId+"'")
	f.wantPayloads("k", "reminder")
}
