package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

var (
	// ErrLogGap means that entries are missing: between log and state (the log starts after the durable applied index
	// plus one), or inside the log. The replica cannot be rebuilt from this directory; replace it. Nothing was deleted.
	ErrLogGap = errors.New("storage: entries are missing")
	// ErrLogOrder means that entries were stored that do not follow the last one. A programming error of the caller;
	// nothing was stored.
	ErrLogOrder = errors.New("storage: log entries out of order")
	// ErrTooLarge means that a key, value, entry or batch is above its limit. The text names the limit.
	ErrTooLarge = errors.New("storage: too large")
)

// RaftLog is the Raft log and the stable state of one group. It implements raft.LogStore and raft.StableStore, and
// works around flaws in how Raft handles snapshots (truncate.go) and votes (stable.go). Raft calls it from several
// goroutines, but only one writes at a time.
//
// Entries handed to StoreLogs are kept in memory without a copy of Data and Extensions, as Raft's own cache does: the
// caller must not change those bytes afterwards, and must not change what GetLog returns.
type RaftLog struct {
	store *Store
	group uint32
	state *State

	writeMu sync.Mutex           // one writer at a time
	pins    map[*logPin]struct{} // the active pins against truncation; under writeMu
	written uint64               // bytes of entries since the log was opened; under writeMu

	mu       sync.RWMutex
	first    uint64 // 0 while the log is empty
	last     uint64
	sentinel entryID
	marker   entryID // newest snapshot marker, zero without one
	ring     *ring

	described [describedEntries]EntryInfo // cache for Describe, by index modulo its size; under mu
	rewrites  uint64                      // counts removals after which an index may be reused; under mu

	syncing []pendingSync // the syncs of StartStoring that have not ended; under mu
	syncErr error         // set for ever once such a sync has failed; under mu

	commits commits

	stableMu    sync.Mutex
	stable      map[string][]byte
	pendingVote []byte // a vote's term, held until Raft sets the candidate so that both are written together
}

// entryID identifies a log entry by index and term. The zero value means no entry.
type entryID struct{ index, term uint64 }

func (e entryID) before(other entryID) bool {
	return e.index < other.index || e.index == other.index && e.term < other.term
}

// RaftLog returns the log of a group. Every call for a group returns the same RaftLog. The first call repairs any
// disagreement that a crash has left between the snapshot marker and the log (truncate.go), and checks that no entries
// are missing between state and log. Pending installs need no attention here, because Open has finished or dropped
// them. Errors: ErrLogGap, ErrCorrupt.
func (s *Store) RaftLog(group uint32) (*RaftLog, error) {
	if err := s.enter(); err != nil {
		return nil, err
	}
	defer s.users.leave()
	state := s.State(group)
	s.groupsMu.Lock()
	defer s.groupsMu.Unlock()
	if l := s.logs[group]; l != nil {
		return l, nil
	}
	l := &RaftLog{store: s, group: group, state: state, ring: newRing(s.opts.ringEntries, ringBytes)}
	if err := l.load(); err != nil {
		return nil, err
	}
	if err := l.reconcile(); err != nil {
		return nil, err
	}
	if err := l.checkStart(); err != nil {
		return nil, err
	}
	s.logs[group] = l
	return l, nil
}

// load reads the bounds of the log, the sentinel, the marker and the stable values. Entries are counted, not read.
func (l *RaftLog) load() error {
	first, last, count, err := logBounds(engineOf(l.store).log, l.group)
	if err != nil {
		return err
	}
	if count > 0 && last-first+1 != count {
		return fmt.Errorf("%w: log of group %d has %d entries from %d to %d", ErrLogGap, l.group, count, first, last)
	}
	l.first = first
	l.last = last
	if l.sentinel, err = readSentinel(engineOf(l.store).log, l.group); err != nil {
		return err
	}
	marker, found, err := readMarker(engineOf(l.store).log, l.group)
	if err != nil {
		return err
	}
	if found {
		l.marker = entryID{index: marker.Index, term: marker.Term}
	}
	if l.stable, err = readStable(engineOf(l.store).log, l.group); err != nil {
		return err
	}
	return l.loadCommits()
}

