package host

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host/probe"
	"github.com/sealane/sealane/shard/host/trim"
	"github.com/sealane/sealane/shard/record"
)

// ErrNotLeading is returned by queries of the runtime while this process does not lead the shard. Ask the leader.
var ErrNotLeading = errors.New("host: this process does not lead the shard")

// ErrClosed is returned after Close.
var ErrClosed = errors.New("host: closed")

// ErrStillSending is returned by Close if requests have not returned in time after their contexts were cancelled. Their
// goroutines keep running until the adapter returns.
var ErrStillSending = errors.New("host: requests are still running")

// Host runs one shard's deliveries while this process leads the shard. Create a Host with New, call Lead, Depose and
// Effects as the replica's state changes, and stop it with Close. All methods are safe for concurrent use, but Lead,
// Depose and Effects must be called in the order in which their events happened.
type Host struct {
	// The first group of fields is shared between goroutines.
	opt             Options
	bugs            bug.Handler // Options.Confined
	inbox           inbox
	halted          atomic.Bool   // the loop has failed, so the send gate is closed; see restart
	requests        atomic.Int64  // requests that have not returned, counted apart from the loop's memory
	term            atomic.Uint64 // the term in which requests may be sent; 0 when not leading
	firstTerm       atomic.Uint64 // the first term that this Host has led; 0 if none
	wantsWork       atomic.Bool   // the Host leads, so it takes all effects and accepts calls of Submit
	commitsEarly    atomic.Bool   // early is not empty
	queuedSubmits   atomic.Int64  // messages from Submit that wait for the loop
	queuedPublishes atomic.Int64  // entries from Publish that wait for the loop
	feeds           feedSet
	base            context.Context    // the parent of every request, dial and probe
	stop            context.CancelFunc // cancels base
	done            chan struct{}      // closed when the loop has ended
	sends           sync.WaitGroup     // counts the sender goroutines
	senders         chan sendJob       // passes requests to idle sender goroutines; closed by the loop
	idleSenders     atomic.Int32       // sender goroutines that wait for a request
	background      sync.WaitGroup     // counts the goroutines of dials, health checks and probes
	closeOnce       sync.Once
	closeErr        error      // the result of Close
	anchoring       sync.Mutex // held while the shard clock is read and the Stamper is moved to it

	// Only the loop goroutine uses the remaining fields.
	loopState
	log          proposer
	stoppedUntil time.Duration // mono time until which nothing is admitted; see StopAdmitting and Drain
	failed       error         // the error that has ended the term; see fail
	stopped      bool          // the Host does not start again after that error
	watchAt      time.Duration // mono time of the next check for overdue requests
	evictAt      time.Duration // mono time of the next eviction of idle lanes and targets
	turnAgain    bool          // work is left over, so the next turn follows without sleeping

	// The components, each of which owns its state.
	windows windowSet
	dialer  dialer
	settler settler
	timers  timers
	trimmer *trim.Trimmer    // new in each term
	probes  *probe.Scheduler // new in each term

	lanes    map[record.LaneID]*laneState
	byName   map[destinationName][]*laneState
	opened   map[versionName]*openedTarget
	openings uint64     // a counter that is raised to make lanes open their targets anew; see laneState.opening
	fair     *lane.Fair // the order in which the targets that can send are served
	shares   shares
	fairIDs  map[lane.ID]*target // every target in memory, by its ID in the fair schedule
	nextFair lane.ID             // the last such ID that was assigned
	wakes    wakeHeap
	poked    []*target    // targets that the next claim pass examines
	reload   []*laneState // lanes whose records must be read again

	arrivals   []arrival     // new messages and entries to be proposed in this turn
	admitAfter time.Duration // mono time until which admissions pause, after the log refused a vector of them
	admitPause time.Duration // the length of that pause; 0 once the log accepts admissions again

	flight       map[attemptKey]*claim // admitted attempts of this process, until the log has their outcomes
	sending      int                   // claims whose requests have not returned or been given up
	payloadBytes int64                 // the bytes that this Host has taken from Options.Payloads
	sharedLimit  *timeLimit            // the time limit of the requests that the loop is now starting
	events       []*laneEvent          // lane events to be proposed in this turn

	early   []*claim      // the claims for which isEarly holds, oldest first
	earlyAt time.Duration // mono time at which sendEarly has work to do, unless an event comes first
	recalls []recall

	// The work in progress. It is kept here and not in local variables, so that it survives a panic.
	pending   []message                     // taken from the inbox and not yet handled
	proposing func([]command.Result, error) // answers the arrivals that are being passed to the log

	restart   restart
	rendering *claim // the claim whose request is being made; the report of a panic names its message
	recovery  recovery
	drains    []chan struct{} // one for each call of Drain that is waiting
}

type destinationName struct{ namespace, name string }

// versionName is the key of an opened target. It names the destination by a lane ID, because a destination that is
// erased and created again counts its versions from 1 again, but gets new lanes.
type versionName struct {
	lane        record.LaneID
	version     uint64
	credentials uint64 // the newer version that supplies the credentials; 0 if the version uses its own
	opening     uint64 // changes when the target must be opened again with re-encrypted secrets
}

type laneTarget struct {
	lane   record.LaneID
	target record.TargetID
}

// job identifies a piece of work: either the delivery of a generation, or the export of that generation's dead letter.
type job struct {
	ref    record.Ref
	export bool
}

// attemptKey identifies one attempt of a job.
type attemptKey struct {
	job
	attempt uint32
}

