package host

import (
	"context"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// LaneStatus is the state of a lane that only the leader knows, because it is not in the log.
type LaneStatus struct {
	InFlight      int            // claims that hold a connection, whether or not they are admitted yet
	OpenElsewhere int            // attempts of earlier terms that have no outcome yet
	Targets       []TargetStatus // the targets that are in memory, ordered by ID
	Why           Why            // why the lane is not sending, taken from a target with due work if any
	BlockedReason string
	Readiness     lane.Readiness
}

// TargetStatus is the runtime state of one target.
type TargetStatus struct {
	Target        record.TargetID
	Readiness     lane.Readiness
	Why           Why
	BlockedReason string // why no connection can be made; empty if the target does not lack one
	InFlight      int
	LoweredLimit  int // the limit on requests in flight since several timed out together; 0 if there is none
}

// LaneStatus reports on one lane. It returns ErrNotLeading if this process does not lead the shard, and
// record.ErrLaneNotFound if the lane does not exist.
func (h *Host) LaneStatus(ctx context.Context, id record.LaneID) (LaneStatus, error) {
	var st LaneStatus
	var err error
	if e := h.runOnLoop(ctx, func() { st, err = h.laneStatus(id) }); e != nil {
		return LaneStatus{}, e
	}
	return st, err
}

func (h *Host) laneStatus(id record.LaneID) (LaneStatus, error) {
	st := LaneStatus{Readiness: lane.Recovering}
	if h.failed != nil {
		return st, h.failed
	}
	if h.halted.Load() && h.term.Load() != 0 {
		return st, errInterrupted
	}
	if h.leading == 0 {
		return st, ErrNotLeading
	}
	rec, ok, err := record.GetLane(h.opt.Store.Reader(), id)
	if err != nil {
		return st, err
	}
	if !ok {
		return st, record.ErrLaneNotFound
	}
	l := h.lanes[id]
	if l == nil {
		st.Why = idleWhy(rec.Gate, h.recovery.phase != recoveryDone)
		return st, h.explainIdle(&st, &rec)
	}
	st.InFlight = l.inFlight
	st.OpenElsewhere = l.openElsewhere
	st.Why = idleWhy(l.gate, false)
	for _, t := range l.targets {
		if t.dropped {
			continue
		}
		ts := h.targetStatus(t, rec.Counts.Scheduled)
		st.Targets = append(st.Targets, ts)
		if t.win.next() <= h.stamp || len(st.Targets) == 1 {
			st.Readiness = ts.Readiness
			st.BlockedReason = ts.BlockedReason
			if ts.Why != WhyNothingDue {
				st.Why = ts.Why
			}
		}
	}
	return st, h.explainIdle(&st, &rec)
}

// explainIdle sets WhyOrder for a lane that has no target in memory, if the lane has scheduled messages and none of
// them is in the due index. Such messages wait behind their ordering keys.
func (h *Host) explainIdle(st *LaneStatus, rec *record.LaneRecord) error {
	if st.Why != WhyNothingDue || len(st.Targets) > 0 || rec.Counts.Scheduled == 0 {
		return nil
	}
	for i := range rec.Targets {
		due, err := query.ScanDue(h.opt.Store.Reader(), rec.ID, rec.Targets[i].ID, nil, 1)
		if err != nil {
			return err
		}
		if len(due) > 0 {
			return nil
		}
	}
	st.Why = WhyOrder
	return nil
}

// idleWhy returns the reason to report for a lane that sends nothing and has no due work.
func idleWhy(g lane.Gate, recovering bool) Why {
	switch {
	case g == lane.GateClosed:
		return WhyClosed
	case g == lane.GatePaused:
		return WhyPaused
	case recovering:
		return WhyRecovering
	}
	return WhyNothingDue
}

func (h *Host) targetStatus(t *target, scheduled uint64) TargetStatus {
	ts := TargetStatus{
		Target:        t.id,
		Readiness:     t.readiness,
		BlockedReason: t.detail,
		InFlight:      t.inFlight,
		LoweredLimit:  t.concurrency.limit,
	}
	ts.Why = t.why
	// The recorded reason dates from when the target was last examined, and may be missing or out of date.
	overdue := ts.Why == WhyNothingDue && t.win.next() <= h.stamp
	if ts.Why == "" || t.active || t.poked || overdue {
		ts.Why = h.peekObstacle(t)
	}
	if ts.Readiness == lane.Ready && ts.Why != WhyConnecting {
		ts.BlockedReason = ""
	}
	if ts.Why != WhyNothingDue && ts.Why != WhyPaused && ts.Why != WhyClosed {
		ts.Why = h.shardObstacle(ts.Why)
	}
	underWay := t.inFlight + t.lane.early + t.lane.unsettled
	if ts.Why == WhyNothingDue && t.win.next() == policy.MaxTime && scheduled > 0 && underWay == 0 {
		ts.Why = WhyOrder
	}
	return ts
}

// shardObstacle returns the reason that holds up every lane of the shard. If there is none, it returns why.
func (h *Host) shardObstacle(why Why) Why {
	switch {
	case h.draining():
		return WhyDraining
	case h.recovering():
		return WhyRecovering
	case !h.clockOpen:
		return WhyClock
	case h.mono < h.admitAfter:
		return WhyLogBusy
	case h.sending >= h.opt.MaxInFlight:
		return WhyMaxInFlight
	}
	return why
}

// peekObstacle makes the first checks of obstacle, without its side effects: it starts no dial and proposes nothing.
func (h *Host) peekObstacle(t *target) Why {
	switch {
	case t.lane.gate == lane.GateClosed:
		return WhyClosed
	case t.lane.gate == lane.GatePaused:
		return WhyPaused
	case t.win.next() > h.stamp:
		return WhyNothingDue
	case t.circuit.Phase == lane.CircuitOpen:
		return WhyCircuitOpen
	}
	return WhySending
}
