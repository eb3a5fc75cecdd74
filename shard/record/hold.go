package record

import (
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// DefaultNamespace is the one namespace that is not a customer's.
const DefaultNamespace = "default"

var defaultLifetime = policy.DefaultRetry().Lifetime

// HoldTime counts the holds of one level; package hold explains the levels.
// It must be brought up to date before each start and end of a hold.
type HoldTime struct {
	Total time.Duration
	At    policy.Time // when Total was brought up to date, on the clock of the outer level; 0 means ShardHolds.From
}

// ShardHolds is the part of ShardMeta that counts holds.
type ShardHolds struct {
	// From is the time from which a hold counts if it began before apply version 14. It is 0 before that version.
	From policy.Time
	// Skew is how far the shard clock was set back in all. Adding it gives a clock on which no count falls.
	Skew       time.Duration
	Cluster    HoldTime
	Restored   bool // the shard was restored from a backup, and no leader has tried to send or expire anything since
	Namespaces bool // a namespace has had a HoldTime, so a reader must look for one
}

// LaneHolds is the part of LaneRecord that counts holds.
type LaneHolds struct {
	Operator HoldTime
	Own      HoldTime // disabled, switched off, or paused by the customer
}

// GenerationHolds has the values of hold.Sum that a generation measures from.
type GenerationHolds struct {
	Credited     time.Duration // Total when the lifetime began, or when holds were last added to the deadline
	Platform     time.Duration // Platform when the generation was created
	FirstAttempt time.Duration // Total when the first attempt was admitted
	// ByDefault says that the deadline comes from the default lifetime, although the generation has since moved to a
	// version with a written one.
	ByDefault bool
}

// PausedByPlatform reports whether the platform has paused the lane, as opposed to its customer.
func (l *LaneRecord) PausedByPlatform() bool {
	return l.PausedByOperator() && !l.GateParty.IsCustomer(l.GateActor)
}

// HasDefaultLifetime reports whether nobody has chosen a version's lifetime. A version from before apply version 14
// does not say what was written, so its value decides.
func (d *Destination) HasDefaultLifetime() bool {
	return d.Retry.Lifetime == defaultLifetime && d.Written&WrittenLifetime == 0 && !stream.IsSubscription(d.Name)
}

// ByDefaultLifetime reports whether a generation's deadline comes from the default lifetime.
func (g *Generation) ByDefaultLifetime(pinned *Destination) bool {
	return g.DeadlineByLifetime && g.HasDeadline() && (g.Holds.ByDefault || pinned.HasDefaultLifetime())
}

// HoldKey is the key of a namespace's HoldTime.
func HoldKey(namespace string) []byte { return NewKey(KeyHold).Text(namespace) }

func EncodeHoldTime(h *HoldTime) []byte {
	e := NewRecord(24)
	e.dur(h.Total)
	e.Time(h.At)
	return e.B
}

func DecodeHoldTime(b []byte) (*HoldTime, error) {
	d := OpenRecord("held time", b)
	h := &HoldTime{Total: d.dur(), At: d.Time()}
	return h, d.Finish()
}

func (e *Encoder) holdTime(tag fieldTag, h *HoldTime) {
	e.optionalUints(tag, uint64(h.Total), uint64(h.At))
}

func (d *Decoder) holdTime(tag fieldTag) HoldTime {
	var total, at uint64
	d.optionalUints(tag, &total, &at)
	return HoldTime{Total: time.Duration(total), At: policy.Time(at)}
}

func (e *Encoder) shardHolds(h *ShardHolds) {
	e.optionalUints(tagHoldsFrom, uint64(h.From), uint64(h.Skew))
	e.holdTime(tagOuterHold, &h.Cluster)
	e.optionalBool(tagRestoredHold, h.Restored)
	e.optionalBool(tagNamespaceHolds, h.Namespaces)
}

func (d *Decoder) shardHolds() ShardHolds {
	var from, skew uint64
	d.optionalUints(tagHoldsFrom, &from, &skew)
	return ShardHolds{
		From:       policy.Time(from),
		Skew:       time.Duration(skew),
		Cluster:    d.holdTime(tagOuterHold),
		Restored:   d.optionalBool(tagRestoredHold),
		Namespaces: d.optionalBool(tagNamespaceHolds),
	}
}

func (e *Encoder) generationHolds(h *GenerationHolds) {
	e.optionalUints(tagHoldsSeen, uint64(h.Credited), uint64(h.Platform), uint64(h.FirstAttempt))
	e.optionalBool(tagByDefault, h.ByDefault)
}

func (d *Decoder) generationHolds() GenerationHolds {
	var credited, platform, first uint64
	d.optionalUints(tagHoldsSeen, &credited, &platform, &first)
	return GenerationHolds{
		Credited:     time.Duration(credited),
		Platform:     time.Duration(platform),
		FirstAttempt: time.Duration(first),
		ByDefault:    d.optionalBool(tagByDefault),
	}
}
