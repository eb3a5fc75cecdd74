package replication

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/bug"
)

// Failure returns why the group has stopped by itself, or nil. It is cheap enough for every read and proposal.
func (g *Group) Failure() error {
	if failure := g.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// failureOf returns the error that every caller gets once the state machine has stopped.
func failureOf(applied uint64, cause error) error {
	if entry, ok := errors.AsType[*bug.Entry](cause); ok && !errors.Is(cause, ErrEntry) {
		cause = sealedEntry{entry}
	}
	return fmt.Errorf("%w at applied index %d: %w", ErrFailed, applied, cause)
}

// sealedEntry hides an entry's error from everything but errors.As. The error's text may reveal another tenant's
// command, and a caller could mistake the wrapped error for a refusal of the caller's own command.
type sealedEntry struct{ entry *bug.Entry }

func (s sealedEntry) Error() string { return fmt.Sprintf("entry %d cannot be applied", s.entry.Index) }

// As is called by errors.As.
func (s sealedEntry) As(target any) bool {
	to, ok := target.(**bug.Entry)
	if ok {
		*to = s.entry
	}
	return ok
}
