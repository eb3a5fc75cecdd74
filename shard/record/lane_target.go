package record

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

// TargetRecord is one target that messages of a lane are pinned to.
//
// A target is used by each generation that is pinned to it and not terminal, and by each attempt without an outcome.
// From apply version 8 on, a lane drops a target without uses, unless the destination's newest version points at it:
// that target's circuit must outlast an idle moment. IDs are never reused, so a late command cannot reach another
// target.
//
// Only a target that is added beside others counts its uses. The remaining uses, known from the lane's counters, belong
// to the uncounted targets. So a lane with one target stores no count, and the targets from version 7 need no recount:
// they are dropped together, once none of them is in use.
type TargetRecord struct {
	ID         TargetID
	Key        string
	Circuit    lane.CircuitState
	LastError  string // error class of the last lane-level failure
	LastDetail string
	ChangedAt  policy.Time
	// Identity names the resource that the target first reached, as its adapter reports it. Nothing is sent to another
	// resource until the lane is reset.
	Identity string
	// Mark is how far that resource had advanced when it was last observed. The adapter uses it to tell whether a
	// resource with another identity still has the same data.
	Mark string
	// Limitations says what the server lacked when it was last observed, and the consequences, one item per line.
	Limitations string

	Counted bool   // the target counts its uses
	Uses    uint64 // pending generations and open attempts, if Counted

	LastPublished uint64 // index of the latest admission that was published; kept once the target has had a failure
	WakeIndex     uint64 // log index at which new credentials were installed, until all waiting retries are due
	WakeCursor    string // how far the due index has been searched for those retries
	FollowCursor  string // how far it has been searched for messages to move to the newest version; empty when done

	// The remaining fields are set from apply version 13 on.
	FailingSince  policy.Time // the first failure since the target's last delivery
	RetriesUntil  policy.Time // the latest due time of any retry that a wake may bring forward
	RecoveryIndex uint64      // log index at which the target worked again; 0 once the wake has finished
	WakeAsked     bool        // a test message or an operator began the wake; see beginWake in package message
	RecoveredAt   policy.Time // when a delivery to the target last ended the lane's condition Failing
	Stalled       uint32      // messages held up since the last delivery; counted for a day after RecoveredAt
}

// TargetID numbers a target inside its lane, from 1. Readiness and the circuit breaker are kept per target.
type TargetID uint32

// Waking reports whether retries may still be waiting although new credentials are installed or the target works again,
// or messages have yet to follow the newest version. The leader proposes LaneWake until Waking is false; the backlog
// may be too large for one command.
func (r *TargetRecord) Waking() bool {
	return r.WakeIndex != 0 || r.RecoveryIndex != 0 || r.FollowCursor != ""
}

// Target returns the lane's target with this ID, or nil. An ID is not a position in Targets, and a terminal generation
// may name a target that was dropped.
func (l *LaneRecord) Target(id TargetID) *TargetRecord {
	i, ok := slices.BinarySearchFunc(l.Targets, id, func(t TargetRecord, id TargetID) int {
		return cmp.Compare(t.ID, id)
	})
	if !ok {
		return nil
	}
	return &l.Targets[i]
}

// ExistingTarget is LaneRecord.Target for a target that must exist: a missing one is ErrCorrupt.
func ExistingTarget(l *LaneRecord, id TargetID) (*TargetRecord, error) {
	rec := l.Target(id)
	if rec == nil {
		return nil, fmt.Errorf("%w: target %d of lane %d is named but has no record", ErrCorrupt, id, l.ID)
	}
	return rec, nil
}

// TargetOf returns the ID of the newest target with this key, or 0 if the lane has none.
func (l *LaneRecord) TargetOf(key string) TargetID {
	for i := len(l.Targets) - 1; i >= 0; i-- {
		if l.Targets[i].Key == key {
			return l.Targets[i].ID
		}
	}
	return 0
}

// LastTarget is the highest ID that the lane has given to a target, whether or not it still has that target.
func (l *LaneRecord) LastTarget() TargetID {
	if n := len(l.Targets); n > 0 {
		return max(l.LastDropped, l.Targets[n-1].ID)
	}
	return l.LastDropped
}

