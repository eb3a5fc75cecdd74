package storage

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// Raft v1.8 has two flaws around snapshots. It asks for the term at the snapshot's index after that entry was removed,
// and it keeps entries that a peer's snapshot has proven wrong. The sentinel covers the first flaw. adopt after an
// install, and reconcile when the log is opened, cover the second.

// DeleteRange removes a range of entries, both ends included. Raft uses it for two things:
//
//   - Truncation removes entries from the front after a snapshot. It stops at the group's durable applied index, at
//     the newest snapshot marker if there is one, and before any entry that is held (see Hold). The next truncation
//     removes the rest. The last removed entry becomes the sentinel.
//   - A conflict removes entries up to the end, so that a new leader's entries can replace them. The range is never
//     shortened. If an entry in it is known to be committed, nothing is removed, and the error is ErrContradicted.
//
// A range over the whole log is a truncation if the newest snapshot marker covers it, else a conflict. A range that
// would leave a hole is ErrLogOrder. The removal is not synced: until the next synced write a crash may bring the
// entries back, which is harmless.
func (l *RaftLog) DeleteRange(from, to uint64) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.RLock()
	first, last, marker := l.first, l.last, l.marker
	l.mu.RUnlock()
	if last == 0 || to < first || from > last || from > to {
		return nil
	}
	fromFront, toEnd := from <= first, to >= last
	switch {
	case fromFront && (!toEnd || last <= marker.index):
		if toEnd {
			to = last
		}
		return l.truncate(first, to, marker)
	case toEnd:
		return l.removeConflict(from, first)
	}
	return fmt.Errorf("%w: group %d: removing %d to %d would leave a hole in %d to %d", ErrLogOrder, l.group, from,
		to, first, last)
}

// truncate removes the entries in [first, to]. It stops early at the durable applied index, at a hold, and at the
// snapshot marker, after which Raft resumes reading at a restart.
func (l *RaftLog) truncate(first, to uint64, marker entryID) error {
	to = min(to, l.state.DurableApplied())
	if marker.index != 0 {
		to = min(to, marker.index)
	}
	to = l.limitToPins(to)
	if to < first {
		return nil
	}
	if to == 1 {
		// Entry 1 is never removed alone. Raft sends an empty replica all entries from index 1 without checking the
		// entry before them, so it would not notice that exactly entry 1 is gone.
		return nil
	}
	var entry raft.Log
	if err := l.GetLog(to, &entry); err != nil {
		return fmt.Errorf("truncate log of group %d: %w", l.group, err)
	}
	cut := entryID{index: entry.Index, term: entry.Term}
	l.store.reclaim.log.bytes.Add(l.Bytes(to))
	b := engineOf(l.store).log.NewBatch()
	if err := deleteEntries(b, l.group, first, to); err != nil {
		return err
	}
	if err := setSentinel(b, l.group, cut); err != nil {
		return err
	}
	if err := commitLog(l.store, l.group, b, false); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sentinel = cut
	l.ring.removeTo(to)
	l.first = to + 1
	if l.first > l.last {
		l.first = 0
		l.last = 0
	}
	return nil
}

// removeConflict removes the entry at from and all later entries. The sentinel is unaffected, because it precedes the
// first entry.
func (l *RaftLog) removeConflict(from, first uint64) error {
	from = max(from, first)
	if from <= l.CommitIndex() {
		return l.contradicted(fmt.Sprintf("the leader has another entry at index %d", from))
	}
	b := engineOf(l.store).log.NewBatch()
	if err := deleteEntries(b, l.group, from, ^uint64(0)); err != nil {
		return err
	}
	if err := commitLog(l.store, l.group, b, false); err != nil {
		return err
	}
	l.forgetFrom(from)
	return nil
}

// forgetFrom takes the entry at from and all later entries out of the log's bounds and caches.
func (l *RaftLog) forgetFrom(from uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rewrites++
	l.ring.removeFrom(from)
	l.last = from - 1
	if l.last < l.first {
		l.first = 0
		l.last = 0
	}
}

// InstalledSnapshot makes the log agree with a snapshot (index, term) whose state is durable. Call it after the state
// was flushed, while Raft does not use the log. It is not needed after Store.Install, which does the same itself.
//
// If the log has an entry with that index and term, nothing changes. Otherwise the entries up to index are removed, and
// (index, term) becomes the sentinel. Later entries stay, and Raft removes them if they conflict with the leader's. The
// change is durable on return. An index above the durable applied index gives ErrLogGap, because entries would be
// removed before their effects are durable.
func (l *RaftLog) InstalledSnapshot(index, term uint64) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return adopt(l, engineOf(l.store).log.NewBatch(), entryID{index: index, term: term})
}