// logBounds returns the first index, the last index and the number of a group's entries. It reads only their keys.
func logBounds(r pebble.Reader, group uint32) (first, last, count uint64, err error) {
	it, err := r.NewIter(groupBounds(kindEntry, group))
	if err != nil {
		return 0, 0, 0, fmt.Errorf("read log of group %d: %w", group, damaged(err))
	}
	for ok := it.First(); ok; ok = it.Next() {
		if len(it.Key()) != entryKeyBytes {
			err := fmt.Errorf("%w: log of group %d has a key of %d bytes", ErrCorrupt, group, len(it.Key()))
			return 0, 0, 0, errors.Join(err, it.Close())
		}
		last = indexOf(it.Key())
		if count == 0 {
			first = last
		}
		count++
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return 0, 0, 0, fmt.Errorf("read log of group %d: %w", group, damaged(err))
	}
	return first, last, count, nil
}

// IsMonotonic implements raft.MonotonicLogStore. It returns false, because otherwise Raft deletes the whole log after
// an install and can panic.
func (l *RaftLog) IsMonotonic() bool { return false }

// SnapshotIndex gives the index of the newest snapshot marker, 0 without one.
func (l *RaftLog) SnapshotIndex() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.marker.index
}

// FirstIndex gives the first index, 0 while the log is empty.
func (l *RaftLog) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, nil
}

// LastIndex gives the last index, 0 while the log is empty.
func (l *RaftLog) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, nil
}

// GetLog reads one entry. For a missing entry it returns raft.ErrLogNotFound unwrapped, because Raft compares the error
// with ==. For the sentinel, the last entry removed from the front, it returns a placeholder with the index and term,
// type LogNoop and no data (see Removed). A damaged entry gives ErrCorrupt.
func (l *RaftLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	held := l.ring.get(index, log)
	outside := l.last == 0 || index < l.first || index > l.last
	sentinel := l.sentinel
	l.mu.RUnlock()
	if held {
		return nil
	}
	if outside {
		if index > 0 && index == sentinel.index {
			*log = raft.Log{Index: index, Term: sentinel.term, Type: raft.LogNoop, Extensions: removed}
			return nil
		}
		return raft.ErrLogNotFound
	}
	if !l.store.users.enter() {
		return ErrClosed
	}
	defer l.store.users.leave()
	value, closer, err := engineOf(l.store).log.Get(entryKey(l.group, index))
	if errors.Is(err, pebble.ErrNotFound) {
		return l.missingEntryError(index)
	}
	if err != nil {
		return fmt.Errorf("read entry %d of group %d: %w", index, l.group, l.store.checkRead(logName, err))
	}
	return errors.Join(decodeEntry(l.group, index, value, log), closer.Close())
}

// removed is the Extensions value of the sentinel's placeholder. Removed recognizes it by address, which no stored
// entry can share.
var removed = []byte{0}

// Removed reports whether an entry is the placeholder that GetLog returns for the sentinel, which has only an index and
// a term. Raft also uses GetLog to read the entries that it replicates, and a concurrent truncation may turn one of
// those into the sentinel. A placeholder must never be sent to a follower, which would store a no-op in place of a
// command.
func Removed(e *raft.Log) bool { return len(e.Extensions) == 1 && &e.Extensions[0] == &removed[0] }

// missingEntryError returns the error for an entry that was within the log's bounds but that Pebble did not find.
// Either a concurrent truncation has removed the entry, or the entry is lost.
func (l *RaftLog) missingEntryError(index uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.last == 0 || index < l.first || index > l.last {
		return raft.ErrLogNotFound
	}
	return fmt.Errorf("%w: log of group %d, %d to %d, has no entry %d", ErrLogGap, l.group, l.first, l.last, index)
}

