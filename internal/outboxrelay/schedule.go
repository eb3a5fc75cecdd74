package outboxrelay

import (
	"context"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
)

const (
	// Of several overlapping transactions only one sends a PostgreSQL notification, and the others may commit later. So
	// a notification is followed by extra polls: the first after firstFollowUp, and each further one after
	// followUpFactor times as long.
	firstFollowUp  = 5 * time.Millisecond
	followUpFactor = 3
	// scanRows bounds the sum of the limits of one scan's pages.
	scanRows = 4 * batchRows
	// sharedBatches bounds the young batches that queues share, so that rows gather while those are in flight.
	// apartBatches bounds the batches that single queues have in flight.
	sharedBatches = 4
	apartBatches  = 256
)

// scheduler finds the rows that may be sent, in rounds, and starts batches for them. A round reads a page of every
// queue in a few statements, so its cost follows the number of rows and not the number of customers.
//
// Only the goroutine of run touches the queues. A batch hands its changes to that goroutine through later.
type scheduler struct {
	*Relay
	queues        map[string]*queue
	shared, apart chan struct{} // semaphores
	wake          chan struct{}
	form          form
	rested        <-chan time.Time // ends a short rest of a queue; nil if there is none

	mu      sync.Mutex
	pending []func()
}

func (s *scheduler) run(ctx context.Context, committed chan struct{}) {
	poll := s.options.PollInterval
	followUp := poll
	timer := time.NewTimer(poll)
	defer timer.Stop()
	for ctx.Err() == nil {
		start := time.Now()
		busy, err := s.round(ctx)
		if s.databaseFailed(ctx, err) || !busy {
			// Rounds that find nothing take at most half the time.
			wait.Idle(ctx, nil, min(time.Since(start), time.Second))
		}
		select {
		case <-ctx.Done():
		case <-s.wake:
			continue
		case <-s.rested:
			s.rested = nil
			continue
		case <-committed:
			followUp = firstFollowUp
		case <-timer.C:
			followUp = min(followUpFactor*followUp, poll)
		}
		timer.Reset(followUp)
		if followUp < poll {
			s.changes.Add(1)
		}
	}
}

// wakeAfterRest makes sure of a round soon after a short rest that begins now.
func (s *scheduler) wakeAfterRest() {
	if s.rested == nil {
		s.rested = time.After(minBackoff)
	}
}

// later has the next round begin with f.
func (s *scheduler) later(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = append(s.pending, f)
}

// round scans each open queue once. busy reports whether it started a batch or left a pass unfinished.
func (s *scheduler) round(ctx context.Context) (busy bool, err error) {
	s.mu.Lock()
	pending := s.pending
	s.pending = nil
	s.mu.Unlock()
	for _, f := range pending {
		f()
	}
	now := time.Now()
	s.form = *s.lastForm.Load()
	for _, share := range s.form.shares() {
		served, err := s.serve(ctx, share, now)
		if err != nil {
			return false, err
		}
		busy = busy || served
	}
	maps.DeleteFunc(s.queues, func(_ string, q *queue) bool {
		return q.listed != now && q.idle() && (!q.troubled || now.Sub(q.listed) > troubleKept)
	})
	return busy, nil
}

// serve lists the queues of a share, and scans the open ones.
func (s *scheduler) serve(ctx context.Context, share share, now time.Time) (busy bool, err error) {
	listed, err := s.db.queues(ctx, share.source, share.prefix)
	var open []*queue
	for _, l := range listed {
		if share.prefix == "" && strings.HasPrefix(l.Name, "/") {
			continue // rows without a namespace have a share of their own, which a relay may lack
		}
		q := s.queues[l.Name]
		if q == nil {
			q = &queue{name: l.Name}
			s.queues[l.Name] = q
		}
		q.listed = now
		if q.open(now) {
			open = append(open, q)
		}
	}
	for _, q := range open {
		q.wanted = min(max(q.wanted, minPage, batchRows/len(open)), batchRows)
	}
	for len(open) > 0 && err == nil {
		n := 0
		for rows := 0; n < len(open) && rows < scanRows; n++ {
			rows += open[n].wanted
		}
		var found bool
		found, err = s.scan(ctx, share, open[:n])
		busy = busy || found
		open = open[n:]
	}
	return busy, err
}

// scan reads a page of each queue, and starts batches for the rows that are ready.
func (s *scheduler) scan(ctx context.Context, share share, queues []*queue) (busy bool, err error) {
	queues, err = s.askRoom(ctx, share, queues)
	if err != nil || len(queues) == 0 {
		return false, err
	}
	now := time.Now()
	var all, keyed pages
	var scanned []*queue
	for _, q := range queues {
		all.names = append(all.names, q.name)
		all.limits = append(all.limits, q.wanted)
		if q.pass.due(now, s.changes.Load()) {
			scanned = append(scanned, q)
			keyed.names = append(keyed.names, q.name)
			keyed.limits = append(keyed.limits, q.wanted)
			keyed.after = append(keyed.after, q.pass.after)
			keyed.shared = append(keyed.shared, share.sharedTarget(q.name))
		}
	}
	unkeyedRuns, err := s.db.scanUnkeyed(ctx, s.form, share.source, all)
	if err != nil {
		return false, err
	}
	keyedRuns, err := s.db.scanKeys(ctx, s.form, share, keyed)
	if err != nil {
		return false, err
	}
	p := packer{form: s.form, now: now, open: map[batchKind]*batch{}}
	hasKeys := map[*queue]bool{}
	for i, q := range scanned {
		hasKeys[q] = len(keyedRuns[i]) > 0
	}
	for i, q := range queues {
		most := q.room
		if hasKeys[q] {
			most = (most + rand.IntN(2)) / 2 // rows with and without a key share even a room of one
		}
		taken, _ := q.take(unkeyedRuns[i], most, now)
		q.wanted = pageGrowth * p.add(q, taken)
	}
	for i, q := range scanned {
		runs := keyedRuns[i]
		taken, visited := q.take(runs, q.room, now)
		q.wanted = max(q.wanted, pageGrowth*p.add(q, taken), pageGrowth*visited)
		last := visited == len(runs) && len(runs) < keyed.limits[i]
		q.pass.advance(runs[:visited], len(taken) > 0, last)
		if !last {
			busy = true
			wait.Signal(s.wake)
		}
	}
	for _, b := range p.batches {
		s.start(ctx, b)
	}
	return busy || len(p.batches) > 0, nil
}

// share is a part of the table that a relay serves: the queues of a source whose names begin with prefix.
type share struct {
	source source
	prefix string
	owner  string // the namespace of the rows that name none; empty if that is in doubt, or the table has no namespaces
}

// sharedTarget returns a queue's item of pages.shared.
func (s share) sharedTarget(name string) string {
	if s.owner != "" && s.source == visible {
		return name
	}
	if namespace, target, _ := strings.Cut(name, "/"); s.source == hidden && (namespace == "" || namespace == s.owner) {
		return target
	}
	return ""
}
