package replication

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/sealane/sealane/storage"
)

// applied is the result of one log entry. The fsm returns it to Raft, and the proposer's answer goroutine receives it
// from the entry's future.
type applied struct {
	results []any
	err     error
}

// resultsOf unpacks the response of an apply future. An error means that the entry is in the log, but has no result on
// this replica.
func resultsOf(response any) ([]any, error) {
	a, ok := response.(*applied)
	if !ok {
		return nil, maybeAccepted(fmt.Errorf("raft answered %T", response))
	}
	if a.err != nil {
		return nil, maybeAccepted(a.err)
	}
	return a.results, nil
}

// fsm adapts a StateMachine to raft.FSM. Raft calls ApplyBatch, Snapshot and Restore on one goroutine.
type fsm struct {
	machine  StateMachine
	state    *storage.State
	store    *storage.Store
	snaps    *snapshots
	log      lazyLog
	maxBatch int             // the size in bytes at which a state batch is committed; 0: applyBatchBytes
	ctx      context.Context // ends when the group stops; bounds flushes
	watch    Observer
	index    *appliedIndex
	members  configurations // the committed membership, from applied entries and installed states
	digests  digests
	progress applyWatch
	installs atomic.Uint64
	term     atomic.Uint64 // term of the newest command entry that this process applied; 0 if none
	onTerm   func()        // wakes the supervisor; called after term has changed
	onFail   func(error)   // called once, with the error of the first entry that cannot be applied
	onCommit func()        // called when Raft hands over committed entries; may be nil
	onGrow   func()        // called when the log has grown enough for a snapshot

	onEntry func(index, term, leader uint64) // tells the log that an entry is committed; may be nil

	mu       sync.Mutex // guards the fields below; only a refill contends for it
	paused   *backlog   // the committed entries that wait while a refill pauses applying; otherwise nil
	applied  uint64     // index of the newest entry that is committed to the state
	stopped  error      // set for ever at the first entry that could not be applied
	entry    Entry      // a reused buffer for the decoded log entry that is being applied
	logBytes uint64     // bytes of log since the last snapshot, replayed entries included
	logCount uint64
	maxBytes uint64
	maxCount uint64
	grown    atomic.Bool // onGrow has asked for a snapshot that is not taken yet
}

// run describes the storage batch that applyLogs has open, and the entries that have been applied to it.
type run struct {
	batch    *storage.Batch
	index    uint64 // newest entry in batch
	term     uint64 // term of the newest command entry in batch; 0 if none
	entries  int
	commands int
	began    time.Time
	first    int     // the position of batch's first entry among the entries that Raft handed over
	mark     *digest // the digest mark that ends batch; nil if none
}