// New starts the loop. The new Host does not lead until Lead is called.
func New(o Options) *Host {
	o = o.withDefaults()
	h := &Host{
		opt:     o,
		done:    make(chan struct{}),
		senders: make(chan sendJob),
		bugs:    o.Confined,
	}
	h.inbox.wake = make(chan struct{}, 1)
	confined := bug.WithHandler(context.Background(), h.bugs)
	h.base, h.stop = context.WithCancel(confined)
	h.stamper = o.Stamper
	h.log = proposer{loop: &h.loopState, log: o.Log, inbox: &h.inbox}
	h.dialer = dialer{
		loop:    &h.loopState,
		owner:   h,
		inbox:   &h.inbox,
		base:    h.base,
		running: &h.background,
		slots:   o.maxConnecting,
	}
	h.initState()
	go h.run()
	return h
}

// initState gives the loop an empty state, at its first start and after a failure.
func (h *Host) initState() {
	o := &h.opt
	h.flight = map[attemptKey]*claim{}
	h.early = nil
	h.earlyAt = never
	h.opened = map[versionName]*openedTarget{}
	h.timers = newTimers(timerDeps{loop: &h.loopState, store: o.Store, log: h.log, fail: h.fail})
	h.windows = windowSet{
		loop:      &h.loopState,
		store:     o.Store,
		deferred:  func(ref record.Ref) bool { return h.probes.IsDeferred(ref) }, // h.probes is new each term
		perTarget: o.windowPerTarget,
		maxSize:   o.maxWindowed,
		maxCached: o.MaxCachedBytes,
	}
	h.settler = settler{loop: &h.loopState, log: h.log, settled: h.settled}
	h.resetTermState()
}

// Lead tells the Host that this process leads the shard in term, and that the log is applied up to the start of that
// term. The Host then recovers the attempts that earlier leaders left open, finds the lanes with work, and begins to
// deliver. Lead returns at once.
func (h *Host) Lead(term uint64) {
	h.firstTerm.CompareAndSwap(0, term)
	h.wantsWork.Store(true)
	h.term.Store(term)
	h.inbox.put(message{call: func() { h.beginTerm(term) }})
}

// Depose tells the Host that the leadership is over. From this call on no request begins. Claims are released; requests
// in flight continue, and their outcomes are offered to the log until it gives a verdict. It returns at once.
func (h *Host) Depose() {
	h.term.Store(0)
	h.wantsWork.Store(false)
	h.inbox.put(message{call: h.endTerm})
}

// Effects passes the effects of one applied log entry to the Host. Call it on every replica, in log order, after the
// entry's state is committed. It never blocks, and the caller may reuse the slice afterwards.
func (h *Host) Effects(effects []command.Effect) {
	if !h.wantsWork.Load() {
		effects = h.ownAdmissions(effects)
	}
	if len(effects) == 0 {
		return
	}
	mono, _ := h.opt.Stamper.Clock().Read()
	h.inbox.putEffects(effects, mono, h.opt.maxQueued)
}

// ownAdmissions returns the only effects that matter while this process does not lead: the admissions that it proposed
// as leader. Each of those attempts still needs an outcome.
func (h *Host) ownAdmissions(effects []command.Effect) []command.Effect {
	var own []command.Effect
	for i := range effects {
		e := &effects[i]
		if e.Kind == command.EffectAdmitted && !e.Leased && h.proposedHere(e.Owner) {
			own = append(own, *e)
		}
	}
	return own
}

// isMine reports whether an owner epoch names this process, in any term.
func (h *Host) isMine(o record.Epoch) bool { return o.Boot == h.opt.Boot && o.Node == h.opt.Node }

// proposedHere reports whether this Host proposed the admission with the given owner. Only then does the Host know
// whether the request was sent. Comparing the process is not enough: a replica that is removed and returns to the same
// process gets a new Host, which reads the whole log again and does not know what the previous Host sent.
func (h *Host) proposedHere(o record.Epoch) bool {
	first := h.firstTerm.Load()
	return h.isMine(o) && first != 0 && o.Term >= first
}

// runOnLoop runs fn on the loop goroutine, and waits until fn has returned, the Host is closed or ctx ends.
func (h *Host) runOnLoop(ctx context.Context, fn func()) error {
	done := make(chan struct{})
	err := errInterrupted
	call := func() {
		defer close(done)
		fn()
		err = nil
	}
	if !h.inbox.put(message{call: call}) {
		return ErrClosed
	}
	select {
	case <-done:
		return err
	case <-h.done:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close stops the loop and cancels every request in flight. The outcomes of those requests are lost and will be
// recovered as UNKNOWN, so call Drain first. Close returns the error that made the Host fail, if any.
func (h *Host) Close() error {
	h.closeOnce.Do(func() {
		h.term.Store(0)
		h.wantsWork.Store(false)
		h.inbox.close()
		h.stop()
		<-h.done
		h.closeErr = h.failed
		ended := make(chan struct{})
		go func() {
			h.sends.Wait()
			h.background.Wait()
			close(ended)
		}()
		select {
		case <-ended:
		case <-time.After(closeWait):
			h.closeErr = errors.Join(h.closeErr, ErrStillSending)
		}
		for _, c := range h.opened {
			c.adapter.Close()
		}
	})
	return h.closeErr
}

// fail ends the term after the shard's state could not be read, because nothing can be decided without it. A caller
// must expect the lanes, targets and windows to be gone. If the error is a bug that can be confined, the Host halts at
// the end of the turn, and otherwise it stops for good. A nil error is ignored.
func (h *Host) fail(err error) {
	if err == nil || h.failed != nil {
		return
	}
	h.failed = err
	h.halted.Store(true)
	if h.bugs == nil || !bug.Confinable(err) {
		h.stopForGood(err)
	}
	h.endTerm()
}

// fails reports whether err is an error, and fails the Host if it is.
func (h *Host) fails(err error) bool {
	h.fail(err)
	return err != nil
}
