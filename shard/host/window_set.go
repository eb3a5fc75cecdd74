package host

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// windowSet fills the windows of all targets and bounds the memory that they use together. A backlog can be far larger
// than memory, and reading the due index for every message would be slow. So each target keeps only its earliest work,
// which effects add as it arrives; the rest stays in the index until refill reads it. The set also knows every item by
// its job, whether it waits in a window or is claimed, so that a refill never adds the same work twice.
//
// The loop goroutine owns the set and the windows. The set is emptied when a term ends, which loses nothing because the
// index has all the work.
type windowSet struct {
	loop      *loopState
	store     Store
	deferred  func(record.Ref) bool // reports whether an uncertain retry waits for a probe
	perTarget int                   // the most jobs that one target keeps in memory
	maxSize   int                   // once all windows together hold this many jobs, each keeps only a few
	maxCached int                   // the most bytes of new messages that are kept in memory to save a read

	items  map[job]*item // every item that is in a window or claimed
	size   int           // the number of items in windows
	cached int           // the estimated bytes of the messages that are kept in memory; see cacheCost
	seq    uint64        // the arrival number of the newest item
}

// reset forgets all items. The caller drops the targets, and with them their windows.
func (ws *windowSet) reset() {
	ws.items = map[job]*item{}
	ws.size = 0
	ws.cached = 0
}

// get returns the item of a job, or nil if the job is not in memory.
func (ws *windowSet) get(j job) *item { return ws.items[j] }

// capacity returns how many items a target may keep now.
func (ws *windowSet) capacity() int {
	if ws.size >= ws.maxSize {
		return minWindow
	}
	return ws.perTarget
}

// track numbers a new item and makes it known by its job. It does not put the item into a window.
func (ws *windowSet) track(it *item) {
	ws.seq++
	it.seq = ws.seq
	ws.items[it.job] = it
}

// insert puts a tracked item into its window. The window may grow to twice its capacity, so that the cost of an
// eviction is spread over many inserts.
func (ws *windowSet) insert(it *item) {
	w := &it.target.win
	w.heap.Push(it)
	ws.size++
	if limit := ws.capacity(); len(w.heap) > 2*limit {
		ws.evict(w, limit)
	}
}

// take removes an item from its window, and drops the message that the item keeps in memory. The item stays tracked.
func (ws *windowSet) take(it *item) {
	if it.pos >= 0 {
		it.target.win.heap.Remove(it.pos)
		ws.size--
	}
	ws.dropSubmit(it)
}

// putBack returns the item of a released claim to its window, or leaves it to the next refill if the window no longer
// reaches its due time.
func (ws *windowSet) putBack(it *item) {
	w := &it.target.win
	if !w.complete && it.due >= w.unseen {
		ws.forget(it)
		w.miss(it.due)
		return
	}
	ws.insert(it)
}

// forget removes an item from memory.
func (ws *windowSet) forget(it *item) {
	ws.take(it)
	delete(ws.items, it.job)
}

// evict keeps the n earliest items of a window and leaves the others to the due index.
func (ws *windowSet) evict(w *window, n int) {
	if len(w.heap) <= n {
		return
	}
	slices.SortFunc(w.heap, func(a, b *item) int {
		return cmp.Or(cmp.Compare(a.due, b.due), cmp.Compare(a.seq, b.seq))
	})
	gone := w.heap[n:]
	w.miss(gone[0].due)
	for i, it := range gone {
		ws.dropSubmit(it)
		delete(ws.items, it.job)
		gone[i] = nil
	}
	ws.size -= len(gone)
	w.heap = w.heap[:n]
	for i, it := range w.heap {
		it.pos = i
	}
}

// arrive records an EffectWork for a target. It returns false if the job is claimed, and then changes nothing: the log
// will refuse that claim as stale, and the item is read again.
func (ws *windowSet) arrive(t *target, e *command.Effect) bool {
	j := job{ref: e.Ref, export: e.Export}
	switch known := ws.items[j]; {
	case known == nil:
	case known.claim != nil:
		return false
	case known.target == t:
		known.due = e.Due
		known.attempt = e.Attempt
		t.win.heap.Fix(known.pos)
		return true
	default:
		ws.forget(known) // the job has moved to another target
	}
	if t.win.readsLater(e.Due) {
		return true
	}
	it := &item{job: j, target: t, due: e.Due, attempt: e.Attempt, era: t.lane.era}
	if e.Submit != nil {
		it.version = t.lane.submitVersion
		ws.cacheSubmit(it, e.Submit)
	}
	ws.track(it)
	ws.insert(it)
	return true
}

