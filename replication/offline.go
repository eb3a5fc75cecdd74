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
}

// OpenStopped opens a group's replica without starting Raft, and reads the term and index of its newest entry.
func OpenStopped(store *storage.Store, group uint32) (*Stopped, error) {
	log, err := store.RaftLog(group)
	if err != nil {
		return nil, err
	}
	s := &Stopped{log: log, state: store.State(group)}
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

// ApplyLog applies the whole log to the state, because a stopped replica cannot tell which entries were committed. The
// replica must never return to its group afterwards, so call ApplyLog on a copy. apply must behave like
// StateMachine.Apply.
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
	var l raft.Log
	if err := s.log.GetLog(index, &l); err != nil {
		return err
	}
	if storage.Removed(&l) {
		return raft.ErrLogNotFound
	}
	var e Entry
	if l.Type == raft.LogCommand {
		if err := decodeCommitted(index, l.Data, &e); err != nil {
			return err
		}
	}
	_, err := applyEntry(b, &l, &e, apply)
	return err
}
