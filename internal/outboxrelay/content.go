package outboxrelay

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// escapedKey is the SQL expression for a row's ordering key in an escaped form that is valid in any encoding.
//
// A database that is not in UTF-8 can hold text that has no UTF-8 form: SQL_ASCII stores any bytes, and WIN1252 has
// undefined ones. PostgreSQL then fails the whole statement that returns such text. So scans return the ordering key in
// this form, and a statement that returns users' text unescaped needs a fallback.
const escapedKey = `encode(convert_to(ordering_key, getdatabaseencoding()), 'escape')`

// textColumns are the columns that can hold arbitrary text. A constraint keeps the names of targets to ASCII.
var textColumns = []string{
	"ordering_key", "content_type", "attributes", "headers", "traceparent", "tracestate", "event_type", "origin_stream",
}

// undecodable reports whether an error comes from a value in a row, and not from the state of the database.
func undecodable(err error) bool {
	const dataException = "22"
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return strings.HasPrefix(e.Code, dataException)
	}
	_, ok := errors.AsType[pgx.ScanArgError](err)
	return ok
}

// claimID identifies one claim of a row.
type claimID struct {
	ID    string
	Tries int
	Seq   int64
	Fresh bool // this claim set first_tried_at
}

// read returns the content of claimed rows. A row that cannot be decoded has no content, and its field unreadable says
// why.
func (d *Database) read(ctx context.Context, f form, claims []claimID, deadline time.Time) ([]row, error) {
	rows, err := d.readContent(ctx, f, claims)
	if !undecodable(err) {
		return rows, err
	}
	// One bad row fails the whole statement, so read the rows one by one to isolate it. That is slow, and the rows
	// that remain at the deadline are postponed.
	for i, c := range claims {
		if i > 0 && time.Now().After(deadline) {
			rows = append(rows, row{ID: c.ID, Tries: c.Tries, postponed: true})
			continue
		}
		one, err := d.readContent(ctx, f, claims[i:i+1])
		if undecodable(err) {
			one = []row{{ID: c.ID, Tries: c.Tries, unreadable: d.describeUndecodable(ctx, c.ID, err)}}
		} else if err != nil {
			return nil, err
		}
		rows = append(rows, one...)
	}
	return rows, nil
}

func (d *Database) readContent(ctx context.Context, f form, claims []claimID) ([]row, error) {
	ids, tries := make([]string, len(claims)), make([]int, len(claims))
	for i, c := range claims {
		ids[i], tries[i] = c.ID, c.Tries
	}
	namespace := f.namespaceColumn()
	before := time.Now()
	rows, err := query[row](ctx, d, `
SELECT id, coalesce(stream, ''), coalesce(destination, ''), payload, content_type, ordering_key, attributes, headers,
  traceparent, tracestate, event_type, origin_stream, deliver_at, expire_at, tries, possible_duplicate,
  now() - coalesce(first_tried_at, now()), created_at, now() - created_at,
  coalesce(`+namespace+`, nullif($3, '')), `+namespace+` IS NOT NULL,
  `+since(f.Current, `versions, cancels IS NOT NULL, lost_id`, `NULL::jsonb, false, NULL::text`)+`
FROM unnest($1::uuid[], $2::int[]) r(id, tries) JOIN sealane_outbox USING (id, tries)`, ids, tries, f.Recorded)
	// Sealane compares created_at with the time of a deletion. If the database's clock is off, the row's age
	// corrects that time.
	after := time.Now()
	for i := range rows {
		r := &rows[i]
		if earliest := before.Add(-r.Age); r.CreatedAt.Before(earliest) {
			r.CreatedAt = earliest
		} else if latest := after.Add(-r.Age); r.CreatedAt.After(latest) {
			r.CreatedAt = latest
		}
	}
	return rows, err
}

// describeUndecodable finds the column that makes a row undecodable, and describes the problem. PostgreSQL's own error
// names the bytes, but not the column.
func (d *Database) describeUndecodable(ctx context.Context, id string, cause error) string {
	for _, column := range textColumns {
		_, err := d.exec(ctx, "SELECT "+column+" FROM sealane_outbox WHERE id = $1", id)
		if undecodable(err) {
			return fmt.Sprintf("column %s cannot be decoded: %v", column, err)
		}
	}
	return fmt.Sprint("the row cannot be decoded: ", cause)
}
