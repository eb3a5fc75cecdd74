//go:build linux

package outbox

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sealane/sealane/outbox"
)

// doubtfulRows are on both sides of each limit of a submit and a publish.
func doubtfulRows() (rows []outbox.Message) {
	entry := func(m outbox.Message) {
		m.Stream = "orders"
		rows = append(rows, m)
	}
	hook := func(m outbox.Message) {
		m.Destination = "hook"
		rows = append(rows, m)
	}
	characters := []string{"é", "\u0080", "\u009f", "\u00a0"}
	for c := 1; c < 128; c++ {
		characters = append(characters, string(rune(c)))
	}
	for _, c := range characters {
		text := "a" + c + "b"
		entry(outbox.Message{OrderingKey: text})
		entry(outbox.Message{EventType: text})
		entry(outbox.Message{OriginStream: text})
		entry(outbox.Message{Tracestate: text})
		entry(outbox.Message{ContentType: "x/" + text})
		entry(outbox.Message{Attributes: map[string]string{text: "v"}})
		entry(outbox.Message{Attributes: map[string]string{"a": text}})
		hook(outbox.Message{Headers: map[string]string{"x-tenant": text}})
	}
	for _, mediaType := range []string{"json", "a/", " a/b", "a/b ", "a/b;", "a/b; ", "a/b; c", "a/b ; c = d", `a/b;c="d e"; f=g`} {
		entry(outbox.Message{ContentType: mediaType})
	}
	const trace, parent = "-0af7651916cd43dd8448eb211c80319c", "-b7ad6b7169203331"
	for _, traceparent := range []string{
		"00" + trace + parent + "-01", "ff" + trace + parent + "-01", "00" + trace + parent + "-01-x", "01" + trace + parent + "-01-x",
		"00-" + strings.Repeat("0", 32) + parent + "-01", "00" + trace + "-0000000000000000-01", "00" + trace + parent + "-0A",
		"01" + trace + parent + "-01-" + strings.Repeat("x", 200), "parent",
	} {
		entry(outbox.Message{Traceparent: traceparent})
	}
	for name := range strings.FieldsSeq(`idempotency_key traceparent tracestate host content-type content-length te tee
		content-encoding transfer-encoding connection keep-alive trailer upgrade expect user-agent authorization cookie
		proxy-authorization proxy-connection proxy sealane sealane-x webhook_id -a _a event-type outbox-id`) {
		entry(outbox.Message{Attributes: map[string]string{name: "v"}})
	}
	entry(outbox.Message{Attributes: map[string]string{"a": strings.Repeat("x", 8117)}})
	entry(outbox.Message{Attributes: map[string]string{"a": strings.Repeat("x", 8192)}})
	for _, headers := range []map[string]string{
		{"X-Tenant": " a\t"}, {"x-tenant": "a", "X-Tenant": "a"}, {"x tenant": "a"},
		{"x-tenant": strings.Repeat("x", 8184)}, {"x-tenant": strings.Repeat("x", 8185)},
	} {
		hook(outbox.Message{Headers: headers})
	}
	day := func(n int) time.Time { return time.Now().Add(time.Duration(n) * 24 * time.Hour) }
	for _, m := range []outbox.Message{
		{DeliverAt: day(365)}, {DeliverAt: day(367)}, {DeliverAt: time.Unix(-1, 0)}, {ExpireAt: day(731)}, {ExpireAt: day(733)},
		{DeliverAt: day(2), ExpireAt: day(1)}, {DeliverAt: day(1), ExpireAt: day(2)},
	} {
		hook(m)
	}
	return rows
}

// The same rows go into today's table, and into one of a release, which leaves their checks to Sealane.
func TestInsertRefusesWhatSealaneRefuses(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.destination(`"retention": "3600s"`)
	rows := doubtfulRows()
	refused := map[string]bool{}
	for i := range rows {
		rows[i].Payload = fmt.Append(nil, i)
		err := pgx.BeginFunc(t.Context(), f.db, func(tx pgx.Tx) error {
			_, err := outbox.Insert(t.Context(), tx, rows[i])
			return err
		})
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "23514" && e.ColumnName != "" {
			refused[fmt.Sprint(i)] = true
		} else {
			check(t, err)
		}
	}
	f.useReleasedSchema()
	f.commit(rows...)
	f.startRelay(quickly, nil)
	f.awaitRows(0, "published_at IS NULL AND parked_at IS NULL")
	var number int
	var reason *string
	results, _ := f.db.Query(t.Context(), "SELECT convert_from(payload, 'UTF8')::int, last_error FROM sealane_outbox")
	_, err := pgx.ForEachRow(results, []any{&number, &reason}, func() error {
		if byInsert := refused[fmt.Sprint(number)]; byInsert != (reason != nil) {
			t.Errorf("refused by the insert: %t, and by Sealane: %t: %.300s", byInsert, reason != nil, fmt.Sprintf("%#v", rows[number]))
		}
		return nil
	})
	check(t, err)
}
