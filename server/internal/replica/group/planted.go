package group

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/storage"
)

// plantedBatch carries a bug that a test has planted into the middle of a command, whose earlier writes are made.
type plantedBatch struct {
	*storage.Batch
	panics bool
}

// Set fails for a record that contains bug.Trigger.
func (b plantedBatch) Set(key, value []byte) error {
	if !bytes.Contains(slices.Concat(key, value), []byte(bug.Trigger)) {
		return b.Batch.Set(key, value)
	}
	if b.panics {
		panic(bug.ErrPlanted)
	}
	return bug.ErrPlanted
}
