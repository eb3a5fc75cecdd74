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

// Raft does not store which entries are committed, and lets any leader replace any entry. A log therefore records the
// commit index and the terms that led up to it, so that it can refuse (contradiction.go). The record goes with the
// group's next append, and so costs no sync. Only a group that has fallen idle gets a write for it, once.

// Stable values of a group. Earlier releases ignore them, and remove them with the group.
const (
	commitIndexName = "c"       // uvarint; the name is short because most appends carry it
	historyName     = "History" // see history.Append; its newest span goes on to the commit index
)

// commitRecordEvery is the time between two looks for idle groups. A group is written at the second look, which leaves
// a fifth of a second for the sync if the record is to be durable within a second.
const commitRecordEvery = 400 * time.Millisecond

// commits is what a log knows to be committed.
type commits struct {
	mu       sync.Mutex
	history  history.History
	recorded uint64 // the commit index that was last written
	reshaped bool   // more than the commit index has changed since then
	waited   bool   // the last look found it unrecorded already

	offered      []history.Span // the history of the last leader that was checked
	contradicted func(error)    // may be nil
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

// CommitIndex returns the newest index that the log knows to be committed, which is durable within a second.
func (l *RaftLog) CommitIndex() uint64 { return l.newestCommitted().Last }

func (l *RaftLog) newestCommitted() history.Span {
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	return l.commits.history.Newest()
}

// noOpsNoted bounds the entries that NoteCommitted looks up before the first of a term.
const noOpsNoted = 16

// NoteCommitted tells the log that one of its entries is committed. leader is the boot ID of the process that made the
// entry, or 0 if the caller has not read that. It waits for no write.
func (l *RaftLog) NoteCommitted(index, term, leader uint64) {
	// A term begins with a no-op, which Raft hands to nobody. Without it the place where the term began is not known.
	if newest := l.newestCommitted(); term > newest.Term {
		for before := index - 1; before > newest.Last && index-before <= noOpsNoted; before-- {
			info, err := l.Describe(before)
			if err != nil {
				break // it is truncated, or the store has failed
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

// putCommits adds to a batch what is not recorded yet. The caller holds writeMu, and commits the batch.
func (l *RaftLog) putCommits(b *pebble.Batch) error {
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

// runCommitRecords records the commit indexes of idle groups until ctx ends. It has no timer while all are recorded.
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
			return // the store has failed and has said why, or is closed
		}
	}
}

// isIdle reports whether the commit index has waited for an append since the last call.
func (l *RaftLog) isIdle() bool {
	c := &l.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := c.waited
	c.waited = true
	return idle
}

// recordCommits writes the unrecorded commit indexes of the logs that are due, with one sync for all. It asks for
// another look if it leaves any out.
func (s *Store) recordCommits(due func(*RaftLog) bool) error {
	s.groupsMu.Lock()
	logs := slices.Collect(maps.Values(s.logs))
	s.groupsMu.Unlock()
	wrote := false
	for _, l := range logs {
		if !l.hasUnrecordedCommits() {
			continue
		}
		// A log that is being written is not waited for: the next append or the next look takes its record.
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
	b := s.logDB.NewBatch()
	if err := b.LogData(nil, nil); err != nil {
		return err
	}
	return s.commitLog(0, b, true)
}

func (l *RaftLog) hasUnrecordedCommits() bool {
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	return l.commits.unrecorded()
}

func (l *RaftLog) writeCommits() error {
	b := l.store.logDB.NewBatch()
	if err := l.putCommits(b); err != nil || b.Empty() {
		return errors.Join(err, b.Close())
	}
	return l.store.commitLog(l.group, b, false)
}

// forgetCommits keeps a late record from bringing back a key of a group that is being destroyed.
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
