package host

import (
	"github.com/sealane/sealane/internal/algorithm/minheap"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
)

// item is a job that is in memory. It either waits in its target's window, or is claimed.
type item struct {
	job
	target  *target
	due     policy.Time
	seq     uint64          // the order of arrival, which decides among equal due times
	attempt uint32          // the number of the job's next attempt; 0 if it has not been read yet
	version uint64          // the destination version that the job is pinned to; 0 if it has not been read yet
	era     uint32          // the lane's count of installed versions (laneState.era) when the item arrived
	submit  *command.Submit // the message, if it is kept in memory; otherwise it is read from the store
	claim   *claim          // set while claimed; the item is then not in the window
	pos     int             // index in the window's heap; -1 while claimed
}

func (it *item) Before(o *item) bool {
	return it.due < o.due || it.due == o.due && it.seq < o.seq
}

func (it *item) SetPosition(i int) { it.pos = i }

// window holds a bounded part of one target's work, earliest first. Every item that is due before unseen is in the heap
// or claimed. Unless the window is complete, work that is due at unseen or later may be only in the shard's due index.
// Items enter and leave through the windowSet, which counts them.
type window struct {
	heap     minheap.Heap[*item]
	complete bool            // all of the target's work is in memory
	unseen   policy.Time     // unless complete: the earliest due time of work that may be only in the index
	cursor   query.DueCursor // where the next refill continues, nil for the start
}

// next returns the earliest time at which work of the target may be due, or MaxTime if the target has no work.
func (w *window) next() policy.Time {
	at := policy.MaxTime
	if len(w.heap) > 0 {
		at = w.heap[0].due
	}
	if !w.complete {
		at = min(at, w.unseen)
	}
	return at
}

// miss records that the due index may have work that is not in memory, due at the given time or later. That work may
// sort before the place where the last refill stopped, so the next refill starts from the beginning of the index.
func (w *window) miss(due policy.Time) {
	if w.complete || due < w.unseen {
		w.unseen = due
	}
	w.complete = false
	w.cursor = nil
}

// readsLater reports whether a later refill is certain to find an item with this due time, so that the item need not be
// kept now. An item that is due exactly at the cursor's time may sort before the cursor and be skipped. That does
// happen: all messages of one log entry have the same due time, but the next message of an ordering key enters the
// index long after the others.
func (w *window) readsLater(due policy.Time) bool {
	return !w.complete && (due > w.unseen || due == w.unseen && w.cursor == nil)
}