// cacheSubmit keeps a message that is about to be sent, which saves reading it back. A message that must wait is not
// kept, because it would keep its whole log entry in memory.
func (ws *windowSet) cacheSubmit(it *item, s *command.Submit) {
	t := it.target
	cost := cacheCost(s)
	soon := it.due <= ws.loop.stamp && len(t.win.heap) < ws.perTarget && t.lane.gate == lane.GateOpen &&
		t.circuit.Phase == lane.CircuitClosed && t.readiness != lane.Blocked
	if soon && ws.cached+cost <= ws.maxCached {
		it.submit = s
		ws.cached += cost
	}
}

func (ws *windowSet) dropSubmit(it *item) {
	if it.submit != nil {
		ws.cached -= cacheCost(it.submit)
		it.submit = nil
	}
}

// cacheCost estimates the memory of a kept message: its payload, and 1 KiB for the rest.
func cacheCost(s *command.Submit) int { return len(s.Payload) + 1024 }

// indexed returns the item for an entry of the due index, and adds it to the target's window if necessary. It returns
// nil if the window is full and the new item was evicted at once.
func (ws *windowSet) indexed(t *target, d *query.DueItem) *item {
	j := job{ref: d.Ref, export: t.lane.exports()}
	if ws.items[j] == nil {
		it := &item{job: j, target: t, due: d.Due, era: t.lane.era}
		ws.track(it)
		ws.insert(it)
	}
	return ws.items[j]
}

// refill reads the due index if it may have due work that the window lacks. The cost is bounded by the size of the
// window, not by the backlog.
func (ws *windowSet) refill(t *target) error {
	w := &t.win
	limit := ws.capacity()
	if w.complete || w.unseen > ws.loop.stamp {
		return nil
	}
	// A window that is still a quarter full needs no refill, unless the index may have work that is due before all of
	// it.
	if len(w.heap) > limit/4 && w.heap[0].due <= w.unseen {
		return nil
	}
	ws.evict(w, limit/2)
	room := limit - len(w.heap)
	want := room
	if w.cursor == nil {
		want += len(w.heap) + t.claimed // a scan from the start also returns the items that are in memory
	}
	entries, err := query.ScanDue(ws.store.Reader(), t.lane.id, t.id, w.cursor, want)
	if err != nil {
		return err
	}
	for i := range entries {
		if room == 0 {
			return nil
		}
		d := &entries[i]
		w.cursor = d.Cursor
		w.unseen = d.Due
		j := job{ref: d.Ref, export: t.lane.exports()}
		if ws.items[j] != nil || d.Work == record.WorkUncertainRetry && ws.deferred(d.Ref) {
			continue
		}
		overdue, err := ws.overdue(j)
		if err != nil {
			return err
		}
		if overdue {
			continue
		}
		it := &item{job: j, target: t, due: d.Due, era: t.lane.era}
		ws.track(it)
		w.heap.Push(it)
		ws.size++
		room--
	}
	if len(entries) < want {
		w.complete = true
		w.cursor = nil
	}
	return nil
}

// overdue reports whether a job is past its deadline at a time when the clock is trusted enough to admit but not to
// expire. refill skips such a job, because the log would reject its admission again and again while the work behind it
// waited.
func (ws *windowSet) overdue(j job) (bool, error) {
	if ws.loop.mayRemove || !ws.loop.clockOpen || j.export {
		return false, nil
	}
	g, err := query.GetGeneration(ws.store.Reader(), j.ref)
	if err != nil || g == nil || g.Deadline > ws.loop.stamp {
		return false, err
	}
	deadline, err := query.Deadline(ws.store.Reader(), g, ws.loop.stamp)
	return deadline <= ws.loop.stamp, err
}
