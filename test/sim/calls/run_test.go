package calls

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// run is one seed's cluster, callers and records.
type run struct {
	plan
	t        *testnode.T
	ctx      context.Context // ends at the first failure
	cancel   context.CancelFunc
	random   *rand.Rand // only for the test's own goroutine
	cluster  *cluster
	receiver *testreceiver.Receiver
	journal  *journal
	reached  *goalSet // shared with the other seeds

	background sync.WaitGroup
	counter    atomic.Int64
	checking   atomic.Bool // a round is being checked, so workers ack everything
	removing   atomic.Bool // the first of nodeIDs may stop
}

func newRun(t *testnode.T, seed uint64, reached *goalSet) *run {
	random := rand.New(rand.NewPCG(seed, 0))
	r := &run{
		plan:     newPlan(seed, random),
		t:        t,
		random:   random,
		receiver: newReceiver(t),
		journal:  newJournal(),
		reached:  reached,
	}
	r.ctx, r.cancel = context.WithCancel(t.Context())
	r.startCluster()
	t.Cleanup(r.cluster.StopAll) // before their directories are removed
	t.Cleanup(r.background.Wait)
	r.watchNodes()
	r.await("the cluster is healthy", r.healthy)
	return r
}

// fail reports the run's first failure, and ends all calls. It may be called from any goroutine.
func (r *run) fail(format string, args ...any) {
	if r.ctx.Err() == nil {
		r.cancel()
		r.t.Errorf(format, args...)
	}
}

// must ends the test on an error, or if another goroutine has failed.
func (r *run) must(err error) {
	r.t.Helper()
	if r.ctx.Err() != nil {
		r.t.FailNow()
	}
	r.t.Must(err)
}

// await ends the test unless a check passes within patience.
func (r *run) await(what string, check func() error) {
	r.t.Helper()
	deadline := time.Now().Add(r.patience)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) || r.ctx.Err() != nil {
			r.must(fmt.Errorf("waited %s until %s: %w", r.patience, what, err))
		}
		r.t.Pause(500 * time.Millisecond)
	}
}

// unique returns a text that serves as any ID or key, and differs at each call.
func (r *run) unique() string { return fmt.Sprintf("unique-%09d", r.counter.Add(1)) }

// fork returns a source of random numbers for another goroutine.
func (r *run) fork() *rand.Rand { return rand.New(rand.NewPCG(r.random.Uint64(), 0)) }

// spawn starts a goroutine that is awaited through group, and also by a test that fails first.
func (r *run) spawn(group *sync.WaitGroup, work func()) {
	group.Add(1)
	r.background.Go(func() {
		defer group.Done()
		work()
	})
}

// repeat runs each step in a loop of its own, until the returned function is called.
func (r *run) repeat(steps []func()) (stop func()) {
	ctx, cancel := context.WithCancel(r.ctx)
	var loops sync.WaitGroup
	for _, step := range steps {
		r.spawn(&loops, func() {
			for ctx.Err() == nil {
				step()
			}
		})
	}
	return func() {
		cancel()
		loops.Wait()
	}
}

// playRounds makes the random calls. The workers poll throughout, so nodes never forget what they cache for them.
func (r *run) playRounds() {
	stopWorkers := r.repeat(r.workers())
	var made, succeeded atomic.Int64
	for _, goals := range r.rounds {
		began := time.Now()
		r.checking.Store(false)
		stopOwners := r.repeat(r.owners())
		r.t.Pause(time.Second)
		var calls sync.WaitGroup
		for _, g := range goals {
			d := r.newDraw(r.random, g, namespaces[r.random.IntN(len(namespaces))])
			r.spawn(&calls, func() {
				made.Add(1)
				if r.try(d) == nil {
					succeeded.Add(1)
				}
			})
			// Calls begin in bursts, because those of one instant race with each other.
			const burst = 4
			if r.random.IntN(burst) == 0 {
				r.t.Pause(burst * roundLasts / time.Duration(len(goals)))
			}
			r.must(nil)
		}
		r.t.Pause(time.Second)
		r.undoMaintenance() // operations may wait for a drained node
		calls.Wait()
		for _, namespace := range namespaces {
			r.await(namespace+" exists, and its operations have ended", func() error { return r.atRest(namespace) })
		}
		stopOwners()
		r.checking.Store(true)
		r.checkRound(began)
	}
	stopWorkers()
	r.t.Logf("%d of %d random calls succeeded; the receiver got %d webhooks", succeeded.Load(), made.Load(),
		r.receiver.Count())
	if succeeded.Load() < made.Load()/4 {
		r.t.Error("too few random calls are valid; the trace has their errors")
	}
}
