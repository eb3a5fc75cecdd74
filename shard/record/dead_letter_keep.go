package record

import (
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

// DefaultDeadLetterRetention is how long a dead letter or expired generation is kept by default if it does not wait
// for anybody.
const DefaultDeadLetterRetention = 30 * 24 * time.Hour

// HasDefaultDeadLetterRetention reports whether nobody has chosen how long dead letters are kept.
func (d *Destination) HasDefaultDeadLetterRetention() bool {
	isDefault := d.DeadLetterRetention == DefaultDeadLetterRetention || d.DeadLetterRetention == 0
	return isDefault && d.Written&WrittenDeadLetterRetention == 0
}

// KeepsDeadLetters reports whether, from apply version 14 on, dead letters stay until somebody deals with them while d
// is the newest version. A customer's endpoint does not keep them: the customer was told, and could recover them.
func (d *Destination) KeepsDeadLetters() bool {
	return d.HasDefaultDeadLetterRetention() && (d.Namespace == DefaultNamespace || stream.IsSubscription(d.Name))
}

// Orphaned reports whether the lane's destination or group is deleted. The deletion of a stream closes its groups.
func (l *LaneRecord) Orphaned(newest *Destination) bool {
	return newest.Deleted || l.Leased() && l.Gate == lane.GateClosed
}

// HadFormerOwner reports whether a message was made for a destination that has been deleted since.
func (l *LaneRecord) HadFormerOwner(m *Message) bool { return m.AcceptedAt <= l.Kept.OrphanedAt }

// KeptFailures is what a lane records about dead letters and expired generations that outlive the default retention.
type KeptFailures struct {
	// DeadLettered and Expired are places in the terminal index. Every generation up to there waits for an operator,
	// so retention need not examine it again.
	DeadLettered, Expired string
	// OrphanedAt is when the lane last became Orphaned, or 0 if that was before apply version 14.
	OrphanedAt policy.Time
}

// Place returns the place for one of the two states.
func (k *KeptFailures) Place(s GenerationState) *string {
	if s == StateExpired {
		return &k.Expired
	}
	return &k.DeadLettered
}

// Through returns a time up to which all generations that ended in a state are before its place, or 0.
func (k *KeptFailures) Through(s GenerationState) policy.Time {
	place := *k.Place(s)
	if len(place) != TerminalPlaceLen {
		return 0
	}
	return TimeFromOrdered(Uint64At([]byte(place))).Add(-1)
}

func (e *Encoder) keptFailures(k *KeptFailures) {
	e.Optional(tagKeptDeadLetters, []byte(k.DeadLettered))
	e.Optional(tagKeptExpired, []byte(k.Expired))
	e.optionalUint(tagOrphanedAt, uint64(k.OrphanedAt))
}

func (d *Decoder) keptFailures() KeptFailures {
	return KeptFailures{
		DeadLettered: string(d.Optional(tagKeptDeadLetters)),
		Expired:      string(d.Optional(tagKeptExpired)),
		OrphanedAt:   policy.Time(d.optionalUint(tagOrphanedAt, uint64(policy.MaxTime))),
	}
}
