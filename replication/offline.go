package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
)

// Stopped gives offline access to a group's replica, in a store that no running node uses.
type Stopped struct {
	// Term and Index identify the replica's newest entry. Index is 0 if the replica is empty.
	Term, Index uint64
	// Quarantined says that the replica's state was found to differ from the state of the other replicas.
	Quarantined bool

	log   *storage.RaftLog
	state *storage.State
	// The entries after the index joint are read from followed, which is log until Follow is called.
	followed *storage.RaftLog
	joint    uint64
}

// OpenStopped opens a group's replica without starting Raft, and reads the term and index of its newest entry.
func OpenStopped(store *storage.Store, group uint32) (*Stopped, error) {
	log, err := store.RaftLog(group)
	if err != nil {
		return nil, err
	}
	s := &Stopped{log: log, followed: log, state: store.State(group)}
	marker, _, errMarker := store.LoadSnapshotMarker(group)
	applied, errApplied := s.state.Applied()
	last, err := log.LastIndex()
	var newest raft.Log
	if err == nil && last > 0 {
		err = log.GetLog(last, &newest)
	}
	g := &Group{log: log}
	if err := errors.Join(err, errMarker, errApplied, g.loadCheck()); err != nil {
		return nil, err
	}
	s.Term = max(marker.Term, newest.Term)
	s.Index = max(applied, last)
	s.Quarantined = g.Quarantined()
	return s, nil
}

// Compare orders replicas by their newest entries, as a Raft election does. The greater replica has every committed
// entry that the other has.
func (s *Stopped) Compare(o *Stopped) int {
	return cmp.Or(cmp.Compare(s.Term, o.Term), cmp.Compare(s.Index, o.Index))
}

// Follow replaces the end of the replica's log with the log of a replica that is at least as new, as that replica would
// do as a leader. Nothing is written. Follow returns false if the two logs do not meet.
func (s *Stopped) Follow(newest *Stopped) (bool, error) {
	applied, err := s.state.Applied()
	if err != nil {
		return false, err
	}
	first, err := newest.log.FirstIndex()
	if err != nil || first == 0 {
		return false, err
	}
	joint := max(applied, first-1)
	own, errOwn := s.termAt(joint)
	theirs, errTheirs := newest.termAt(joint)
	if err := errors.Join(errOwn, errTheirs); err != nil {
		return false, err
	}
	meets := own == theirs
	if own == 0 || theirs == 0 {
		// Applied entries are committed, and need no comparison. Any other entry may be from a deposed leader.
		meets = joint == applied
	}
	if meets {
		s.followed = newest.log
		s.joint = joint
		s.Term = newest.Term
		s.Index = max(applied, newest.Index)
	}
	return meets, nil
}

// termAt returns the term of an entry, or 0 if the log does not know it.
func (s *Stopped) termAt(index uint64) (uint64, error) {
	info, err := s.log.Describe(index)
	if errors.Is(err, raft.ErrLogNotFound) {
		return 0, nil
	}
	return info.Term, err
}

// ApplyLog applies the whole log to the state, because a stopped replica cannot tell which entries were committed. The
// replica must never return to its group afterwards, so call ApplyLog on a copy. apply must behave like
// StateMachine.Apply. If an entry fails, the state holds exactly the entries before it.
func (s *Stopped) ApplyLog(ctx context.Context, apply func(*storage.Batch, Entry) ([]any, error)) error {
	applied, err := s.state.Applied()
	if err != nil {
		return err
	}
	for index := applied + 1; index <= s.Index; index++ {
		if err := s.commitIndex(ctx, index, apply); err != nil {
			return fmt.Errorf("apply entry %d: %w", index, err)
		}
	}
	return nil
}

// Preview lets read see the state as it would be if the whole log were committed. The replica is not changed.
func (s *Stopped) Preview(
	ctx context.Context, apply func(*storage.Batch, Entry) ([]any, error), read func(*storage.Batch) error,
) error {
	applied, err := s.state.Applied()
	if err != nil {
		return err
	}
	b := s.state.NewBatch()
	defer b.Close()
	for index := applied + 1; index <= s.Index; index++ {
		if err := s.applyIndex(ctx, b, index, apply); err != nil {
			return fmt.Errorf("apply entry %d: %w", index, err)
		}
	}
	return read(b)
}

// commitIndex applies one entry in a batch of its own.
func (s *Stopped) commitIndex(ctx context.Context, index uint64, apply applyFunc) error {
	b := s.state.NewBatch()
	defer b.Close()
	if err := s.applyIndex(ctx, b, index, apply); err != nil {
		return err
	}
	return b.Commit()
}

// applyIndex adds the effects of one entry to a batch.
func (s *Stopped) applyIndex(ctx context.Context, b *storage.Batch, index uint64, apply applyFunc) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	l, e, err := s.read(index)
	if err != nil {
		return err
	}
	_, err = applyEntry(b, &l, &e, apply)
	return err
}

// Entry returns an entry of the log without applying it. Raft's own entries have no commands.
func (s *Stopped) Entry(index uint64) (Entry, error) {
	_, e, err := s.read(index)
	return e, err
}

func (s *Stopped) read(index uint64) (l raft.Log, e Entry, err error) {
	log := s.log
	if index > s.joint {
		log = s.followed
	}
	if err := log.GetLog(index, &l); err != nil {
		return l, e, err
	}
	if storage.Removed(&l) {
		return l, e, raft.ErrLogNotFound
	}
	if l.Type == raft.LogCommand {
		err = decodeCommitted(index, l.Data, &e)
	}
	return l, e, err
}
