package outboxrelay

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// fewQueues is the most queues whose lanes are always looked at. Of more queues, a scan takes only a few rows each.
const fewQueues = 16

var errOtherCluster = errors.New("another cluster answers at the relay's address")

// askRoom asks Sealane how many rows of each queue it would accept, and returns the queues that have room. A try writes
// to its row twice, whereas this question writes nothing.
func (s *scheduler) askRoom(ctx context.Context, share share, queues []*queue) (open []*queue, err error) {
	var req sealanev1.CheckOutboxRequest
	if share != changesShare {
		for _, q := range queues {
			t := q.target(s.form.Recorded)
			t.Lanes = q.everRefused || len(queues) <= fewQueues
			req.Targets = append(req.Targets, t)
		}
	}
	resp, failure := s.cluster.check(ctx, &req)
	if own := s.form.self; failure == nil && own.Upgraded && resp.ClusterId != own.ClusterId {
		failure = errOtherCluster
	}
	var waiting, reasons []string
	for i, q := range queues {
		room, refusal := unlimited, failure
		if failure == nil && i < len(resp.Rooms) {
			room, refusal = int(resp.Rooms[i].Messages), status.ErrorProto(resp.Rooms[i].Error)
		}
		if e, ok := client.AsError(refusal); ok && failure == nil {
			// Only a try can tell whether a row is to be parked or dropped.
			verdict := (&row{Named: q.named()}).judge(e)
			if verdict != absent && verdict != failed || s.mayEndLost(ctx, share.source, q, e) {
				room, refusal = unlimited, nil
			}
		}
		if q.grant(room, refusal != nil, time.Now()) {
			s.wakeAfterRest()
		}
		if refusal == nil {
			open = append(open, q)
			continue
		}
		waiting = append(waiting, q.name)
		reasons = append(reasons, strings.Map(storable, describe(refusal)))
		s.warn(ctx, warnings[absent], "target", q.name, "error", describe(refusal))
	}
	if len(waiting) == 0 || ctx.Err() != nil {
		return open, nil
	}
	noted, err := s.db.note(ctx, share.source, waiting, reasons)
	for _, n := range noted {
		s.metrics.rows.WithLabelValues(n.Result).Inc()
	}
	return open, err
}

// note has the first rows of waiting queues say what they wait for, unless they already do. Such a row ends once its
// expire_at has passed, if no earlier try can have been accepted.
func (d *Database) note(ctx context.Context, s source, queues, reasons []string) ([]struct{ Result string }, error) {
	const isExpired = `(expire_at < now() AND first_tried_at IS NULL AND ` + noChange + `)`
	return query[struct{ Result string }](ctx, d, `
WITH outdated AS (
  SELECT id, reason, `+isExpired+` AS expired
  FROM unnest($1::text[], $2::text[]) page(name, reason), LATERAL (
    (SELECT id`+s.from(unkeyed, `= name`)+` ORDER BY next_try_at, seq LIMIT 1)
    UNION ALL (SELECT id`+s.from(keyed, `= name`)+` ORDER BY ordering_key, seq LIMIT 1)) first
  JOIN sealane_outbox o USING (id)
  WHERE num_nonnulls(published_at, parked_at) = 0
    AND (`+isExpired+` OR split_part(last_error, ':', 1) IS DISTINCT FROM split_part(reason, ':', 1))
  FOR NO KEY UPDATE OF o SKIP LOCKED)
UPDATE sealane_outbox o
SET last_error = CASE WHEN expired THEN 'expired: ' ELSE '' END || reason,
  published_at = CASE WHEN expired THEN now() END
FROM outdated WHERE o.id = outdated.id RETURNING CASE WHEN expired THEN 'expired' ELSE 'absent' END`, queues, reasons)
}

// releaseDeleted releases the parked rows of namespaces that have been deleted for good. A try then drops them, so that
// they do not hold up the name's next owner.
func (r *Relay) releaseDeleted(ctx context.Context) error {
	const isParked = `parked_at IS NOT NULL AND published_at IS NULL`
	found, err := query[struct{ Namespace string }](ctx, r.db, `
SELECT DISTINCT namespace FROM sealane_outbox WHERE `+isParked+` AND namespace IS NOT NULL LIMIT $1`, batchRows)
	if len(found) == 0 {
		return err
	}
	var req sealanev1.CheckOutboxRequest
	for _, f := range found {
		req.Targets = append(req.Targets, &sealanev1.OutboxTarget{Namespace: &f.Namespace})
	}
	resp, _ := r.cluster.check(ctx, &req) // the survey reports a failure
	for i, room := range resp.GetRooms() {
		if e, ok := client.AsError(status.ErrorProto(room.Error)); ok && new(row).judge(e) == late {
			_, failure := r.db.exec(ctx, `
UPDATE sealane_outbox SET parked_at = NULL WHERE `+isParked+` AND namespace = $1`, found[i].Namespace)
			err = cmp.Or(err, failure)
		}
	}
	return err
}
