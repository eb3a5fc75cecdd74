package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/storage"
)

// digestVersion identifies how a digest is computed. A digest mark carries it in the log.
const digestVersion = storage.DigestVersion

// Limits of the computation of digests, and of what a replica remembers about them.
const (
	digestsKept   = 16      // digest marks that are remembered, hashed or not
	digestsQueued = 4       // storage snapshots that wait to be hashed; each keeps old data from being compacted away
	jumpsKept     = 64      // how many installs of another replica's state are remembered; see jump
	digestStep    = 1 << 20 // bytes hashed between two checks of the context
)

// While no caller waits in DigestAt, hashing sleeps digestSleepFactor times as long as it worked, so that it takes a
// quarter of a core and of the disk's time. maxDigestSleep keeps a single sleep from delaying Close or a new caller.
const (
	digestSleepFactor = 3
	maxDigestSleep    = 100 * time.Millisecond
)

// digestUnwantedAfter is how long hashing goes on while no caller waits for its result.
const digestUnwantedAfter = time.Minute

var errUnwanted = errors.New("replication: nobody waits for the digest")

// DigestState is what a replica knows about the digest at one digest mark (see Group.Digest).
type DigestState uint8

// States of a digest.
const (
	// DigestUnknown means that the index is not a digest mark, or that this replica has forgotten the mark: it was
	// applied before the process started, or more than 16 marks ago.
	DigestUnknown DigestState = iota
	// DigestPending means that this replica has not applied the mark yet, or is still computing the digest.
	DigestPending
	// DigestDone means that the digest has been computed.
	DigestDone
	// DigestSkipped means that this replica computes no digest at the mark, which says nothing about its state. Either
	// a state from another replica took it past the mark, too many marks came at once, or nobody waited for it.
	DigestSkipped
)

func (s DigestState) String() string {
	return [...]string{"UNKNOWN", "PENDING", "DONE", "SKIPPED"}[s]
}

// Digest appends a digest mark to the log and returns its index. The mark changes nothing but the applied index. Each
// replica hashes its state as of that index, in the background. Concurrent callers share one mark. While no
// caller waits for a digest, its hashing ends after a minute, or as soon as there is a newer mark.
//
// Call Digest on the leader, and only when every replica runs a version that knows digest marks, because an older
// replica stops when it meets one. The errors are those of Do.
func (g *Group) Digest(ctx context.Context) (index uint64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrContext, err)
	}
	b, err := g.queue.mark()
	if err != nil {
		return 0, err
	}
	select {
	case <-b.done:
		return b.index, b.err
	case <-ctx.Done():
		return 0, maybeAccepted(ctx.Err())
	}
}

// DigestAt returns this replica's digest at the digest mark with the given index, and waits while the digest is
// pending. Replicas with the same state return the same sum with DigestDone. The errors are ErrStopped, ErrFailed or
// the context's error, with DigestPending, or an error from reading the state, with DigestSkipped.
func (g *Group) DigestAt(ctx context.Context, index uint64) (sum [32]byte, state DigestState, err error) {
	g.fsm.digests.urgent.Add(1)
	defer g.fsm.digests.urgent.Add(-1)
	return g.BackgroundDigestAt(ctx, index)
}

// BackgroundDigestAt is like DigestAt, except that hashing stays throttled while the caller waits.
func (g *Group) BackgroundDigestAt(ctx context.Context, index uint64) (sum [32]byte, state DigestState, err error) {
	if g.fsm.digests.jumpedOver(index) {
		return sum, DigestSkipped, nil
	}
	if err := g.WaitApplied(ctx, index); err != nil {
		return sum, DigestPending, err
	}
	// The wait may have ended because an installed state took this replica past the mark.
	if g.fsm.digests.jumpedOver(index) {
		return sum, DigestSkipped, nil
	}
	d := g.fsm.digests.find(index)
	if d == nil {
		return sum, DigestUnknown, nil
	}
	g.fsm.digests.addWaiters(d, 1)
	defer g.fsm.digests.addWaiters(d, -1)
	select {
	case <-d.done:
		return d.sum, d.state, d.err
	case <-ctx.Done():
		return sum, DigestPending, ctx.Err()
	case <-g.stop:
		return sum, DigestPending, ErrStopped
	}
}

// digest is the result, possibly still pending, for a digest mark that this replica has applied.
type digest struct {
	index    uint64
	waiters  int       // guarded by digests.mu, like wantedAt
	wantedAt time.Time // when the mark was applied, or a caller last waited

	done  chan struct{} // closed when the fields below are final
	sum   [32]byte
	state DigestState
	err   error
}

// digests remembers recent digest marks and replacements of the state, and hands a storage snapshot for each mark to
// the hashing goroutine.
type digests struct {
	mu     sync.Mutex
	marks  []*digest // the latest digest marks in log order, at most digestsKept
	jumps  []jump    // the index ranges that the latest installs of a state skipped, at most jumpsKept
	queued int       // storage snapshots that are queued or being hashed
	work   chan markedState
	urgent atomic.Int64  // callers that wait in DigestAt; hashing is not throttled while there are any
	hashed atomic.Uint64 // bytes of state hashed so far
}

