package outboxrelay

import (
	"context"
	"fmt"
	"time"
)

// chunkRows bounds the rows that one statement of a retry or a clean-up changes.
const chunkRows = 5000

// Lag is how far the relays are behind.
type Lag struct {
	// Pending counts unpublished rows that are not parked, including those behind a parked row.
	Pending int64 `json:"pending"`
	// Seconds is the age of the oldest pending row. It leaves out suspended namespaces, whose rows need no operator and
	// would hide every other delay for a week.
	Seconds float64 `json:"lag_seconds"`
	Parked  int64   `json:"parked"`
	// PossibleDuplicates counts the rows in the table that were retried after their idempotency window.
	PossibleDuplicates int64 `json:"possible_duplicates"`
}

// Failure is an unpublished row whose last try failed.
type Failure struct {
	ID          string `json:"id"`
	Namespace   string `json:"namespace,omitempty"`
	Target      string `json:"target"`
	OrderingKey string `json:"ordering_key"`
	Parked      bool   `json:"parked"`
	Tries       int    `json:"tries"`
	Error       string `json:"error"`
}

// Ended counts the rows in the table that will never be published.
type Ended struct {
	Expired int64 `json:"expired"`
	Dropped int64 `json:"dropped"`
	// Refused counts the rows that could not cancel or reschedule another.
	Refused int64 `json:"refused"`
}

// Status is the state of an outbox.
type Status struct {
	Lag
	// Ended is nil for a table that lacks the index by which those rows are counted.
	*Ended
	// Namespace is the namespace that is recorded for rows which name none.
	Namespace string `json:"namespace,omitempty"`
	// Cluster is the ID of the cluster that owns the table.
	Cluster string `json:"cluster,omitempty"`
	// Stranded says why rows wait although nothing has failed.
	Stranded string    `json:"stranded,omitempty"`
	Failures []Failure `json:"failures"`
	// MayHideRows means that PolicyWarning applies, so the numbers may be too low.
	MayHideRows bool `json:"-"`
}

// reading is one measurement of the lag.
type reading struct {
	Lag
	// Versions is the sum of the IDs of the transactions that last wrote the pending rows. It changes whenever a
	// pending row does.
	Versions int64
}

// sameRows reports whether no unpublished row has come, gone or changed between two readings.
func (r reading) sameRows(other reading) bool {
	return r.Pending == other.Pending && r.Parked == other.Parked && r.Versions == other.Versions
}

// suspendedPrefix begins the last_error of a row whose namespace is suspended.
const suspendedPrefix = "suspended: "

func (d *Database) lag(ctx context.Context, f form) (reading, error) {
	columns := f.namespaceColumn() + ` AS namespace, created_at, last_error, xmin`
	rows, err := query[reading](ctx, d, `
SELECT coalesce(sum(rows), 0)::bigint,
  greatest(extract(epoch FROM now() - min(oldest) FILTER (WHERE suspended IS NOT TRUE)), 0)::float8,
  (SELECT count(*) FROM sealane_outbox WHERE parked_at IS NOT NULL),
  (SELECT count(*) FROM sealane_outbox WHERE possible_duplicate),
  coalesce(sum(versions), 0)::bigint
FROM (
  SELECT count(*) AS rows, min(created_at) AS oldest, bool_or(starts_with(last_error, $1)) AS suspended,
    sum(xmin::text::bigint) AS versions
  FROM (
    SELECT `+columns+` FROM sealane_outbox WHERE `+keyed+` AND parked_at IS NULL
    UNION ALL SELECT `+columns+` FROM sealane_outbox WHERE `+unkeyed+`) pending
  GROUP BY namespace) namespaces`, suspendedPrefix)
	if err != nil {
		return reading{}, err
	}
	return rows[0], nil
}

// Status reads the lag and up to limit failures.
func (d *Database) Status(ctx context.Context, limit int) (Status, error) {
	conditional, err := d.checkPolicies(ctx, "SELECT")
	if err != nil {
		return Status{}, err
	}
	f, err := d.readForm(ctx)
	if err == nil {
		f.contested, err = d.enlist(ctx, f)
	}
	if err != nil {
		return Status{}, err
	}
	lag, err := d.lag(ctx, f)
	if err != nil {
		return Status{}, err
	}
	s := Status{Lag: lag.Lag, Namespace: f.Recorded, MayHideRows: conditional}
	if s.Stranded, err = d.stranded(ctx, f); err != nil {
		return Status{}, err
	}
	if f.Current {
		o, err := d.readOwner(ctx)
		if err != nil {
			return Status{}, err
		}
		if o.holds() {
			s.Cluster = o.Cluster
		} else if s.Stranded == "" && s.Seconds > logInterval.Seconds() {
			s.Stranded = "no cluster owns the table; if a relay is running, its log says why it takes no rows"
		}
	}
	if f.Indexed {
		ended, err := query[Ended](ctx, d, `
SELECT count(*) FILTER (WHERE last_error LIKE 'expired:%'), count(*) FILTER (WHERE last_error LIKE 'dropped:%'),
  count(*) FILTER (WHERE last_error LIKE 'refused:%')
FROM sealane_outbox WHERE published_at IS NOT NULL AND published_id IS NULL`)
		if err != nil {
			return Status{}, err
		}
		s.Ended = &ended[0]
	}
	s.Failures, err = d.failures(ctx, f, "ordering_key", limit)
	if undecodable(err) {
		s.Failures, err = d.failures(ctx, f, escapedKey, limit)
	}
	return s, err
}

