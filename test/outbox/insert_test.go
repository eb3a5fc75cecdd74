//go:build linux

package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	_ "github.com/jackc/pgx/v5/stdlib"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func TestRollbackAndLateCommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.startRelay(quickly, nil)
	late := f.begin(order("a", "late"), order("", "late"))
	undone := f.begin(order("a", "undone"), order("", "undone"))
	f.commit(order("a", "early"), order("", "early"))
	f.awaitPublished()
	check(t, undone.Rollback(t.Context()))
	check(t, late.Commit(t.Context()))
	f.awaitPublished()
	f.wantPayloads("a", "early late")
	if n := len(f.entries()); n != 4 {
		t.Errorf("%d entries, want 4", n)
	}
}

func TestNotifyAndPolling(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	for round, poll := range []time.Duration{time.Hour, quickly.PollInterval} {
		stop := f.startRelay(outboxrelay.Options{PollInterval: poll}, nil)
		for i := range 3 { // each to a new stream, for which no worker is running
			name := fmt.Sprintf("Stream%d-%d", round, i)
			f.put("streams/"+name, "{}")
			f.commit(outbox.Message{Stream: name, Attributes: map[string]string{"tenant_id": "7"}})
			f.awaitPublished()
		}
		stop()
		f.exec("ALTER TABLE sealane_outbox DISABLE TRIGGER sealane_outbox_notify")
	}
}

func TestEveryFieldThroughDatabaseSQL(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	received := f.destination(`"retention": "3600s"`)
	f.startRelay(quickly, nil)
	db, err := sql.Open("pgx", f.url)
	check(t, err)
	defer db.Close()
	tx, err := db.BeginTx(t.Context(), nil)
	check(t, err)

	m := outbox.Message{
		Payload: []byte("\x00\xff body"), ContentType: "image/png", OrderingKey: "k", Attributes: map[string]string{"a": "b"},
		Traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", Tracestate: "v=1",
	}
	entry, hook := m, m
	entry.Stream, entry.EventType, entry.OriginStream = "orders", "order.created", "shop"
	hook.ID, hook.Destination, hook.Headers = someID, "hook", map[string]string{"x-tenant": "acme"}
	expired := outbox.Message{Destination: "hook", ExpireAt: time.Unix(1, 0)}
	_, err = outbox.InsertTx(t.Context(), db, entry)
	contains(t, fmt.Sprint(err), "*sql.DB is not a transaction")
	_, err = outbox.InsertTx(t.Context(), struct{ *sql.Tx }{tx}, hook) // as libraries wrap it
	check(t, err)
	var id string
	for _, m := range []outbox.Message{expired, entry} {
		id, err = outbox.InsertSQL(t.Context(), tx, m)
		check(t, err)
	}
	check(t, tx.Commit())

	var header strings.Builder
	check(t, received.Await(t, 1, testreceiver.Carrying(string(m.Payload)))[0].Header.Write(&header))
	contains(t, header.String(), "X-Tenant: acme", "image/png", "Sealane-Attr-A: b", "Sealane-Attr-Outbox-Id: "+someID,
		m.Traceparent, m.Tracestate)
	f.awaitRows(1, "published_at IS NOT NULL AND last_error LIKE 'expired: %expire_at%'")
	f.awaitRows(2, "published_id IS NOT NULL")
	got := f.entries()[0]
	want := &sealanev1.Entry{
		EntryId: got.EntryId, EventId: got.EventId, PublishedAt: got.PublishedAt, IdempotencyKey: id, Payload: m.Payload, ContentType: m.ContentType,
		OrderingKey: "k", EventType: "order.created", OriginStream: "shop", Traceparent: m.Traceparent, Tracestate: m.Tracestate,
		Attributes: map[string]string{"a": "b", "outbox-id": id},
	}
	if !proto.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}

// committablePool has the methods of a transaction. If tx is set, it sends statements there.
type committablePool struct {
	*sql.DB
	tx *sql.Tx
}

func (committablePool) Commit() error { return nil }

