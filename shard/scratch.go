package shard

// scratch holds the records that one entry works on. Reusing them keeps apply inside the processor's cache, so nothing
// that outlives the entry, such as a result or an effect, may point into it.
type scratch struct {
	messages    slab[Message]
	generations slab[Generation]
	attempts    slab[Attempt]
}

func (s *scratch) reset() {
	s.messages.reset()
	s.generations.reset()
	s.attempts.reset()
}

// maxSlab bounds the records of one type that a machine keeps. A larger entry allocates the rest.
const maxSlab = 256

type slab[T any] struct {
	items []*T
	used  int
}

// next returns a zero value that is valid until reset.
func (s *slab[T]) next() *T {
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

// maxRecycled bounds the capacity of the result and effect slices that a machine reuses.
const maxRecycled = 2048

// Recycle lets the next entry reuse what ApplyEntry returned. Pass nil for a slice that is still in use.
func (m *Machine) Recycle(results []Result, effects []Effect) {
	if clear(results); cap(results) <= maxRecycled {
		m.results = results[:0]
	}
	if clear(effects); cap(effects) <= maxRecycled {
		m.effects = effects[:0]
	}
}

// reuse returns an empty slice with capacity n, the recycled one if it is large enough.
func reuse[T any](recycled *[]T, n int) []T {
	s := *recycled
	if *recycled = nil; s == nil || cap(s) < n {
		return make([]T, 0, n)
	}
	return s
}
