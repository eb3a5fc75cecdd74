package outboxrelay

import (
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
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
	// unlimited is the room of a queue about which Sealane has said nothing.
	unlimited = 1 << 30
	// After stuckBatch first tries have failed together, a queue sends a few rows each second until one gets through.
	stuckBatch = 10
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
	// everRefused means that Sealane has refused one of its rows, so the state of its lanes is worth asking for.
	everRefused bool
	// room is how many rows the present scan may take. While there is none, the queue rests between its scans.
	room       int
	rest       time.Duration
	restsUntil time.Time
	// Some causes of failures show only in a try, such as a shard without a leader. While no row gets through, each
	// scan takes very few first tries if stuck is set, and one retry after retryRest.
	stuck     bool
	retryRest time.Duration
	retryAt   time.Time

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

// named reports whether the queue's rows have a namespace.
func (q *queue) named() bool { return strings.Count(q.name, "/") == 2 && q.name[0] != '/' }

// target returns where the queue's rows go. recorded is the namespace of those that have none, unless it is empty.
func (q *queue) target(recorded string) *sealanev1.OutboxTarget {
	t := &sealanev1.OutboxTarget{}
	rest, name, _ := strings.CutLast(q.name, "/")
	if strings.HasSuffix(rest, "stream") {
		t.Stream = name
	} else {
		t.Destination = name
	}
	if namespace, _, _ := strings.Cut(rest, "/"); q.named() {
		t.Namespace = &namespace
	} else if recorded != "" {
		t.Namespace = &recorded
	}
	return t
}

// grant sets the room for the next scan, and the rest after it. It reports whether that rest is a short one.
func (q *queue) grant(room int, refused bool, now time.Time) (short bool) {
	q.room = room
	switch {
	case refused:
		q.rest = backoff.Next(q.rest, minBackoff, maxBackoff)
	case q.stuck:
		q.room = min(room, 2)
		q.rest = time.Second
	case room < q.wanted:
		q.rest = minBackoff // room gathers meanwhile, so that a batch has more than a row or two
	default:
		q.rest = 0
	}
	q.restsUntil = now.Add(q.rest)
	return q.rest == minBackoff
}

// open reports whether the queue is to be scanned.
func (q *queue) open(now time.Time) bool {
	return q.young == 0 && min(q.firstTries, q.retries) < queueBatches && now.After(q.restsUntil)
}

// apart reports whether the queue needs calls of its own, so that other queues do not wait for it.
func (q *queue) apart(now time.Time) bool {
	return q.troubled || !q.idle() && now.Sub(q.busySince) > slowCall
}

// take returns the leading ready rows of runs, up to most rows, and up to batchBytes or else one row. It also returns
// the number of runs that it has dealt with. No run that it returns mixes first tries and retries.
func (q *queue) take(runs []run, most int, now time.Time) (taken []run, visited int) {
	bytes := int64(batchBytes)
	for i, r := range runs {
		paced := r[0].Tried && q.retryRest > 0
		if !r[0].Ready || *q.inFlight(r[0].Tried) >= queueBatches || paced && now.Before(q.retryAt) {
			continue
		}
		if most == 0 || len(taken) > 0 && r[0].Bytes > bytes {
			return taken, i
		}
		bytes -= r[0].Bytes
		n := 1
		for n < min(len(r), most) && r[n].Ready && r[n].Tried == r[0].Tried && r[n].Bytes <= bytes && !paced {
			bytes -= r[n].Bytes
			n++
		}
		if paced {
			q.retryAt = now.Add(q.retryRest)
		}
		most -= n
		q.room -= n
		taken = append(taken, r[:n])
	}
	return taken, len(runs)
}

// record notes how a batch went for the queue's rows.
func (q *queue) record(results []result, tried, slow bool) {
	failures := 0
	for _, r := range results {
		if r == failed || r == absent {
			failures++
		}
	}
	q.troubled = slow || slices.Contains(results, failed)
	q.everRefused = q.everRefused || failures > 0
	switch {
	case slices.ContainsFunc(results, func(r result) bool { return r.ends() || r == parked }):
		if q.stuck {
			q.restsUntil = time.Time{}
		}
		q.stuck = false
		q.retryRest = 0
	case tried && failures > 0:
		q.retryRest = backoff.Next(q.retryRest, minBackoff, maxBackoff)
	case failures >= stuckBatch:
		q.stuck = true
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
	if !last && len(visited) == 0 {
		return
	}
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