func (p committablePool) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if p.tx != nil {
		return p.tx.ExecContext(ctx, query, args...)
	}
	return p.DB.ExecContext(ctx, query, args...)
}

// committableExecer hides every other method of the pool, connection or transaction that it wraps.
type committableExecer struct{ outbox.Execer }

func (committableExecer) Commit() error { return nil }

func TestWrapperInAutocommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	db, err := sql.Open("pgx", f.url)
	check(t, err)
	defer db.Close()
	conn, err := db.Conn(t.Context())
	check(t, err)
	defer conn.Close()
	for _, wrapped := range []outbox.Execer{db, conn} {
		_, err = outbox.InsertTx(t.Context(), committableExecer{wrapped}, order("a", "refused"))
		contains(t, fmt.Sprint(err), "only be used in transaction blocks")
	}

	_, err = conn.ExecContext(t.Context(), "BEGIN")
	check(t, err)
	_, err = outbox.InsertTx(t.Context(), committableExecer{conn}, order("a", "kept"))
	check(t, err)
	_, err = conn.ExecContext(t.Context(), "COMMIT")
	check(t, err)
	f.wantOneRowEach([]string{"a"}, "payload = 'kept'")
}

func TestPoolWithCommitMethod(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	db, err := sql.Open("pgx", f.url)
	check(t, err)
	defer db.Close()
	_, err = outbox.InsertTx(t.Context(), committablePool{DB: db}, order("a", "refused"))
	contains(t, fmt.Sprint(err), "committablePool is a transaction", "only be used in transaction blocks")

	tx, err := db.BeginTx(t.Context(), nil)
	check(t, err)
	_, err = tx.Exec("CREATE ROLE wrapper; GRANT INSERT ON sealane_outbox TO wrapper; SET LOCAL ROLE wrapper")
	check(t, err)
	_, err = outbox.InsertTx(t.Context(), committablePool{DB: db, tx: tx}, order("a", "kept"))
	check(t, err)
	_, err = tx.Exec("RESET ROLE; DROP OWNED BY wrapper; DROP ROLE wrapper")
	check(t, err)
	check(t, tx.Commit())
	f.wantOneRowEach([]string{"a"}, "payload = 'kept'")
}

const someID = "7d444840-9dc0-41d1-b245-5ffdce74fad2"

func TestBadRowsAreRefusedAtInsert(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for row, constraint := range map[string]string{
		`(payload) VALUES ('x')`:                                "either_stream_or_destination",
		`(stream, destination) VALUES ('a', 'b')`:               "either_stream_or_destination",
		`(destination) VALUES ('or ders')`:                      "valid_name",
		`(destination, origin_stream) VALUES ('a', 'b')`:        "need_a_stream",
		`(stream, headers) VALUES ('a', '{"a": "b"}')`:          "need_a_destination",
		`(destination, deliver_at) VALUES ('a', 'infinity')`:    "finite",
		`(stream, ordering_key) VALUES ('a', repeat('k', 256))`: "255_bytes",
		`(stream, attributes) VALUES ('a', '{"n": 1}')`:         "attributes_is_an_object",
		`(stream, attributes) VALUES ('a', '{"n": ["x"]}')`:     "attributes_is_an_object",
		`(destination, headers) VALUES ('a', '[]')`:             "headers_is_an_object",
	} {
		_, err := f.db.Exec(t.Context(), "INSERT INTO sealane_outbox "+row)
		contains(t, fmt.Sprint(row, err), constraint)
	}
	_, err := outbox.Insert(t.Context(), f.begin(), outbox.Message{Stream: "a", ID: "7"})
	contains(t, fmt.Sprint(err), "ID: invalid uuid")
}

func TestInsertPrivilegeIsEnough(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	tx := f.begin()
	_, err := tx.Exec(t.Context(), "CREATE ROLE writer; GRANT INSERT ON sealane_outbox TO writer; SET LOCAL ROLE writer")
	check(t, err)
	_, err = outbox.Insert(t.Context(), tx, order("a", "1"))
	check(t, err)
}
