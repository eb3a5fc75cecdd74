package outboxrelay

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
)

// The wait after a temporary failure doubles from minBackoff to maxBackoff.
const (
	minBackoff = 250 * time.Millisecond
	maxBackoff = 15 * time.Second
)

// result is the outcome of one try of a claimed row. The values appear in SQL and as metric labels.
type result string

const (
	unsent    result = "unsent"
	published result = "published"
	failed    result = "failed"
	parked    result = "parked"
	absent    result = "absent" // the namespace or target does not exist now, and the row is retried
	// Rows with these results have ended without being published.
	expired   result = "expired"
	dropped   result = "dropped"   // the namespace was deleted after the row was inserted
	late      result = "late"      // it was deleted before that; the row is also parked
	cancelled result = "cancelled" // by a change, or by what a restored cluster has repeated
	refused   result = "refused"   // the row is a change that cannot be carried out
)

// ends reports whether a row with this result is done with, so that the next row of its ordering key may follow.
func (r result) ends() bool { return !slices.Contains([]result{unsent, failed, parked, absent}, r) }

// row is a claimed row.
type row struct {
	ID, Stream, Destination  string
	Payload                  []byte
	ContentType, OrderingKey string
	Attributes, Headers      map[string]string
	Traceparent, Tracestate  string
	EventType, OriginStream  string
	DeliverAt, ExpireAt      *time.Time
	Tries                    int
	PossibleDuplicate        bool
	SinceFirstTry            time.Duration
	CreatedAt                time.Time // on this process's clock, once the row has been read
	Age                      time.Duration
	Namespace                *string // nil: that of the relay
	Named                    bool    // the row itself has the namespace
	Versions                 map[string][]byte
	Cancels                  bool
	LostID                   *string // nil unless a restore may have lost the row

	unreadable string // why the content could not be decoded
	postponed  bool   // the content was not read, for lack of time

	fresh       bool      // no earlier try can have been accepted
	notAccepted bool      // nor can this one
	firstTry    time.Time // time of the first try, on this process's clock
	// submitBy is the deadline after which Sealane refuses the row's next request, which keeps a late retry from
	// creating a duplicate. It is nil if the row is sent as a possible duplicate.
	submitBy *time.Time
	result   result
	detail   string // the entry, event or message ID if published, else the error
	eventID  string // the ID that receivers get, if published
}

// claim reserves the rows of a batch for timeout, so that other relays skip them, and counts the try. It returns all
// rows that it claimed, and the runs (consecutive rows of one ordering key) that may be sent. A run is cut at the first
// row that another relay has taken since the scan, to preserve the order. It is also cut at a row that cannot be
// decoded, which is parked once it is the first of its run.
func (d *Database) claim(ctx context.Context, b *batch, timeout time.Duration) (rows []row, runs [][]*row, err error) {
	now := time.Now()
	args := []any{slices.Concat(b.runs...), timeout}
	allowed := `true`
	if b.form.Current {
		// The table may have changed hands since the last survey.
		allowed = `NOT EXISTS (
  SELECT FROM sealane_outbox_state WHERE cluster NOT IN ('', $3) AND place = ` + place + `)`
		args = append(args, b.form.self.ClusterId)
		// The trigger that holds changed rows back would double the cost of a claim, so it is told when there are none.
		allowed += ` AND (SELECT set_config('sealane.changes_wait',
    EXISTS (SELECT` + changesShare.source.from(keyed, `= ''`) + `)::text, true)) IS NOT NULL`
	}
	if b.changes {
		allowed += ` AND NOT EXISTS (
    SELECT FROM sealane_outbox subject WHERE subject.id = coalesce(o.cancels, o.reschedules)
    AND (coalesce(subject.namespace, $4) = '' OR $5 NOT IN ('*', coalesce(subject.namespace, $4))))`
		args = append(args, b.form.unnamed(), b.form.relay.serves())
	}
	// The content is read separately: PostgreSQL would hold the row locks while it waits to send a large result to a
	// relay that has frozen.
	claimed, err := query[claimID](ctx, d, `
UPDATE sealane_outbox
SET tries = tries + 1, first_tried_at = coalesce(first_tried_at, now()), next_try_at = now() + $2::interval
WHERE id = ANY (ARRAY(
  SELECT id FROM sealane_outbox o
  WHERE id = ANY ($1) AND published_at IS NULL AND parked_at IS NULL AND `+b.form.due()+` AND `+allowed+`
  FOR NO KEY UPDATE SKIP LOCKED))
RETURNING id, tries, seq, first_tried_at = now()`, args...)
	if len(claimed) == 0 {
		return nil, nil, err
	}
	// Read the oldest rows first, so that a read which runs out of time has still covered the beginning of a run.
	slices.SortFunc(claimed, func(a, b claimID) int { return cmp.Compare(a.Seq, b.Seq) })
	rows, err = d.read(ctx, b.form, claimed, time.Now().Add(timeout/8))
	byID := make(map[string]*row, len(rows))
	for i := range rows {
		r := &rows[i]
		r.firstTry = now.Add(-r.SinceFirstTry)
		r.result = unsent
		byID[r.ID] = r
	}
	for _, c := range claimed {
		if r := byID[c.ID]; r != nil {
			r.fresh = c.Fresh
		}
	}
	for _, ids := range b.runs {
		var run []*row
		for _, id := range ids {
			r := byID[id]
			if r == nil || r.postponed {
				break
			}
			if r.unreadable != "" {
				if len(run) == 0 {
					r.result = parked
					r.detail = r.unreadable
				}
				break
			}
			run = append(run, r)
		}
		if len(run) > 0 {
			runs = append(runs, run)
		}
	}
	return rows, runs, err
}

