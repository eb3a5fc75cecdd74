package host

import (
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// recoveryPhase is how far a new leader has come with its recovery.
type recoveryPhase uint8

const (
	recoveryOff   recoveryPhase = iota // this process does not lead
	recoveryOpen                       // reading the open attempts
	recoveryFlush                      // waiting one turn, in which the settler proposes UNKNOWN for the lost attempts
	recoveryLanes                      // finding the lanes with work
	recoveryDone
)

// recovery is the first work of a new leader. The leader records UNKNOWN for the open attempts of processes that are
// gone, gives the other senders time to report their outcomes, and finds the lanes with work. It uses only the
// replicated state, never what it remembers from an earlier term.
type recovery struct {
	phase  recoveryPhase
	cursor record.OpenCursor // where the next page of open attempts begins
	lane   record.LaneID     // the last lane that readLanes has examined
	// open holds the unsettled attempts that were admitted in earlier terms. Each holds a permit of its lane.
	open map[attemptKey]*openAttempt
	// waiting holds the open attempts that this leader must record as UNKNOWN, unless their senders report in time.
	waiting map[attemptKey]*openAttempt
	checkAt time.Duration // mono time of the next call of checkOwners
}

// openAttempt is an attempt that was admitted in an earlier term and has no outcome yet.
type openAttempt struct {
	lane  *laneState
	owner record.Epoch
	until policy.Time // until this time, the process that admitted the attempt may still report its outcome
}

func (r *recovery) start() {
	r.phase = recoveryOpen
	r.open = map[attemptKey]*openAttempt{}
	r.waiting = map[attemptKey]*openAttempt{}
}

// recovering reports whether the start of the term is still under way. Nothing is claimed until the outcomes of lost
// attempts are proposed and every lane with work is known, so that no lane is served twice before each was served once.
func (h *Host) recovering() bool { return h.recovery.phase < recoveryDone }

// next returns the mono time at which recover has work to do.
func (r *recovery) next(h *Host) time.Duration {
	switch {
	case r.phase > recoveryOff && r.phase < recoveryDone:
		return h.mono
	case len(r.waiting) > 0:
		return r.checkAt
	}
	return never
}

// recover does one bounded step of the recovery.
func (h *Host) recover() {
	r := &h.recovery
	switch r.phase {
	case recoveryOpen:
		h.readOpen()
	case recoveryFlush:
		r.phase = recoveryLanes // the settler proposed the UNKNOWN outcomes earlier in this turn
	case recoveryLanes:
		h.readLanes()
	}
	if len(r.waiting) > 0 && h.mono >= r.checkAt {
		h.checkOwners()
	}
}

// readOpen reads one page of open attempts, and decides for each who will report its outcome.
func (h *Host) readOpen() {
	r := &h.recovery
	page, err := query.ScanOpenAttempts(h.opt.Store.Reader(), r.cursor, openPage)
	if h.fails(err) {
		return
	}
	lost := 0
	for i := range page {
		o := &page[i]
		r.cursor = o.Cursor
		l := h.lane(o.Lane)
		if l == nil {
			return
		}
		key := attemptKey{ref: o.Ref, export: o.Export, attempt: o.Attempt}
		a := &openAttempt{lane: l, owner: o.Owner, until: o.Deadline.Add(SendWindow)}
		r.open[key] = a
		l.openElsewhere++
		switch {
		case h.isMine(o.Owner) && h.flight[key] != nil:
			// This process sent the request in an earlier term, and will report the outcome.
		case o.Owner.Node == h.opt.Node && o.Owner.Boot != h.opt.Boot:
			// The sender was an earlier process of this node, which has certainly ended.
			h.settleLost(key)
			lost++
		default:
			r.waiting[key] = a
		}
	}
	if lost > 0 {
		h.opt.Observer.Recovered(lost)
	}
	if len(page) < openPage {
		r.phase = recoveryFlush
		r.cursor = nil
	}
}

// settleLost records UNKNOWN for an attempt whose process will never report. The same attempt is never sent again.
func (h *Host) settleLost(key attemptKey) {
	evidence := record.Evidence{
		Rule: RuleRecovery, Statement: delivery.StatementNone, ErrorClass: RuleRecovery, At: h.stamp,
		Detail: "the process that admitted the attempt is gone or did not report in time",
	}
	h.settler.addLost(key, record.Outcome{SideEffect: policy.Unknown, Disposition: policy.Fenced, Evidence: evidence})
	h.turnAgain = true
}

// checkOwners settles the attempts whose owner is known to be gone, or whose time to report has passed.
func (h *Host) checkOwners() {
	r := &h.recovery
	r.checkAt = h.mono + ownerCheckEvery
	known := map[record.Epoch]bool{}
	lost := 0
	for key, a := range r.waiting {
		process := record.Epoch{Node: a.owner.Node, Boot: a.owner.Boot}
		gone, asked := known[process]
		if !asked && !h.isMine(process) {
			gone = h.opt.ProcessGone(process.Node, process.Boot)
			known[process] = gone
		}
		if gone || h.stamp >= a.until {
			delete(r.waiting, key)
			h.settleLost(key)
			lost++
		}
	}
	if lost > 0 {
		h.opt.Observer.Recovered(lost)
	}
}

// settled frees the permit of an open attempt from an earlier term, once any process has recorded its outcome.
func (r *recovery) settled(h *Host, key attemptKey) {
	a := r.open[key]
	if a == nil {
		return
	}
	delete(r.open, key)
	delete(r.waiting, key)
	a.lane.openElsewhere--
	h.pokeLane(a.lane)
}

// readLanes finds the lanes with work, one page at a time, with one seek per target.
func (h *Host) readLanes() {
	r := &h.recovery
	reader := h.opt.Store.Reader()
	page, err := query.ScanLanes(reader, r.lane, lanePage)
	if h.fails(err) {
		return
	}
	for i := range page {
		rec := &page[i]
		r.lane = rec.ID
		if rec.Counts.Scheduled+rec.Counts.Uncertain == 0 || rec.Leased() {
			continue
		}
		for n := range rec.Targets {
			if h.fails(h.findWork(reader, rec, rec.Targets[n].ID)) {
				return
			}
		}
	}
	h.turnAgain = true
	if len(page) < lanePage {
		r.phase = recoveryDone
	}
}

// findWork brings a target into memory and pokes it, if the due index has work for it.
func (h *Host) findWork(reader record.Reader, rec *record.LaneRecord, id record.TargetID) error {
	items, err := query.ScanDue(reader, rec.ID, id, nil, 1)
	if err != nil {
		return err
	}
	if len(items) == 0 {
		return nil
	}
	if h.lanes[rec.ID] == nil {
		h.addLane(rec)
	}
	t := h.target(rec.ID, id)
	if t == nil {
		return h.failed
	}
	if !t.win.complete {
		t.win.unseen = items[0].Due // the window need not be refilled before the first entry is due
		if len(t.win.heap) > 0 {
			t.win.unseen = min(t.win.unseen, t.win.heap[0].due)
		}
	}
	h.poke(t)
	return nil
}