// StoreLog appends one entry; see StoreLogs.
func (l *RaftLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends entries, which must be consecutive and continue the log, and returns when they are durable. Errors:
// ErrLogOrder, ErrTooLarge (nothing stored); ErrFailed (what is stored is unknown, and the process must stop).
func (l *RaftLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	w, err := l.appendEntries(logs)
	if err != nil {
		return err
	}
	if err := l.syncEntries(w); err != nil {
		l.forgetFrom(logs[0].Index)
		return err
	}
	return nil
}

// appendEntries writes entries and makes them readable. Unless it fails, the caller must call syncEntries.
func (l *RaftLog) appendEntries(logs []*raft.Log) (logWrite, error) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.checkAppend(logs); err != nil {
		return logWrite{}, err
	}
	for rest := logs; ; {
		n, size := splitBatch(rest)
		last := n == len(rest)
		w, err := l.writeEntries(rest[:n], size, last)
		if err != nil {
			return logWrite{}, err
		}
		if last {
			l.noteAppended(logs)
			return w, nil
		}
		if err := w.finish(); err != nil {
			return logWrite{}, err
		}
		rest = rest[n:]
	}
}

// noteAppended extends the log's bounds and caches by entries that were written. The caller holds writeMu.
func (l *RaftLog) noteAppended(logs []*raft.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range logs {
		l.written += uint64(logBytes(e))
		l.ring.put(e)
		l.described[e.Index%describedEntries] = infoOf(e)
	}
	l.ring.shrink(l.store.cacheShare(), math.MaxUint64)
	l.ring.shrink(appliedRingBytes, l.state.visible.Load())
	if l.last == 0 {
		l.first = logs[0].Index
	}
	l.last = logs[len(logs)-1].Index
}

// checkAppend refuses an append that would leave a hole or overwrite entries. An empty log continues after its
// sentinel; without one it may start anywhere that leaves no gap to the state.
func (l *RaftLog) checkAppend(logs []*raft.Log) error {
	l.mu.RLock()
	next := l.last + 1
	if l.last == 0 {
		next = l.sentinel.index + 1
		if durable := l.state.DurableApplied(); l.sentinel.index == 0 && logs[0].Index <= durable+1 {
			next = logs[0].Index
		}
	}
	l.mu.RUnlock()
	for _, e := range logs {
		if e.Index == 0 || e.Index != next {
			return fmt.Errorf("%w: group %d: entry %d, want %d", ErrLogOrder, l.group, e.Index, next)
		}
		if n := logBytes(e); n > MaxEntryBytes {
			return fmt.Errorf("%w: group %d: entry %d has %d bytes, limit MaxEntryBytes %d", ErrTooLarge, l.group,
				e.Index, n, MaxEntryBytes)
		}
		next++
	}
	return nil
}

// splitBatch returns how many entries go into the next Pebble batch, which is at least one, and the size of that batch.
func splitBatch(logs []*raft.Log) (n, size int) {
	for _, e := range logs {
		add := entrySize(e) + entryKeyBytes + 16
		if n > 0 && size+add > logBatchBytes {
			break
		}
		size += add
		n++
	}
	return n, size
}

// writeEntries starts the write of one batch of an append. Only the last batch is synced, which covers the others.
func (l *RaftLog) writeEntries(logs []*raft.Log, size int, last bool) (logWrite, error) {
	b := engineOf(l.store).log.NewBatchWithSize(size + 64)
	for _, e := range logs {
		op := b.SetDeferred(entryKeyBytes, entrySize(e))
		appendPrefix(op.Key[:0], kindEntry, l.group)
		binary.BigEndian.PutUint64(op.Key[prefixBytes:], e.Index)
		encodeEntry(op.Value, l.group, e)
		if err := op.Finish(); err != nil {
			return logWrite{}, errors.Join(err, b.Close())
		}
	}
	if last {
		if err := putCommits(l, b); err != nil {
			return logWrite{}, errors.Join(err, b.Close())
		}
	}
	return startLogWrite(l.store, l.group, b, last && l.store.opts.BeforeEntrySync == nil)
}