// jump records that an install moved the state from one index to another. Marks in (from, to] were never applied here.
type jump struct{ from, to uint64 }

// markedState is a storage snapshot taken at a digest mark. The hashing goroutine closes it.
type markedState struct {
	digest *digest
	state  *storage.Snapshot
}

func (d *digests) open() { d.work = make(chan markedState, digestsQueued) }

// announce records a digest mark before its index is published, so that a caller who waits for the index finds it.
func (d *digests) announce(index uint64) *digest {
	d.mu.Lock()
	defer d.mu.Unlock()
	mark := &digest{index: index, wantedAt: time.Now(), done: make(chan struct{})}
	if len(d.marks) == digestsKept {
		d.marks = slices.Delete(d.marks, 0, 1)
	}
	d.marks = append(d.marks, mark)
	return mark
}

// take queues a snapshot of the state for hashing, or skips the digest if digestsQueued snapshots are open. It must be
// called after the batch that ends with the mark is committed, and before the next batch is.
func (d *digests) take(mark *digest, state *storage.State) {
	d.mu.Lock()
	full := d.queued == digestsQueued
	if !full {
		d.queued++
	}
	d.mu.Unlock()
	if full {
		mark.state = DigestSkipped
		close(mark.done)
		return
	}
	// The send cannot block: queued includes every snapshot in the channel, and was just found to be below its
	// capacity.
	d.work <- markedState{digest: mark, state: state.NewSnapshot()}
}

func (d *digests) jumped(from, to uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if to <= from {
		return
	}
	if len(d.jumps) == jumpsKept {
		d.jumps = slices.Delete(d.jumps, 0, 1)
	}
	d.jumps = append(d.jumps, jump{from: from, to: to})
}

func (d *digests) jumpedOver(index uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.jumps, func(j jump) bool { return j.from < index && index <= j.to })
}

func (d *digests) find(index uint64) *digest {
	d.mu.Lock()
	defer d.mu.Unlock()
	if at := slices.IndexFunc(d.marks, func(m *digest) bool { return m.index == index }); at >= 0 {
		return d.marks[at]
	}
	return nil
}

// runDigests hashes the snapshots of digest marks in order until the group stops. drop closes the snapshots that are
// still queued then.
func (g *Group) runDigests(ctx context.Context) {
	defer g.goroutines.Done()
	d := &g.fsm.digests
	for {
		select {
		case m := <-d.work:
			d.finish(ctx, m)
		case <-g.stop:
			return
		}
	}
}

// drop closes the queued snapshots without hashing them. Call it when the group has stopped applying entries.
func (d *digests) drop() {
	cancelled, cancel := context.WithCancel(context.Background())
	cancel()
	for {
		select {
		case m := <-d.work:
			d.finish(cancelled, m)
		default:
			return
		}
	}
}

func (d *digests) finish(ctx context.Context, m markedState) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	sum, err := hashState(ctx, m.state, &d.hashed, func(worked time.Duration) {
		d.throttle(worked)
		if d.unwanted(m.digest) || m.state.DelaysScrub() {
			cancel(errUnwanted)
		}
	})
	if cerr := m.state.Close(); err == nil && cerr != nil {
		err = fmt.Errorf("digest at index %d: %w", m.digest.index, cerr)
	}
	d.mu.Lock()
	d.queued--
	d.mu.Unlock()
	m.digest.sum = sum
	m.digest.state = DigestDone
	m.digest.err = err
	if err != nil {
		m.digest.sum = [32]byte{}
		m.digest.state = DigestSkipped
	}
	if errors.Is(context.Cause(ctx), errUnwanted) {
		m.digest.err = nil
	}
	close(m.digest.done)
}

func (d *digests) addWaiters(mark *digest, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	mark.waiters += n
	mark.wantedAt = time.Now()
}

// unwanted reports whether hashing for a mark can stop: no caller waits for it, and either there is a newer mark or
// digestUnwantedAfter has passed. This also ends the hashing for a mark that is replayed after a restart.
func (d *digests) unwanted(mark *digest) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	superseded := mark != d.marks[len(d.marks)-1]
	return mark.waiters == 0 && (superseded || time.Since(mark.wantedAt) > digestUnwantedAfter)
}

func (d *digests) throttle(worked time.Duration) {
	if d.urgent.Load() == 0 {
		time.Sleep(min(digestSleepFactor*worked, maxDigestSleep))
	}
}

// hashState computes the digest of a group's whole state, which holds no data specific to one replica. After every
// digestStep bytes it adds them to progress and calls throttle.
func hashState(ctx context.Context, state *storage.Snapshot, progress *atomic.Uint64,
	throttle func(worked time.Duration)) (sum [32]byte, err error) {
	if err := ctx.Err(); err != nil {
		return sum, err
	}
	d := storage.NewDigester()
	pending, began := 0, time.Now()
	err = state.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
		d.Add(k, v)
		pending += len(k) + len(v)
		if pending >= digestStep {
			progress.Add(uint64(pending))
			throttle(time.Since(began))
			pending = 0
			began = time.Now()
			return true, ctx.Err()
		}
		return true, nil
	})
	if err != nil {
		return sum, err
	}
	progress.Add(uint64(pending))
	return d.Sum(), nil
}
