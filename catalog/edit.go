package catalog

import (
	"errors"
	"fmt"
)

// ErrConcurrentEdit means that a definition was derived from a version that is no longer the newest.
var ErrConcurrentEdit = errors.New("catalog: the destination was changed by another call")

// Edit describes a definition that was derived from the newest version, for example to keep its secrets.
// Any but the zero value needs apply version 8.
type Edit struct {
	// Version is the number that the new version must get.
	Version uint64
	// Reason and Request are stored with it. Request is a fingerprint by which a retry is recognised.
	Reason, Request string
}

func (e Edit) check(m *meta, last *Version) error {
	if e == (Edit{}) {
		return nil
	}
	if verdict := m.requireOnboarding(); verdict != nil || e.Version == last.Version+1 {
		return verdict
	}
	return fmt.Errorf("%w: it is at version %d now", ErrConcurrentEdit, last.Version)
}
