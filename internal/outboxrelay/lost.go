package outboxrelay

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/client"
)

// When a restored cluster takes the table, the owner's row notes the time in which the cluster may have lost rows. Its
// relays put those rows back before they take any, so that each ordering key keeps its order. A row that was put back
// has a lost_id, with which Sealane gives it its former ID, or recognizes that it has the row after all.
const (
	// lostMargin allows for the time that an answer of CheckOutbox takes, and for the clocks of the cluster's nodes.
	lostMargin = `interval '1 minute'`
	// released is the lost_id of a row that Sealane has refused for its lost_id. A retry publishes it under a new ID.
	released = "released"
)

// putBack makes a chunk of the lost rows unpublished, and after the last chunk notes that none is left. Any number of
// relays may do this at once, because a row that is tried again has later times than the lost ones.
func (r *Relay) putBack(ctx context.Context, o owner) error {
	const endedThen = `published_at >= $1 AND published_at < $2`
	for _, lost := range []string{
		// A change of an unpublished row has only changed the table. This must come before the subjects are put back.
		`target = '' AND published_id IS NOT NULL AND ` + endedThen + ` AND EXISTS (
    SELECT FROM sealane_outbox s WHERE s.id = coalesce(o.cancels, o.reschedules)
      AND s.published_id IS NOT NULL AND s.published_at <= o.published_at)`,
		// A row that was dropped, stopped or parked is judged again, because the cause may have been the mistake.
		noChange + ` AND ` + endedThen + ` AND parked_at IS NULL
    AND (published_id IS NOT NULL OR lost_id IS NOT NULL OR last_error LIKE 'dropped:%') ORDER BY published_at`,
		noChange + ` AND parked_at >= $1 AND parked_at < $2 AND lost_id IS DISTINCT FROM '` + released + `'`,
		// The former cluster may have accepted a row whose result was never stored.
		`(` + keyed + ` OR ` + unkeyed + ` OR parked_at IS NOT NULL AND published_at IS NULL) AND ` + noChange + `
    AND first_tried_at < $2 AND $1::timestamptz IS NOT NULL`,
	} {
		// Relays of release 0.14 have stored an entry's position or a message's ID, and no event ID.
		n, err := r.db.exec(ctx, `
UPDATE sealane_outbox
SET published_at = NULL, published_id = NULL, parked_at = NULL, last_error = NULL,
  tries = 0, first_tried_at = NULL, next_try_at = '-infinity',
  lost_id = CASE WHEN `+noChange+`
    THEN coalesce(published_event_id, substring(published_id FROM '^msg_.*'), lost_id, '') END
WHERE id = ANY (ARRAY(SELECT id FROM sealane_outbox o WHERE `+lost+` LIMIT $3 FOR NO KEY UPDATE))`,
			o.LostFrom, o.LostUntil, chunkRows)
		if n > 0 {
			r.log.Info("outbox rows that the restore may have lost will be published again", "rows", n)
		}
		if err != nil || n == chunkRows {
			return err
		}
	}
	_, err := r.db.exec(ctx, `
UPDATE sealane_outbox_state SET lost_from = NULL WHERE namespace = '*' AND lost_until = $1`, o.LostUntil)
	return err
}

// mayEndLost reports whether a queue whose target does not exist has lost rows that were not tried yet. Only a try
// tells whether they have ended with the target.
func (s *scheduler) mayEndLost(ctx context.Context, in source, q *queue, refusal *client.Error) bool {
	gone := refusal.Reason == "DESTINATION_NOT_FOUND" || refusal.Reason == "STREAM_NOT_FOUND"
	if !gone || !s.form.Current || s.form.self.RestoredPointAge == nil {
		return false
	}
	const untried = ` AND lost_id IS NOT NULL AND tries = 0`
	found, err := query[struct{ ID string }](ctx, s.db,
		`SELECT id`+in.from(keyed, `= $1`)+untried+` UNION ALL SELECT id`+in.from(unkeyed, `= $1`)+untried+` LIMIT 1`,
		q.name)
	return !s.databaseFailed(ctx, err) && len(found) > 0
}

func optionalDuration(d *durationpb.Duration) *time.Duration {
	if d == nil {
		return nil
	}
	return new(d.AsDuration())
}
