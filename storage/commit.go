package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sealane/sealane/storage/internal/history"
)

// Raft does not store which entries are committed, and lets any leader replace any entry. A RaftLog therefore records
// the commit index and the terms that led up to it, so that it can refuse to replace committed entries
// (contradiction.go). The record is written with the group's next append, and so costs no extra sync. Only a group that
// has become idle gets one separate write for its record.

// Names of the stable values that hold a group's commit record. Earlier releases ignore these values, and remove them
// with the group.
const (
	commitIndexName = "c"       // the key of the commit index, a uvarint; short because most appends write it
	historyName     = "History" // encoded by history.Append; the newest span extends to the commit index
)

// commitRecordEvery is the interval between two checks for idle groups. An idle group's commit index is written at the
// second check after it has changed, so at most 800 ms later. That leaves 200 ms for the sync, if the index is to be
// durable within a second.
const commitRecordEvery = 400 * time.Millisecond

// commits holds a log's knowledge of which entries are committed, and how much of that knowledge is on disk.
type commits struct {
	mu       sync.Mutex
	history  history.History
	recorded uint64 // the commit index that was last written
	reshaped bool   // the history's spans have changed since that write, not just the commit index
	waited   bool   // the previous check for idle groups already found the commit index unwritten

	offered      []history.Span // committed spans of the last leader whose log agreed with this one
	contradicted func(error)    // is told when a leader's history contradicts this log; may be nil
}

func (c *commits) unrecorded() bool { return c.reshaped || c.history.Newest().Last != c.recorded }

func (l *RaftLog) loadCommits() error {
	spans, err := history.Decode(l.stable[historyName])
	if err != nil {
		return fmt.Errorf("%w: group %d: %w", ErrCorrupt, l.group, err)
	}
	if len(spans) == 0 {
		return nil
	}
	index, _ := binary.Uvarint(l.stable[commitIndexName])
	newest := &spans[len(spans)-1]
	newest.Last = max(newest.Last, index)
	l.commits.history = spans
	l.commits.recorded = newest.Last
	return nil
}

// CommitIndex returns the newest index that the log knows to be committed. The value becomes durable within a second.
func (l *RaftLog) CommitIndex() uint64 { return l.newestCommitted().Last }

func (l *RaftLog) newestCommitted() history.Span {
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	return l.commits.history.Newest()
}

// noOpsNoted bounds how many entries NoteCommitted searches backwards to find the start of a new term.
const noOpsNoted = 16

// NoteCommitted tells the log that one of its entries is committed. leader is the boot ID of the process that created
// the entry, or 0 if the caller does not know it. NoteCommitted does not wait for any write.
func (l *RaftLog) NoteCommitted(index, term, leader uint64) {
	// A term begins with a no-op entry, which Raft does not pass to the state machine. Look up the preceding entries
	// here, or the history would not know at which index the term began.
	if newest := l.newestCommitted(); term > newest.Term {
		for before := index - 1; before > newest.Last && index-before <= noOpsNoted; before-- {
			info, err := l.Describe(before)
			if err != nil {
				break // the entry is truncated, or the store has failed
			}
			l.addCommitted(history.Span{Term: info.Term, First: before, Last: before})
		}
	}
	l.addCommitted(history.Span{Term: term, First: index, Last: index, Leader: leader})
}

func (l *RaftLog) addCommitted(s history.Span) {
	c := &l.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	waiting := c.unrecorded()
	if c.history.Add(s) {
		c.reshaped = true
	}
	if !waiting && c.unrecorded() {
		signal(l.store.commitsDue)
	}
}

// signal wakes the loop that reads a channel of capacity 1.
func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// putCommits adds the commit index and the history to a batch, as far as they have changed since they were last
// written. The caller holds writeMu, and commits the batch.
func putCommits(l *RaftLog, b *pebble.Batch) error {
	c := &l.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.unrecorded() {
		return nil
	}
	if c.reshaped {
		if err := b.Set(stableKey(l.group, []byte(historyName)), history.Append(nil, c.history...), nil); err != nil {
			return err
		}
	}
	c.recorded = c.history.Newest().Last
	c.reshaped = false
	c.waited = false
	var space [binary.MaxVarintLen64]byte
	value := binary.AppendUvarint(space[:0], c.recorded)
	op := b.SetDeferred(prefixBytes+len(commitIndexName), len(value)) // Set would allocate, once for each append
	appendPrefix(op.Key[:0], kindStable, l.group)
	copy(op.Key[prefixBytes:], commitIndexName)
	copy(op.Value, value)
	return op.Finish()
}

// runCommitRecords writes the commit indexes of idle groups until ctx ends. While every index is written, it sleeps
// without a timer.
func (s *Store) runCommitRecords(ctx context.Context) {
	for {
		select {
		case <-s.commitsDue:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(commitRecordEvery):
		case <-ctx.Done():
			return
		}
		if s.recordCommits((*RaftLog).isIdle) != nil {
			return // the store is closed, or has failed and reported the cause itself
		}
	}
}

// isIdle reports whether no append has written the commit index since the previous call of isIdle.
func (l *RaftLog) isIdle() bool {
	c := &l.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := c.waited
	c.waited = true
	return idle
}

// recordCommits writes the unrecorded commit indexes of the logs for which due returns true, with one sync for all. If
// it skips a log, it wakes runCommitRecords to try again.
func (s *Store) recordCommits(due func(*RaftLog) bool) error {
	s.groupsMu.Lock()
	logs := slices.Collect(maps.Values(s.logs))
	s.groupsMu.Unlock()
	wrote := false
	for _, l := range logs {
		if !l.hasUnrecordedCommits() {
			continue
		}
		// Do not wait for a log that is being written: its next append or the next check writes the commit index.
		if !due(l) || !l.writeMu.TryLock() {
			signal(s.commitsDue)
			continue
		}
		err := l.writeCommits()
		l.writeMu.Unlock()
		if err != nil {
			return err
		}
		wrote = true
	}
	if !wrote {
		return nil
	}
	return s.syncLog()
}

func (l *RaftLog) hasUnrecordedCommits() bool {
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	return l.commits.unrecorded()
}

func (l *RaftLog) writeCommits() error {
	b := engineOf(l.store).log.NewBatch()
	if err := putCommits(l, b); err != nil || b.Empty() {
		return errors.Join(err, b.Close())
	}
	return commitLog(l.store, l.group, b, false)
}

// forgetCommits clears the commit record of a group that is being destroyed, so that a late write of the record cannot
// recreate a key of the group.
func (l *RaftLog) forgetCommits() {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	c := &l.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = nil
	c.recorded = 0
	c.reshaped = false
}