// ApplyBatch applies committed entries in order, in as few storage batches as their size allows.
func (m *fsm) ApplyBatch(logs []*raft.Log) []any {
	// Raft calls ApplyBatch when the commit index has grown, so this is the moment to tell the followers.
	if m.onCommit != nil {
		m.onCommit()
	}
	for _, l := range logs {
		m.noteCommitted(l, 0)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// A refill is replacing the state. The entries are applied from the log when it has finished.
	if m.paused != nil {
		return m.paused.add(logs)
	}
	return m.applyLogs(logs)
}

func (m *fsm) noteCommitted(l *raft.Log, leader uint64) {
	if m.onEntry != nil {
		m.onEntry(l.Index, l.Term, leader)
	}
}

// applyLogs applies entries and returns an *applied for each. The caller holds mu.
func (m *fsm) applyLogs(logs []*raft.Log) []any {
	m.progress.busy.Store(true)
	defer m.progress.busy.Store(false)
	out := make([]any, len(logs))
	answers := make([]applied, len(logs))
	for i := range logs {
		out[i] = &answers[i]
	}
	var r run
	defer func() {
		if r.batch != nil {
			r.batch.Close()
		}
	}()
	for i, l := range logs {
		m.progress.steps.Add(1)
		if m.stopped != nil {
			answers[i].err = m.stopped
			continue
		}
		if l.Type == raft.LogConfiguration {
			m.members.set(raft.DecodeConfiguration(l.Data), l.Index)
		}
		m.logBytes += uint64(dataBytes(l))
		m.logCount++
		if l.Index <= m.applied {
			// Raft replays entries that the state already holds after a restart. No proposer waits for them.
			answers[i].err = errAlreadyApplied
			continue
		}
		results, err := m.applyOne(&r, i, l)
		if err == nil {
			answers[i].results = results
			// A digest mark ends its batch, because the digest must see the state exactly at the mark.
			if r.mark != nil || r.batch.Bytes() >= cmp.Or(m.maxBatch, applyBatchBytes) {
				err = m.commit(&r)
			}
		}
		if err != nil {
			m.halt(&r, answers[:i+1], err)
		}
	}
	if m.stopped == nil {
		if err := m.commit(&r); err != nil {
			m.halt(&r, answers, err)
		}
	}
	m.checkGrowth()
	return out
}

// applyOne applies one entry to the batch of r, and opens a batch if there is none.
func (m *fsm) applyOne(r *run, position int, l *raft.Log) ([]any, error) {
	if l.Type == raft.LogCommand {
		// The reused slice of commands would otherwise keep the entry's data in memory.
		defer func() { clear(m.entry.Commands) }()
		whole, err := m.log.load(l)
		if err == nil {
			err = decodeCommitted(l.Index, whole.Data, &m.entry)
		}
		if err != nil {
			// The earlier entries of the batch are sound. Commit them, so that the state stops exactly below the
			// unreadable entry.
			if cerr := m.commit(r); cerr != nil {
				return nil, cerr
			}
			r.first = position
			return nil, fmt.Errorf("index %d term %d: %w", l.Index, l.Term, err)
		}
	}
	if r.batch == nil {
		r.batch = m.state.NewBatch()
		r.began = time.Now()
		r.first = position
	}
	results, err := applyEntry(r.batch, l, &m.entry, m.machine.Apply)
	if err != nil {
		return nil, fmt.Errorf("index %d term %d: %w", l.Index, l.Term, err)
	}
	if l.Type == raft.LogCommand {
		if len(results) != len(m.entry.Commands) {
			return nil, fmt.Errorf("index %d term %d: state machine gave %d results for %d commands", l.Index, l.Term,
				len(results), len(m.entry.Commands))
		}
		if m.entry.Digest != 0 {
			r.mark = m.digests.announce(l.Index)
		}
		// ApplyBatch has already told the log that the entry is committed. This call adds the boot ID of the leader
		// that made the entry, which is known only after decoding.
		m.noteCommitted(l, m.entry.BootID)
		r.term = l.Term
		r.commands += len(results)
	}
	r.index = l.Index
	r.entries++
	return results, nil
}

// commit commits the open batch to the state. It then notifies the state machine, and only afterwards the callers that
// wait for the applied index.
func (m *fsm) commit(r *run) error {
	if r.batch == nil {
		return nil
	}
	bytes := r.batch.Bytes()
	err := r.batch.Commit()
	r.batch.Close()
	r.batch = nil
	if err != nil {
		return fmt.Errorf("commit up to index %d: %w", r.index, err)
	}
	m.applied = r.index
	if r.mark != nil {
		m.digests.take(r.mark, m.state)
	}
	m.machine.Committed(r.index)
	m.watch.BatchApplied(r.entries, r.commands, bytes, time.Since(r.began))
	m.index.publish(r.index)
	if r.term != 0 && m.term.Swap(r.term) != r.term {
		m.onTerm()
	}
	*r = run{}
	return nil
}

// halt stops the group after an entry has failed. It discards the open batch, so the earlier entries of that batch get
// the error as well.
func (m *fsm) halt(r *run, answers []applied, cause error) {
	m.stopped = failureOf(m.applied, cause)
	if r.batch != nil {
		r.batch.Close()
		r.batch = nil
	}
	for i := r.first; i < len(answers); i++ {
		if answers[i].err == nil {
			answers[i] = applied{err: m.stopped}
		}
	}
	m.onFail(m.stopped)
}

// jumped is called when a state from another replica has replaced the local state and is visible. It updates everything
// that the fsm derived from the old state, and then notifies the state machine and the waiters. It may be called again
// for the same state.
func (m *fsm) jumped(applied uint64, configuration raft.Configuration, configurationIndex uint64) {
	m.digests.jumped(m.applied, applied)
	m.members.set(configuration, configurationIndex)
	m.applied = applied
	m.installs.Add(1)
	m.machine.Installed(applied)
	m.index.publish(applied)
}

// checkGrowth asks for a snapshot once the log has grown enough.
func (m *fsm) checkGrowth() {
	due := m.logBytes >= m.maxBytes || m.logCount >= m.maxCount
	if due && m.stopped == nil && m.grown.CompareAndSwap(false, true) {
		m.onGrow()
	}
}

// Apply is required by raft.FSM. Raft never calls it, because ApplyBatch exists.
func (m *fsm) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot captures only the applied index. The state is in the store already, so there is no data to copy.
func (m *fsm) Snapshot() (raft.FSMSnapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.paused != nil {
		// A snapshot would truncate entries that the refill has yet to apply from the log.
		return nil, errReplacing
	}
	if m.stopped != nil {
		// Raft believes that the failed entry was applied, so a snapshot could truncate it from the log.
		return nil, m.stopped
	}
	m.logBytes = 0
	m.logCount = 0
	return &marker{ctx: m.ctx, applied: m.applied, store: m.store, state: m.state}, nil
}

// Restore installs the state that a peer has sent. Raft has already written that state to a markerSink, so source is
// empty. Raft calls Restore for no other purpose.
func (m *fsm) Restore(source io.ReadCloser) error {
	if err := source.Close(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped != nil {
		return m.stopped
	}
	return m.install()
}