// failures lists up to limit unpublished rows whose last try failed. Parked rows come first and refused changes last,
// and between them the targets take turns. key is the SQL expression for a row's ordering key.
func (d *Database) failures(ctx context.Context, f form, key string, limit int) ([]Failure, error) {
	return query[Failure](ctx, d, `
SELECT id, coalesce(`+f.namespaceColumn()+`, ''),
  coalesce('stream/' || stream, 'destination/' || destination, 'change'),
  `+key+`, parked_at IS NOT NULL, tries, last_error
FROM (
  SELECT * FROM sealane_outbox WHERE `+keyed+` AND parked_at IS NULL
  UNION ALL SELECT * FROM sealane_outbox WHERE `+unkeyed+`
  UNION ALL SELECT * FROM sealane_outbox WHERE parked_at IS NOT NULL
  UNION ALL SELECT * FROM sealane_outbox
  WHERE `+fmt.Sprint(f.Indexed)+` AND published_at IS NOT NULL AND published_id IS NULL AND last_error LIKE 'refused:%'
) unpublished
WHERE last_error IS NOT NULL
ORDER BY CASE WHEN parked_at IS NOT NULL THEN 0 WHEN published_at IS NULL
  THEN row_number() OVER (PARTITION BY `+f.namespaceColumn()+`, stream, destination, parked_at ORDER BY seq) END, seq
LIMIT $1`, limit)
}

// Retry releases the parked rows with the given IDs, or all parked rows if ids is empty, and returns their number. A
// row keeps the time of its first try. progress is called with the running total between chunks.
func (d *Database) Retry(ctx context.Context, ids []string, progress func(int)) (total int, err error) {
	if _, err := d.checkPolicies(ctx, "SELECT", "UPDATE"); err != nil {
		return 0, err
	}
	// Each chunk starts behind the last released row. Otherwise rows that a relay parks again in the meantime would be
	// released again, and the loop might never end.
	for after := int64(0); ; progress(total) {
		released, err := query[struct{ Seq int64 }](ctx, d, `
UPDATE sealane_outbox SET parked_at = NULL, published_at = NULL WHERE id = ANY (ARRAY(
  SELECT id FROM sealane_outbox
  WHERE parked_at IS NOT NULL AND seq > $1 AND ($2 OR id = ANY ($3)) ORDER BY seq LIMIT $4))
RETURNING seq`, after, len(ids) == 0, ids, chunkRows)
		if err != nil {
			return total, err
		}
		total += len(released)
		if _, err := d.exec(ctx, "NOTIFY sealane_outbox"); err != nil {
			return total, err
		}
		if len(released) < chunkRows {
			return total, nil
		}
		for _, r := range released {
			after = max(after, r.Seq)
		}
	}
}

// expireParked ends the parked rows whose expire_at has passed, so that they no longer block their ordering keys.
func (r *Relay) expireParked(ctx context.Context) error {
	for {
		n, err := r.db.exec(ctx, `
UPDATE sealane_outbox SET parked_at = NULL, published_at = now(), last_error = concat('expired: ', last_error)
WHERE id = ANY (ARRAY(
  SELECT id FROM sealane_outbox WHERE parked_at IS NOT NULL AND expire_at < now()
  ORDER BY seq LIMIT $1 FOR NO KEY UPDATE SKIP LOCKED))`, chunkRows)
		r.metrics.rows.WithLabelValues(string(expired)).Add(float64(n))
		if err != nil || n < chunkRows {
			return err
		}
	}
}

// cleanUp deletes the rows that were both published and due longer ago than the retention. Until then, a change can
// name them.
func (d *Database) cleanUp(ctx context.Context, f form, retention time.Duration) error {
	kept := `greatest(published_at, ` + since(f.Current, `coalesce(due_at, deliver_at)`, `deliver_at`) + `)`
	order := since(f.Indexed, kept, `published_at`)
	for {
		n, err := d.exec(ctx, `
DELETE FROM sealane_outbox WHERE id = ANY (ARRAY(
  SELECT id FROM sealane_outbox
  WHERE published_at IS NOT NULL AND parked_at IS NULL AND `+order+` < now() - $1::interval AND `+kept+` < now() - $1
  ORDER BY `+order+` LIMIT $2 FOR UPDATE SKIP LOCKED))`, retention, chunkRows)
		if err != nil || n < chunkRows {
			return err
		}
	}
}
