package txn

import (
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// scratch holds the records that one entry works on. Reusing them keeps apply inside the processor's cache, so nothing
// that outlives the entry, such as a result or an effect, may point into it.
type scratch struct {
	Messages    slab[record.Message]
	Generations slab[record.Generation]
	Attempts    slab[record.Attempt]
	Lanes       slab[laneSpace]
	Parts       slab[CachedPart]
	Partitions  slab[record.Partition]
	Cursors     slab[record.Cursor]
	Submits     slab[command.Submit]

	cachedLanes map[record.LaneID]*record.LaneRecord
	cachedParts map[record.Part]*CachedPart
}

// laneSpace is a lane's record, with room for the one target that nearly every lane has.
type laneSpace struct {
	record.LaneRecord
	usualTargets [1]record.TargetRecord
}

// Reset zeroes the records that the entry has used, and makes them available again.
func (s *scratch) Reset() {
	s.Messages.reset()
	s.Generations.reset()
	s.Attempts.reset()
	s.Lanes.reset()
	s.Parts.reset()
	s.Partitions.reset()
	s.Cursors.reset()
	s.Submits.reset()
	emptied(&s.cachedLanes)
	emptied(&s.cachedParts)
}

// emptied empties a reusable map and returns it. A large map is replaced instead, because the cost of clearing a map
// depends on the largest size that it has ever had.
func emptied[K comparable, V any](m *map[K]V) map[K]V {
	if *m == nil || len(*m) > maxSlab {
		*m = map[K]V{}
	}
	clear(*m)
	return *m
}

// loadInto decodes a stored record into a value of the slab. It returns nil if there is no such record.
func loadInto[T any](s *slab[T], r record.Reader, key []byte, decode func(*T, []byte) error) (*T, error) {
	b, ok, err := r.Get(key)
	if err != nil || !ok {
		return nil, err
	}
	v := s.Next()
	return v, decode(v, b)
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
