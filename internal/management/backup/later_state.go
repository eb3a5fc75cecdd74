package backup

import (
	"cmp"
	"context"
	"math"

	"github.com/sealane/sealane/storage"
)

// scratchGroup has the copy of the control group's state to which a restore applies the later entries.
const scratchGroup = math.MaxUint32

// pagedState is a batch for a group's state that is committed in pages, so that its memory is bounded.
type pagedState struct {
	*storage.Batch
	state *storage.State
	index uint64 // that the last page was committed at
}

func newPagedState(state *storage.State, applied uint64) *pagedState {
	return &pagedState{Batch: state.NewBatch(), state: state, index: applied}
}

// commitIfFull commits the page once it is large.
func (s *pagedState) commitIfFull() error {
	if s.Bytes() < replayBatchBytes {
		return nil
	}
	return s.commit()
}

func (s *pagedState) commit() error {
	s.index++
	s.SetApplied(s.index)
	err := s.Commit()
	s.close()
	s.Batch = s.state.NewBatch()
	return err
}

func (s *pagedState) close() { s.Close() }

// copyFrom adds all records of a state.
func (s *pagedState) copyFrom(ctx context.Context, from *storage.State) error {
	return from.Scan(nil, nil, false, func(key, value []byte) (bool, error) {
		if err := s.Set(key, value); err != nil {
			return false, err
		}
		return true, cmp.Or(s.commitIfFull(), ctx.Err())
	})
}
