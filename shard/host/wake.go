package host

import (
	"time"

	"github.com/sealane/sealane/internal/algorithm/minheap"
)

// wakeHeap orders the targets that wait for a certain time: for work to become due, for a rate token, for the end of a
// circuit's open time, or for the next dial. Targets without work are not in the heap.
type wakeHeap struct{ targets minheap.Heap[*target] }

func (t *target) Before(other *target) bool { return t.wakeAt < other.wakeAt }
func (t *target) SetPosition(i int)         { t.wakePos = i }

func (w *wakeHeap) next() time.Duration {
	if len(w.targets) == 0 {
		return never
	}
	return w.targets[0].wakeAt
}

// set makes t wake at a time, replacing any time that was set before.
func (w *wakeHeap) set(t *target, at time.Duration) {
	t.wakeAt = at
	switch {
	case at == never:
		w.clear(t)
	case t.wakePos < 0:
		w.targets.Push(t)
	default:
		w.targets.Fix(t.wakePos)
	}
}

func (w *wakeHeap) clear(t *target) {
	if t.wakePos >= 0 {
		w.targets.Remove(t.wakePos)
	}
}

// wakeTargets pokes every target whose wake-up time has come.
func (h *Host) wakeTargets() {
	for h.wakes.next() <= h.mono {
		h.poke(h.wakes.targets.Remove(0))
	}
}