// adopt implements InstalledSnapshot, and commits the writes that are already in b with the change. The caller holds
// writeMu.
func adopt(l *RaftLog, b *pebble.Batch, e entryID) error {
	if durable := l.state.DurableApplied(); e.index > durable {
		err := fmt.Errorf("%w: group %d: snapshot at index %d, state durable up to %d", ErrLogGap, l.group,
			e.index, durable)
		return errors.Join(err, b.Close())
	}
	agrees, err := l.agrees(e)
	switch {
	case err != nil:
		return errors.Join(err, b.Close())
	case !agrees:
		return resetTo(l, b, e, e.index)
	case b.Empty():
		return b.Close()
	}
	return commitLog(l.store, l.group, b, true)
}

// agrees reports whether the log, or its sentinel, has this entry with this term.
func (l *RaftLog) agrees(e entryID) (bool, error) {
	var entry raft.Log
	err := l.GetLog(e.index, &entry)
	if err == raft.ErrLogNotFound { //nolint:errorlint // GetLog gives exactly this value
		return false, nil
	}
	return err == nil && entry.Term == e.term, err
}

// resetTo removes all entries up to index and makes e the sentinel. It commits those changes and the writes that are
// already in b in one durable write.
func resetTo(l *RaftLog, b *pebble.Batch, e entryID, index uint64) error {
	if err := deleteEntries(b, l.group, 0, index); err != nil {
		return err
	}
	if err := setSentinel(b, l.group, e); err != nil {
		return err
	}
	if err := commitLog(l.store, l.group, b, true); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sentinel = e
	l.rewrites++
	l.ring.removeTo(index)
	switch {
	case l.last <= index:
		l.first = 0
		l.last = 0
	case l.first <= index:
		l.first = index + 1
	}
	return nil
}

// reconcile empties a log that contradicts the newest snapshot marker, as a crash between an install and
// InstalledSnapshot can leave it. The entries after the marker are removed too, because entries that follow a wrong
// entry were never committed. reconcile returns ErrLogGap instead if the durable state does not reach the marker.
func (l *RaftLog) reconcile() error {
	m := l.marker
	if m.index == 0 {
		return nil
	}
	agrees, err := l.agrees(m)
	if err != nil || agrees {
		return err
	}
	if durable := l.state.DurableApplied(); m.index > durable {
		return fmt.Errorf("%w: group %d: log %d to %d does not reach the snapshot at index %d term %d, "+
			"and the state is durable only up to %d",
			ErrLogGap, l.group, l.first, l.last, m.index, m.term, durable)
	}
	if l.sentinel.index > m.index {
		return fmt.Errorf("%w: group %d: log was truncated up to %d, behind its snapshot at index %d", ErrLogGap,
			l.group, l.sentinel.index, m.index)
	}
	l.store.opts.Logger.Warn("log contradicts the newest snapshot and is wiped",
		"group", l.group, "first", l.first, "last", l.last, "snapshot_index", m.index, "snapshot_term", m.term)
	return resetTo(l, engineOf(l.store).log.NewBatch(), m, ^uint64(0))
}

// checkStart checks that there is no gap between sentinel, log and state.
func (l *RaftLog) checkStart() error {
	return logMeetsState(l.group, l.first, l.sentinel, l.state.DurableApplied())
}

// logMeetsState checks that the log starts at or below the durable applied index plus one, given its first entry (0
// while it is empty) and its sentinel.
func logMeetsState(group uint32, first uint64, sentinel entryID, durable uint64) error {
	start := sentinel.index + 1
	if first != 0 {
		if sentinel.index != 0 && first != start {
			return fmt.Errorf("%w: log of group %d starts at %d, but was truncated up to %d", ErrLogGap, group, first,
				sentinel.index)
		}
		start = first
	}
	if start > durable+1 {
		return fmt.Errorf("%w: log of group %d starts at %d, state is durable up to %d", ErrLogGap, group,
			start, durable)
	}
	return nil
}

func deleteEntries(b *pebble.Batch, group uint32, from, to uint64) error {
	return b.DeleteRange(entryKey(group, from), entryEnd(group, to), nil)
}

func setSentinel(b *pebble.Batch, group uint32, e entryID) error {
	v := binary.BigEndian.AppendUint64(make([]byte, 0, 16), e.index)
	return b.Set(groupKey(kindSentinel, group), binary.BigEndian.AppendUint64(v, e.term), nil)
}

func readSentinel(r pebble.Reader, group uint32) (entryID, error) {
	v, found, err := getCopy(r, groupKey(kindSentinel, group))
	if err != nil || !found {
		return entryID{}, err
	}
	if len(v) != 16 {
		return entryID{}, fmt.Errorf("%w: sentinel of group %d has %d bytes, want 16", ErrCorrupt, group, len(v))
	}
	return entryID{index: binary.BigEndian.Uint64(v), term: binary.BigEndian.Uint64(v[8:])}, nil
}