func (e *Encoder) target(t *TargetRecord) {
	e.U32(uint32(t.ID))
	e.Text(t.Key)
	e.circuit(&t.Circuit)
	e.Text(t.LastError)
	e.Text(t.LastDetail)
	e.Time(t.ChangedAt)
	e.optionalUint(tagLastPublished, t.LastPublished)
	e.optionalUint(tagWakeIndex, t.WakeIndex)
	e.Optional(tagWakeCursor, []byte(t.WakeCursor))
	e.Optional(tagIdentity, []byte(t.Identity))
	e.Optional(tagFollowCursor, []byte(t.FollowCursor))
	e.Optional(tagMark, []byte(t.Mark))
	e.Optional(tagLimitations, []byte(t.Limitations))
	e.optionalUint(tagFailingSince, uint64(t.FailingSince))
	e.optionalUint(tagRetriesUntil, uint64(t.RetriesUntil))
	e.optionalUint(tagRecoveryIndex, t.RecoveryIndex)
	e.optionalBool(tagWakeAsked, t.WakeAsked)
	e.optionalUint(tagRecoveredAt, uint64(t.RecoveredAt))
	e.optionalUint(tagStalled, uint64(t.Stalled))
	if t.Counted {
		e.optionalUint(tagTargetUses, t.Uses+1)
	}
}

func (d *Decoder) target(t *TargetRecord) {
	t.ID = TargetID(d.U32())
	t.Key = d.Text()
	t.Circuit = d.circuit()
	t.LastError = d.Text()
	t.LastDetail = d.Text()
	t.ChangedAt = d.Time()
	t.LastPublished = d.optionalUint(tagLastPublished, maxUint64)
	t.WakeIndex = d.optionalUint(tagWakeIndex, maxUint64)
	t.WakeCursor = string(d.Optional(tagWakeCursor))
	t.Identity = string(d.Optional(tagIdentity))
	t.FollowCursor = string(d.Optional(tagFollowCursor))
	t.Mark = string(d.Optional(tagMark))
	t.Limitations = string(d.Optional(tagLimitations))
	t.FailingSince = policy.Time(d.optionalUint(tagFailingSince, uint64(policy.MaxTime)))
	t.RetriesUntil = policy.Time(d.optionalUint(tagRetriesUntil, uint64(policy.MaxTime)))
	t.RecoveryIndex = d.optionalUint(tagRecoveryIndex, maxUint64)
	t.WakeAsked = d.optionalBool(tagWakeAsked)
	t.RecoveredAt = policy.Time(d.optionalUint(tagRecoveredAt, uint64(policy.MaxTime)))
	t.Stalled = uint32(d.optionalUint(tagStalled, maxUint32))
	if n := d.optionalUint(tagTargetUses, maxUint64); n > 0 {
		t.Counted = true
		t.Uses = n - 1
	}
}

func (e *Encoder) circuit(c *lane.CircuitState) {
	e.byte(byte(c.Phase))
	e.U32(c.ConsecutiveFailures)
	e.U32(c.Openings)
	e.U32(c.TrialSuccesses)
	e.Time(c.OpenUntil)
	e.Bool(c.TrialInFlight)
	e.Time(c.TrialDeadline)
	e.U32(c.RampLimit)
	e.U32(c.RampSuccesses)
	e.Text(c.Reason)
	e.optionalUint(tagOutageSince, uint64(c.OutageSince))
	e.optionalUint(tagSlowOpenings, uint64(c.SlowOpenings))
	e.optionalBool(tagIndefinite, c.Indefinite)
	e.optionalUint(tagRun, c.Run)
	e.optionalUint(tagTrialSize, uint64(c.TrialSize))
	e.optionalUint(tagTrialLeft, uint64(c.TrialLeft))
	e.optionalUint(tagThrottledSince, uint64(c.ThrottledSince))
}

func (d *Decoder) circuit() lane.CircuitState {
	return lane.CircuitState{
		Phase:               lane.CircuitPhase(d.byte()),
		ConsecutiveFailures: d.U32(),
		Openings:            d.U32(),
		TrialSuccesses:      d.U32(),
		OpenUntil:           d.Time(),
		TrialInFlight:       d.Bool(),
		TrialDeadline:       d.Time(),
		RampLimit:           d.U32(),
		RampSuccesses:       d.U32(),
		Reason:              d.Text(),
		OutageSince:         policy.Time(d.optionalUint(tagOutageSince, maxUint64)),
		SlowOpenings:        uint32(d.optionalUint(tagSlowOpenings, maxUint32)),
		Indefinite:          d.optionalBool(tagIndefinite),
		Run:                 d.optionalUint(tagRun, maxUint64),
		TrialSize:           uint32(d.optionalUint(tagTrialSize, maxUint32)),
		TrialLeft:           uint32(d.optionalUint(tagTrialLeft, maxUint32)),
		ThrottledSince:      policy.Time(d.optionalUint(tagThrottledSince, maxUint64)),
	}
}
