package outbox

import (
	"context"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
)

// Times are the new times of a rescheduled message. A zero DeliverAt means at once, and a zero ExpireAt unchanged.
type Times struct{ DeliverAt, ExpireAt time.Time }

// Cancel adds a row that cancels the message whose ID [Insert] returned, if the transaction commits. It returns the ID
// of the new row, in which a relay records the outcome.
func Cancel(ctx context.Context, tx pgx.Tx, id string) (string, error) {
	return change(ctx, tx.Exec, "cancels", id, Times{})
}

// CancelTx is [Cancel] for a *sql.Tx, or any other transaction that [InsertTx] takes.
func CancelTx(ctx context.Context, tx Execer, id string) (string, error) {
	return change(ctx, inTransaction(tx), "cancels", id, Times{})
}

// Reschedule is like [Cancel], but gives the message new times.
func Reschedule(ctx context.Context, tx pgx.Tx, id string, to Times) (string, error) {
	return change(ctx, tx.Exec, "reschedules", id, to)
}

// RescheduleTx is [Reschedule] for a *sql.Tx, or any other transaction that [InsertTx] takes.
func RescheduleTx(ctx context.Context, tx Execer, id string, to Times) (string, error) {
	return change(ctx, inTransaction(tx), "reschedules", id, to)
}

func change[R any](ctx context.Context, exec execFunc[R], column, id string, to Times) (string, error) {
	if strings.HasPrefix(id, "evt_") || strings.HasPrefix(id, "msg_") {
		return "", fmt.Errorf("outbox: id is %q, which is an event or message ID; want the UUID of an outbox row", id)
	}
	target, err := uuid.Parse(id)
	if err != nil {
		return "", fmt.Errorf("outbox: id is %q, want the UUID of an outbox row", id)
	}
	own := uuid.NewV7().String()
	statement := "INSERT INTO sealane_outbox (id, " + column + ", deliver_at, expire_at) VALUES ($1, $2, $3, $4)"
	if _, err := exec(ctx, statement, own, target.String(), nullTime(to.DeliverAt), nullTime(to.ExpireAt)); err != nil {
		return "", fmt.Errorf("outbox: insert: %w", err)
	}
	return own, nil
}
