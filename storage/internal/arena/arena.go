// Package arena allocates many small byte slices from a few chunks, so that copying keys and values costs few
// allocations.
package arena

const (
	firstChunk = 512 // most scans copy only a few records
	maxChunk   = 64 << 10
	keepBytes  = 1 << 20 // memory that Reset keeps for reuse

	// trackedChunks is enough for keepBytes, after the seven chunks that are smaller than maxChunk.
	trackedChunks = 7 + keepBytes/maxChunk
)

// Arena hands out slices that stay valid until Reset, or for ever if Reset is never called. The zero value is ready.
//
// An Arena keeps references to little more memory than Reset would keep. Any other full chunk is freed once no slice of
// it is in use, so a scan of a whole shard does not hold the shard in memory.
type Arena struct {
	chunks [][]byte // the first chunks in use, and last the one that slices are cut from
	spare  [][]byte // empty chunks kept by Reset
}

// alloc returns n bytes, which may hold stale data. The slice has no spare capacity, so an append cannot overwrite a
// neighbour.
func (a *Arena) alloc(n int) []byte {
	if n > maxChunk/4 {
		return make([]byte, n) // large values get their own memory, which Reset leaves to the garbage collector
	}
	if len(a.chunks) == 0 || cap(a.last())-len(a.last()) < n {
		a.grow(n)
	}
	last := a.last()
	from := len(last)
	a.chunks[len(a.chunks)-1] = last[:from+n]
	return last[from : from+n : from+n]
}

func (a *Arena) last() []byte { return a.chunks[len(a.chunks)-1] }

func (a *Arena) grow(n int) {
	if k := len(a.spare); k > 0 && cap(a.spare[k-1]) >= n {
		a.chunks = append(a.chunks, a.spare[k-1])
		a.spare = a.spare[:k-1]
		return
	}
	size := firstChunk
	if len(a.chunks) > 0 {
		size = min(2*cap(a.last()), maxChunk)
	}
	a.chunks = a.chunks[:min(len(a.chunks), trackedChunks)]
	a.chunks = append(a.chunks, make([]byte, 0, max(size, n)))
}

// Copy returns a copy of b, never nil.
func (a *Arena) Copy(b []byte) []byte {
	c := a.alloc(len(b))
	copy(c, b)
	return c
}

// Reset invalidates all slices and keeps a bounded amount of their memory.
func (a *Arena) Reset() {
	kept := 0
	for _, c := range a.spare {
		kept += cap(c)
	}
	for _, c := range a.chunks {
		if kept+cap(c) > keepBytes {
			continue
		}
		kept += cap(c)
		a.spare = append(a.spare, c[:0])
	}
	a.chunks = a.chunks[:0]
}
