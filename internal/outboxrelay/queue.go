package outboxrelay

import (
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
)

const (
	// queueBatches bounds the batches of first tries that a queue has in flight, and those of retries.
	queueBatches = 4
	// minPage is the least number of rows that a scan reads of a queue. The next scan reads pageGrowth times as many as
	// the last one found of use.
	minPage    = 4
	pageGrowth = 4
	// slowCall is the duration from which a call counts as slow for every queue that has a row in it.
	slowCall = time.Second
	// troubleKept is how long an empty queue is remembered as troubled.
	troubleKept = time.Minute
	// After a pass that found every ordering key parked, the keys are not scanned again until the table changes or a
	// pause has passed. The pause is parkedPauseFactor times the duration of that pass, at most maxParkedPause.
	parkedPauseFactor = 1000
	maxParkedPause    = 5 * time.Minute
)

// queue is what the scheduler remembers of the rows of one stream or destination in one namespace.
type queue struct {
	name   string    // such as acme/stream/orders; see source
	listed time.Time // when it last had rows
	wanted int       // how many rows the next scan should read

	// A queue is not scanned while it has a young batch: one that started less than slowBatch ago. Batches of retries
	// are counted separately, so that a failing ordering key does not delay the other keys.
	young, firstTries, retries int
	busySince                  time.Time // since when it has had a batch in flight

	// troubled means that its last batch was slow or failed.
	troubled bool
	// While the namespace or target is absent, the queue rests for hold between tries, and each try takes a single row.
	rest       time.Duration
	restsUntil time.Time

	pass keyPass
}

// keyPass visits every ordering key of a queue once, page by page. Every pass begins at the first key, so no row is
// missed because it committed late.
type keyPass struct {
	after     string // the last key that was visited; empty between passes
	start     time.Time
	changes   uint64 // Relay.changes at the start
	took      bool   // whether any row was taken
	allParked bool
	// The next pass waits for restUntil. It also waits for parkedUntil, unless Relay.changes has risen.
	restUntil, parkedUntil time.Time
}

func (q *queue) inFlight(tried bool) *int {
	if tried {
		return &q.retries
	}
	return &q.firstTries
}

func (q *queue) idle() bool { return q.firstTries+q.retries == 0 }

func (q *queue) toStream() bool {
	parts := strings.Split(q.name, "/")
	return parts[len(parts)-2] == "stream"
}

// open reports whether the queue is to be scanned.
func (q *queue) open(now time.Time) bool {
	return q.young == 0 && min(q.firstTries, q.retries) < queueBatches && now.After(q.restsUntil)
}

// apart reports whether the queue needs calls of its own, so that other queues do not wait for it.
func (q *queue) apart(now time.Time) bool {
	return q.troubled || !q.idle() && now.Sub(q.busySince) > slowCall
}

// take returns the leading ready rows of runs, up to batchBytes or else one row, and the number of runs that it has
// dealt with. No run that it returns mixes first tries and retries.
func (q *queue) take(runs []run) (taken []run, visited int) {
	room := int64(batchBytes)
	if q.rest > 0 {
		room = 0
	}
	for i, r := range runs {
		if !r[0].Ready || *q.inFlight(r[0].Tried) >= queueBatches {
			continue
		}
		if len(taken) > 0 && r[0].Bytes > room {
			return taken, i
		}
		room -= r[0].Bytes
		n := 1
		for n < len(r) && r[n].Ready && r[n].Tried == r[0].Tried && r[n].Bytes <= room {
			room -= r[n].Bytes
			n++
		}
		taken = append(taken, r[:n])
	}
	return taken, len(runs)
}

// record notes how a batch went for the queue's rows.
func (q *queue) record(results []result, slow bool) {
	q.troubled = slow || slices.Contains(results, failed)
	switch {
	case slices.ContainsFunc(results, func(r result) bool { return r != absent && r != unsent }):
		q.rest = 0
		q.restsUntil = time.Time{}
	case slices.Contains(results, absent) && time.Now().After(q.restsUntil):
		q.rest = backoff.Next(q.rest, minBackoff, maxBackoff)
		q.restsUntil = time.Now().Add(q.rest)
	}
}

// due reports whether the queue's ordering keys are to be scanned, and begins a pass if none is under way.
func (s *keyPass) due(now time.Time, changes uint64) bool {
	if s.after != "" {
		return true
	}
	if now.Before(s.restUntil) || changes == s.changes && now.Before(s.parkedUntil) {
		return false
	}
	*s = keyPass{start: now, changes: changes, allParked: true}
	return true
}

// advance moves the pass past the visited runs. last means that no key follows them.
func (s *keyPass) advance(visited []run, took, last bool) {
	s.took = s.took || took
	s.allParked = s.allParked && !slices.ContainsFunc(visited, func(r run) bool { return !r[0].Parked })
	if !last {
		s.after = visited[len(visited)-1][0].Key
		return
	}
	// Every commit starts a round, and a pass over several pages of blocked keys is costly.
	if now := time.Now(); s.after != "" && !s.took {
		s.restUntil = now.Add(min(now.Sub(s.start), time.Second))
		if s.allParked {
			s.parkedUntil = now.Add(min(parkedPauseFactor*now.Sub(s.start), maxParkedPause))
		}
	}
	s.after = ""
}
