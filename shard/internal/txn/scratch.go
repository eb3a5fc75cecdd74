package txn

import (
	"github.com/sealane/sealane/shard/internal/record"
)

// scratch holds the records that one entry works on. Reusing them keeps apply inside the processor's cache, so nothing
// that outlives the entry, such as a result or an effect, may point into it.
type scratch struct {
	Messages    slab[record.Message]
	Generations slab[record.Generation]
	Attempts    slab[record.Attempt]
	Lanes       slab[record.LaneRecord]
	Parts       slab[HeldPart]
}

// Reset zeroes the records that the entry has used, and makes them available again.
func (s *scratch) Reset() {
	s.Messages.reset()
	s.Generations.reset()
	s.Attempts.reset()
	s.Lanes.reset()
	s.Parts.reset()
}

// maxSlab bounds the records of one type that a machine keeps. A larger entry allocates the rest.
const maxSlab = 256

// slab hands out reusable values of one type.
type slab[T any] struct {
	items []*T
	used  int
}

// Next returns a zero value that is valid until reset.
func (s *slab[T]) Next() *T {
	if s.used == maxSlab {
		return new(T)
	}
	if s.used == len(s.items) {
		s.items = append(s.items, new(T))
	}
	s.used++
	return s.items[s.used-1]
}

func (s *slab[T]) reset() {
	var zero T
	for _, item := range s.items[:s.used] {
		*item = zero
	}
	s.used = 0
}
