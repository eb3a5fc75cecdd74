package nodes

import (
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

func TestFragmentedHeapKeepsItsHeadroom(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	// Each surviving block keeps a span of eight in use.
	blocks := make([]*[1024]byte, 128<<10)
	for i := range blocks {
		blocks[i] = new([1024]byte)
	}
	for i := range blocks {
		if i%8 != 0 {
			blocks[i] = nil
		}
	}
	runtime.GC()
	tuneHeap(math.MaxInt64)
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/goal:bytes"}}
	metrics.Read(samples)
	if live, goal := samples[0].Value.Uint64(), samples[1].Value.Uint64(); goal < live+minHeapHeadroom/2 {
		t.Errorf("%d bytes are live, and the next collection is due at %d", live, goal)
	}
	runtime.KeepAlive(blocks)
}
