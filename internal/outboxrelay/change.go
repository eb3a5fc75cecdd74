package outboxrelay

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/catalog"
)

// A change is a row that cancels or reschedules another, its subject. The table gives every change the empty target and
// its subject's ID as the ordering key, and lets no relay claim a row while a change of it waits.
const (
	noChange = `target IS DISTINCT FROM ''`
	// concurrentChanges bounds the changes of a batch that are carried out at once.
	concurrentChanges = 16
	// lastTryEnded is how long after a change's first try no earlier try of its subject is under way any more.
	lastTryEnded = callTimeout + 5*time.Second
)

// changesShare is the part of the table that has the changes, in one queue.
var changesShare = share{source: source{rows: `target = ''`, queue: `target`}}

// subject is the state of the row that a change names.
type subject struct {
	Namespace   string // empty: that of the relay
	PublishedID string
	Ended       bool
	LastError   string
	Tries       int
	Tried       bool // Sealane may have accepted it
	Lost        bool // it was put back after a restore, and Sealane may have it all the same
	ExpireAt    *time.Time
}

// change carries out changes of different subjects, and sets the result of each.
func (r *Relay) change(ctx context.Context, f form, changes []*row) {
	var g errgroup.Group
	g.SetLimit(concurrentChanges)
	for _, c := range changes {
		g.Go(func() error {
			refusal, err := r.carryOut(ctx, f, c)
			switch {
			case err != nil:
				c.result = failed
				c.detail = describe(err)
			case refusal != "":
				c.result = refused
				c.detail = refusal
			default:
				c.result = published
				c.detail = c.OrderingKey
			}
			return nil
		})
	}
	_ = g.Wait() // each row has its own error
}

// carryOut carries out one change, or returns why it never can be. It is safe to repeat.
func (r *Relay) carryOut(ctx context.Context, f form, c *row) (refusal string, err error) {
	found, err := query[subject](ctx, r.db, `
SELECT coalesce(namespace, $2), coalesce(published_id, ''), published_at IS NOT NULL AND parked_at IS NULL,
  coalesce(last_error, ''), tries, first_tried_at IS NOT NULL, lost_id IS NOT NULL, expire_at
FROM sealane_outbox WHERE id = $1 AND `+noChange, c.OrderingKey, f.Recorded)
	if len(found) == 0 {
		return "the table has no event or message with this ID", err
	}
	s := &found[0]
	if (s.Tried || s.Lost) && !s.Ended {
		if s.PublishedID, err = r.probe(ctx, f, c, s); err != nil {
			return "", err
		}
	}
	if c.ExpireAt != nil {
		s.ExpireAt = c.ExpireAt
	}
	switch {
	case s.PublishedID != "":
		return r.changePublished(ctx, f, c, s)
	case s.Ended && c.Cancels && strings.HasPrefix(s.LastError, string(cancelled)+":"):
		return "", nil
	case s.Ended:
		return "too late: the row has ended as " + s.LastError, nil
	case c.Cancels:
		return "", r.db.changeSubject(ctx, c, s, `
published_at = now(), due_at = now(), parked_at = NULL, lost_id = NULL, last_error = 'cancelled: by the row ' || c.id`)
	case s.ExpireAt != nil && c.DeliverAt != nil && !s.ExpireAt.After(*c.DeliverAt):
		return "deliver_at must be earlier than the expire_at of the row", nil
	}
	return "", r.db.changeSubject(ctx, c, s, `deliver_at = c.deliver_at, expire_at = coalesce(c.expire_at, o.expire_at),
  first_tried_at = NULL, next_try_at = '-infinity'`)
}

// changeSubject updates the subject o of a change c, unless another relay has dealt with either since they were read.
func (d *Database) changeSubject(ctx context.Context, c *row, s *subject, assignments string) error {
	n, err := d.exec(ctx, `
UPDATE sealane_outbox o SET `+assignments+` FROM sealane_outbox c
WHERE o.id = $1 AND o.tries = $2 AND coalesce(o.published_id, '') = $3 AND c.id = $4 AND c.published_at IS NULL`,
		c.OrderingKey, s.Tries, s.PublishedID, c.ID)
	if err == nil && n == 0 {
		err = fmt.Errorf("the row %s has just changed", c.OrderingKey)
	}
	return err
}

// probe finds out whether an earlier try of a subject was accepted, and returns its ID if so. It repeats the row with a
// submit_by that has passed, which cannot publish it.
func (r *Relay) probe(ctx context.Context, f form, c *row, s *subject) (publishedID string, err error) {
	rows, err := r.db.read(ctx, f, []claimID{{ID: c.OrderingKey, Tries: s.Tries}}, time.Time{})
	if len(rows) == 0 || rows[0].unreadable != "" {
		return "", err
	}
	tried := &rows[0]
	tried.submitBy = new(time.Now().Add(-time.Hour))
	unknown := r.send(ctx, []*row{tried}, func(_ *row, e *client.Error) bool { return e.Reason == "SUBMIT_BY_PASSED" })
	switch {
	case tried.result == published:
		return tried.detail, r.db.settle(ctx, f, rows)
	case len(unknown) == 0 && (tried.result == failed || tried.result == absent):
		return "", fmt.Errorf("an earlier try of the row %s may have been accepted: %s", tried.ID, tried.detail)
	case s.Tried && c.SinceFirstTry < lastTryEnded:
		return "", fmt.Errorf("a try of the row %s may still be under way", tried.ID)
	}
	return "", nil
}

// changePublished has Sealane carry out a change, and then notes until when its subject must be kept.
func (r *Relay) changePublished(ctx context.Context, f form, c *row, s *subject) (refusal string, err error) {
	if !strings.Contains(s.PublishedID, "_") {
		return "too late: the event is in its stream, as the entry " + s.PublishedID, nil
	}
	calling, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if c.Cancels {
		err = r.cluster.Cancel(calling, s.Namespace, &sealanev1.CancelRequest{
			Id: s.PublishedID, Reason: "outbox row " + c.ID,
		})
	} else {
		err = r.cluster.Reschedule(calling, s.Namespace, &sealanev1.RescheduleRequest{
			Id:        s.PublishedID,
			RequestId: catalog.OutboxRequest + c.ID,
			DeliverAt: timestamp(c.DeliverAt),
			ExpireAt:  timestamp(c.ExpireAt),
		})
	}
	e, _ := client.AsError(err)
	switch {
	case err == nil, e != nil && c.Cancels && e.Metadata["state"] == "CANCELLED":
		return "", r.db.changeSubject(ctx, c, s, `due_at = coalesce(c.deliver_at, now())`)
	case e == nil, e.Reason == "NAMESPACE_NOT_FOUND" && !f.self.Upgraded: // which release 0.14 says during a suspension
		return "", err
	case e.Reason == "TOO_LATE", e.Reason == "ALREADY_TERMINAL":
		return "too late: " + describe(err), nil
	case e.Code == codes.NotFound:
		return "this cluster does not have it any more, or another has accepted it: " + describe(err), nil
	case e.Code == codes.InvalidArgument:
		return describe(err), nil
	}
	return "", err
}
