package outboxrelay

import (
	"context"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
)

const (
	batchRows  = 500
	batchBytes = 4 << 20
	// slowBatch is how long a batch is young. After that, the scheduler goes on with other rows of the batch's queues.
	slowBatch = 250 * time.Millisecond
	// failurePause is the pause per failed row after a batch of retries has published nothing. It keeps the relay from
	// rewriting a large backlog at full speed throughout an outage.
	failurePause = 4 * time.Millisecond
)

// batchKind is what the rows of a batch have in common.
type batchKind struct {
	apart    *queue // nil if queues share the batch
	tried    bool
	toStream bool
	changes  bool
}

// batch is a set of runs to claim together.
type batch struct {
	batchKind
	form   form
	runs   [][]string        // the IDs of the rows
	queues map[string]*queue // by the ID of each row
	bytes  int64
}

// packer packs the runs of one scan into batches.
type packer struct {
	form    form
	now     time.Time
	open    map[batchKind]*batch
	batches []*batch
}

// add packs the runs of a queue, and returns the number of their rows.
func (p *packer) add(q *queue, runs []run) (rows int) {
	kind := batchKind{toStream: q.target("").Stream != "", changes: q.name == ""}
	if q.apart(p.now) {
		kind.apart = q
	}
	for _, r := range runs {
		kind.tried = r[0].Tried
		var ids []string
		var bytes int64
		for _, c := range r {
			ids = append(ids, c.ID)
			bytes += c.Bytes
		}
		b := p.open[kind]
		if b == nil || len(b.queues)+len(r) > batchRows || b.bytes+bytes > batchBytes {
			b = &batch{batchKind: kind, form: p.form, queues: map[string]*queue{}}
			p.open[kind] = b
			p.batches = append(p.batches, b)
		}
		b.runs = append(b.runs, ids)
		b.bytes += bytes
		for _, id := range ids {
			b.queues[id] = q
		}
		rows += len(r)
	}
	return rows
}

// start relays a batch in the background. For a shared batch it first waits until few enough are young.
func (s *scheduler) start(ctx context.Context, b *batch) {
	results := map[*queue][]result{}
	for _, q := range b.queues {
		results[q] = nil
	}
	for q := range results {
		if q.idle() {
			q.busySince = time.Now()
		}
		q.young++
		*q.inFlight(b.tried)++
	}
	if b.apart == nil {
		s.shared <- struct{}{}
	}
	age := sync.OnceFunc(func() {
		if b.apart == nil {
			<-s.shared
		}
		s.later(func() {
			for q := range results {
				q.young--
			}
		})
	})
	aging := time.AfterFunc(slowBatch, func() {
		age()
		wait.Signal(s.wake)
	})
	s.running.Go(func() {
		rows, slow := s.relayInTurn(ctx, b)
		counts := s.count(ctx, b, rows)
		s.later(func() {
			for _, r := range rows {
				q := b.queues[r.ID]
				results[q] = append(results[q], r.result)
			}
			for q, own := range results {
				if len(own) > 0 {
					q.record(own, b.tried, slow)
				}
			}
		})
		aging.Stop()
		age()
		if b.tried && counts[published] == 0 {
			wait.Idle(ctx, nil, time.Duration(counts[failed])*failurePause)
		}
		s.later(func() {
			for q := range results {
				*q.inFlight(b.tried)--
			}
		})
		// Without a result, the same rows would be found again at once, and could not be claimed again.
		if counts[unsent] < len(rows) {
			wait.Signal(s.wake)
		}
	})
}

// relayInTurn relays a batch once there is room for it.
func (s *scheduler) relayInTurn(ctx context.Context, b *batch) (rows []row, slow bool) {
	if b.apart != nil {
		s.apart <- struct{}{}
		defer func() { <-s.apart }()
	}
	if s.memory.Acquire(ctx, b.bytes) != nil {
		return nil, false
	}
	defer s.memory.Release(b.bytes)
	rows, slow = s.relay(ctx, b)
	for i, r := range rows {
		rows[i] = row{ID: r.ID, result: r.result, detail: r.detail} // the content's memory is released here
	}
	return rows, slow
}

// relay claims, sends and settles one batch. It returns the settled rows, and whether a call was slow.
func (r *Relay) relay(ctx context.Context, b *batch) (rows []row, slow bool) {
	// A stopping relay still settles its claimed rows, so that the next relay need not wait for the claims to expire.
	finishing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })()

	rows, runs, err := r.db.claim(finishing, b, r.options.ClaimTimeout)
	if r.batchFailed(ctx, err) || len(rows) == 0 {
		return nil, false
	}
	slow = r.publishRuns(ctx, b.form, runs, time.Now().Add(r.options.ClaimTimeout/4))
	if r.batchFailed(ctx, r.db.settle(finishing, b.form, rows)) {
		return nil, slow
	}
	r.metrics.downUntil.Store(nil)
	return rows, slow
}

// warnings has the log's message for each result that an operator may want to know of.
var warnings = map[result]string{
	parked:  "outbox row parked; see `sealane outbox status`",
	failed:  "outbox row not published; retrying",
	absent:  "outbox rows wait until Sealane can take them",
	expired: "outbox row expired",
	dropped: "outbox row dropped, because its namespace was deleted",
	late:    "outbox row parked, because its namespace had been deleted",
	refused: "outbox row could not cancel or reschedule another",
}

// count adds the results of a batch to the metrics and the log, and returns how many rows have each.
func (r *Relay) count(ctx context.Context, b *batch, rows []row) map[result]int {
	counts := map[result]int{}
	for _, row := range rows {
		counts[row.result]++
		if message, ok := warnings[row.result]; ok {
			r.warn(ctx, message, "id", row.ID, "target", b.queues[row.ID].name, "error", row.detail)
		}
	}
	for result, n := range counts {
		if result != unsent {
			r.metrics.rows.WithLabelValues(string(result)).Add(float64(n))
		}
	}
	return counts
}

// batchFailed logs the error of a batch's statement like databaseFailed, and reports the relay as down in its metrics.
// That lasts until a batch succeeds, or until the failed batch would have been retried, since another relay may have
// taken its rows.
func (r *Relay) batchFailed(ctx context.Context, err error) bool {
	const margin = 5 * time.Second
	if err != nil {
		r.metrics.downUntil.Store(new(time.Now().Add(r.options.ClaimTimeout + r.options.PollInterval + margin)))
	}
	return r.databaseFailed(ctx, err)
}
