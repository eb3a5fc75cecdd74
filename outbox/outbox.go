// Package outbox writes messages for Sealane inside an application's own PostgreSQL transaction, so that a message is
// published if and only if the transaction commits.
//
// Create the table with [Schema] or `sealane outbox init`, and add rows with [Insert], [InsertSQL] or [InsertTx].
// They are published by `sealane outbox relay`, or by a node that has an outbox database. [Cancel] and [Reschedule]
// change an earlier row. See docs/guides/outbox.md.
package outbox

import (
	"context"
	"database/sql"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
)

//go:embed schema.sql
var schema string

// Schema returns one SQL statement that creates the table sealane_outbox in the current schema, unless the search path
// has one. It brings a table of an earlier release up to date, except for the indexes of a large one, which
// `sealane outbox init` builds without blocking inserts.
func Schema() string { return schema }

// Message is one row of the outbox. It needs either Stream or Destination; the rest is optional.
type Message struct {
	// ID is a UUID, and becomes the idempotency key. If it is empty, one is generated.
	ID string
	// Namespace is the customer that the message is for, as in new("acme"). It is a pointer so that an empty name is an
	// error. If it is nil, the row belongs to the table's own namespace.
	Namespace *string
	// Stream or Destination names where the message goes, in that namespace.
	Stream, Destination string
	// Payload is published byte for byte.
	Payload []byte
	// ContentType is the payload's media type.
	ContentType string
	// OrderingKey orders the rows of one stream or destination: a row is published after every row with the same key
	// that was committed, or inserted by the same transaction, before it was inserted.
	OrderingKey string
	// Attributes are published with the message. The relay adds outbox-id and, where it applies,
	// outbox-possible-duplicate.
	Attributes map[string]string
	// Traceparent and Tracestate are the W3C trace context.
	Traceparent, Tracestate string

	// EventType and OriginStream are what subscriptions filter by. OriginStream is for a stream only.
	EventType, OriginStream string
	// Versions has the payload of each newer version of EventType, by its type. For a stream only.
	Versions map[string][]byte

	// Headers are sent with every attempt. For a destination only, which must allow them.
	Headers map[string]string

	// DeliverAt and ExpireAt bound the time of delivery. A stream's entry is appended at DeliverAt.
	DeliverAt, ExpireAt time.Time
}

// Insert adds a message to a pgx transaction and returns the row's ID. After an error, roll the transaction back.
func Insert(ctx context.Context, tx pgx.Tx, m Message) (string, error) {
	return insert(ctx, tx.Exec, m)
}

// InsertSQL is [Insert] for a database/sql transaction.
func InsertSQL(ctx context.Context, tx *sql.Tx, m Message) (string, error) {
	return insert(ctx, tx.ExecContext, m)
}

// Execer is the interface through which libraries on top of database/sql run statements, such as GORM's ConnPool.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// InsertTx is [Insert] for a transaction of a library on top of database/sql: a *sqlx.Tx, or GORM's
// tx.Statement.ConnPool. It refuses a value without a Commit method, and a connection pool that has one, because a row
// inserted outside a transaction would be published even if the caller's work failed.
func InsertTx(ctx context.Context, tx Execer, m Message) (string, error) {
	return insert(ctx, inTransaction(tx), m)
}

// inTransaction returns a function that runs a statement on tx, unless tx is not a transaction.
func inTransaction(tx Execer) execFunc[sql.Result] {
	return func(ctx context.Context, statement string, args ...any) (sql.Result, error) {
		if _, ok := tx.(interface{ Commit() error }); !ok {
			return nil, fmt.Errorf("%T is not a transaction", tx)
		}
		// Some libraries give their pool a Commit method that does nothing, so that it has the interface of a
		// transaction. Others wrap a pool, and do send statements to a transaction. PostgreSQL refuses LOCK outside a
		// transaction, and the INSERT takes the same lock anyway.
		if !embedsTx(tx) {
			if _, err := tx.ExecContext(ctx, "LOCK TABLE sealane_outbox IN ROW EXCLUSIVE MODE"); err != nil {
				return nil, fmt.Errorf("check that %T is a transaction: %w", tx, err)
			}
		}
		return tx.ExecContext(ctx, statement, args...)
	}
}

// embedsTx reports whether a value has a method that only *sql.Tx has, and lacks one that *sql.DB and *sql.Conn have.
func embedsTx(value Execer) bool {
	_, isTx := value.(interface {
		StmtContext(ctx context.Context, stmt *sql.Stmt) *sql.Stmt
	})
	_, isPool := value.(interface {
		BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error)
	})
	return isTx && !isPool
}

// The statement has no RETURNING clause, so that the application needs only the INSERT privilege. It names the columns
// namespace and versions only if they are set. The first may have a default, and a table of an earlier release lacks
// them.
const (
	insertColumns = `
INSERT INTO sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes,
  traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at`
	insertValues = `)
VALUES ($1, nullif($2, ''), nullif($3, ''), coalesce($4::bytea, ''), $5, $6, $7, $8, $9, $10, $11, $12, $13, $14`
)

type execFunc[R any] = func(context.Context, string, ...any) (R, error)

func insert[R any](ctx context.Context, exec execFunc[R], m Message) (string, error) {
	id, err := rowID(m.ID)
	if err != nil {
		return "", fmt.Errorf("outbox: ID: %w", err)
	}
	columns, values := insertColumns, insertValues
	args := []any{
		id.String(), m.Stream, m.Destination, m.Payload, m.ContentType, m.OrderingKey, jsonObject(m.Attributes),
		m.Traceparent, m.Tracestate, m.EventType, m.OriginStream, jsonObject(m.Headers),
		nullTime(m.DeliverAt), nullTime(m.ExpireAt),
	}
	add := func(column string, value any) {
		args = append(args, value)
		columns += ", " + column
		values += fmt.Sprint(", $", len(args))
	}
	if m.Namespace != nil {
		if *m.Namespace == "" {
			return "", errors.New("outbox: Namespace is empty, want a customer's name or nil")
		}
		add("namespace", *m.Namespace)
	}
	if len(m.Versions) > 0 {
		encoded := map[string]string{}
		for eventType, payload := range m.Versions {
			encoded[eventType] = base64.StdEncoding.EncodeToString(payload)
		}
		add("versions", jsonObject(encoded))
	}
	if _, err := exec(ctx, columns+values+")", args...); err != nil {
		return "", fmt.Errorf("outbox: insert: %w", err)
	}
	return id.String(), nil
}

func rowID(given string) (uuid.UUID, error) {
	if given == "" {
		return uuid.NewV7(), nil // ordered by time, which keeps the indexes of both PostgreSQL and Sealane compact
	}
	return uuid.Parse(given)
}

func jsonObject(m map[string]string) string {
	if m == nil {
		return "{}"
	}
	b, _ := json.Marshal(m) // a map of strings cannot fail
	return string(b)
}

func nullTime(t time.Time) sql.NullTime { return sql.NullTime{Time: t, Valid: !t.IsZero()} }
