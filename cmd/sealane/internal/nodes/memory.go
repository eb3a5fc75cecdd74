package nodes

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/malloc"
)

// minHeapHeadroom is how much the heap may always grow between two garbage collections, if the memory limit allows it.
const minHeapHeadroom = 32 << 20

// bytesPerArena is how much of the memory limit justifies one more arena of the C allocator.
const bytesPerArena = 256 << 20

// trimEvery is the minimum interval between calls of malloc.Trim. The calls are made after garbage collections, which
// even an idle node runs every two minutes.
const trimEvery = 30 * time.Second

// heapTuner paces the garbage collector. The runtime's own rule, to collect when the heap has doubled, suits neither
// kind of load. With small messages the live heap is small, and the runtime would collect many times a second. With
// large messages it would let hundreds of megabytes of payloads double, although they cost nothing to scan.
type heapTuner struct {
	limit int64

	mu      sync.Mutex
	stopped bool
	trimmed time.Time
}

// limitHeap keeps the Go runtime within limit until restore is called. GOMEMLIMIT overrides the limit, and either
// GOMEMLIMIT or GOGC turns the heapTuner off.
func limitHeap(limit int64) (restore func()) {
	malloc.LimitRetention(int(min(1+limit/bytesPerArena, int64(8*runtime.NumCPU()))))
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	limitBefore := debug.SetMemoryLimit(limit)
	if os.Getenv("GOGC") != "" {
		return func() { debug.SetMemoryLimit(limitBefore) }
	}
	t := &heapTuner{limit: limit}
	t.tune()
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.stopped = true
		debug.SetGCPercent(100)
		debug.SetMemoryLimit(limitBefore)
	}
}

// tune sets the heap goal of the next garbage collection, and arranges to be called again after that collection.
func (t *heapTuner) tune() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	live, scanned, stacks := max(value(0), 8<<20), value(1), value(2)
	headroom := minHeapHeadroom + min(scanned, live)
	debug.SetGCPercent(int(max(100*headroom/live, 10)))
	// The GC percentage also applies after the next collection, to a heap that may have grown, until tune runs again.
	// The memory limit caps that overshoot.
	debug.SetMemoryLimit(min(t.limit, (live+headroom)*5/4+stacks))
	if time.Since(t.trimmed) >= trimEvery {
		t.trimmed = time.Now()
		malloc.Trim()
	}
	// The new object is unreachable at once, so its cleanup runs after the next collection.
	runtime.AddCleanup(new(*byte), (*heapTuner).tune, t)
}