// flag marks rows as possible duplicates, before they are sent without the protection of their idempotency keys. It
// returns the rows that are still unpublished and claimed by this relay.
func (d *Database) flag(ctx context.Context, rows []*row) (flagged []*row, err error) {
	ids, tries := make([]string, len(rows)), make([]int, len(rows))
	for i, r := range rows {
		ids[i], tries[i] = r.ID, r.Tries
	}
	changed, err := query[struct{ Index int }](ctx, d, `
UPDATE sealane_outbox o SET possible_duplicate = true
FROM unnest($1::uuid[], $2::int[]) WITH ORDINALITY r(id, tries, n)
WHERE o.id = r.id AND o.tries = r.tries AND published_at IS NULL RETURNING n - 1`, ids, tries)
	for _, c := range changed {
		rows[c.Index].PossibleDuplicate = true
		flagged = append(flagged, rows[c.Index])
	}
	return flagged, err
}

// settle stores the results of claimed rows. A row that was not sent gets its try back. If another relay has claimed a
// row meanwhile, which shows in its column tries, only the result "published" is still stored. That is
// void if the row was put back meanwhile, because it comes from the cluster that was lost.
//
// A row that has ended gets a published_at and no published_id, so that relays of every release pass over it. A row
// that cannot have been accepted keeps no first_tried_at, so that a long wait does not make it a possible duplicate.
func (d *Database) settle(ctx context.Context, f form, rows []row) error {
	n := len(rows)
	ids, results, details := make([]string, n), make([]string, n), make([]string, n)
	tries, backoffs := make([]int, n), make([]time.Duration, n)
	untried, ended, eventIDs := make([]bool, n), make([]bool, n), make([]string, n)
	lostIDs := make([]*string, n)
	for i, r := range rows {
		untried[i] = r.fresh && (r.result == unsent || r.notAccepted)
		ended[i] = r.result.ends()
		eventIDs[i] = r.eventID
		lostIDs[i] = r.LostID
		ids[i] = r.ID
		results[i] = string(r.result)
		details[i] = strings.Map(storable, r.detail)
		if r.result.ends() && r.result != published {
			details[i] = results[i] + ": " + details[i]
		}
		tries[i] = r.Tries
		backoffs[i] = min(minBackoff<<min(max(r.Tries-1, 0), 16), maxBackoff)
	}
	_, err := d.exec(ctx, `
UPDATE sealane_outbox o SET `+since(f.Current, `
  published_event_id = nullif(r.event_id, ''),
  lost_id        = coalesce(r.lost_id, o.lost_id),
  due_at         = CASE WHEN ended AND result <> 'published' THEN now() END,`, ``)+`
  published_at   = CASE WHEN ended THEN now() END,
  published_id   = CASE result WHEN 'published' THEN detail END,
  parked_at      = CASE WHEN result IN ('parked', 'late') THEN now() END,
  last_error     = CASE result WHEN 'published' THEN NULL WHEN 'unsent' THEN last_error ELSE detail END,
  next_try_at    = CASE WHEN result = 'unsent' AND o.tries = 1 THEN '-infinity'
                        WHEN result IN ('failed', 'absent') THEN now() + backoff ELSE now() END,
  tries          = CASE result WHEN 'unsent' THEN o.tries - 1 ELSE o.tries END,
  first_tried_at = CASE WHEN untried THEN NULL ELSE first_tried_at END
FROM unnest($1::uuid[], $2::text[], $3::text[], $4::int[], $5::interval[], $6::bool[], $7::bool[], $8::text[],
  $9::text[]) r(id, result, detail, tries, backoff, untried, ended, event_id, lost_id)
WHERE o.id = r.id AND published_at IS NULL AND CASE result
  WHEN 'published' THEN `+since(f.Current, `(o.lost_id IS NULL) = (r.lost_id IS NULL)`, `true`)+`
  ELSE o.tries = r.tries END`, ids, results, details, tries, backoffs, untried, ended, eventIDs, lostIDs)
	return err
}

// storable replaces any character that is not printable ASCII. Every database encoding can store the result, so no
// error text can fail the update of a whole batch.
func storable(r rune) rune {
	if r < ' ' || r > '~' {
		return '?'
	}
	return r
}
