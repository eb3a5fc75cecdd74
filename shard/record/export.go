package record

import (
	"fmt"

	"github.com/sealane/sealane/policy"
)

// Export is the obligation to deliver one dead letter to another destination. Its attempts have numbers and evidence as
// a message's do, but only the first and the last one are kept, with counts of the others, so a target that is down for
// weeks does not make the record grow.
type Export struct {
	ID           MessageID
	Generation   uint32
	State        ExportState
	Source       LaneID // the lane of the dead letter
	Lane         LaneID // the export lane that sends it
	BeganAt      policy.Time
	BeganIndex   uint64
	PayloadBytes uint64

	NextAt     policy.Time // when the next attempt is due; 0 if none is waiting
	NextReason string
	Waiting    bool // the export is in the due index

	Attempts     uint32 // admitted
	Counted      uint32 // settlements that count towards a finite budget
	NotPublished uint32
	Unknown      uint32 // attempts whose outcome is UNKNOWN
	First        *ExportAttempt
	Last         *ExportAttempt
	Late         *LateExport

	SettledAt    policy.Time // when the dead letter stopped being held
	SettledIndex uint64
	// Actor, Reason and OperationID are set if an operator gave the export up.
	Actor, Reason, OperationID string
}

// ExportAttempt is one admitted attempt of an export. Version is the version of the receiving destination that it was
// sent under.
type ExportAttempt struct {
	Version uint64
	Attempt
}

// LateExport is evidence, received after an attempt had its outcome, that the attempt was published.
type LateExport struct {
	Attempt uint32
	Outcome Outcome
	At      policy.Time
	Index   uint64
}

// InFlight reports whether an attempt has no outcome yet.
func (x *Export) InFlight() bool { return x.Last != nil && !x.Last.Settled }

// ExportState is the state of a dead letter's export. It never changes the dead letter. Numbers are part of the state
// format.
type ExportState uint8

// States. A dead letter is held, payload and record, while its export is PENDING or UNCERTAIN.
const (
	// ExportNotConfigured means that the destination named no export when the generation failed. It has no record.
	ExportNotConfigured ExportState = 1
	// ExportPending means that the target certainly does not have the dead letter. An attempt is due, in flight or
	// waiting.
	ExportPending ExportState = 2
	// ExportPublished means that the target has the dead letter, with evidence.
	ExportPublished ExportState = 3
	// ExportUncertain means that the target may have the dead letter, which is sent again under the same export ID.
	ExportUncertain ExportState = 4
	// ExportFailedPermanent means that the attempt limit is used up, and the target certainly lacks the dead letter.
	ExportFailedPermanent ExportState = 5
	// ExportAbandoned means that a named operation gave the export up.
	ExportAbandoned ExportState = 6
)

var exportStateNames = [...]string{
	"EXPORT_STATE_UNSPECIFIED", "NOT_CONFIGURED", "PENDING", "PUBLISHED", "UNCERTAIN", "FAILED_PERMANENT", "ABANDONED",
}

func (s ExportState) String() string {
	return policy.NameOf(s, exportStateNames[:], exportStateNames[0])
}

// Held reports whether the dead letter is protected from retention and purge.
func (s ExportState) Held() bool { return s == ExportPending || s == ExportUncertain }

// ExportSlots is where the slot numbers of export lanes begin, far above those of a destination's own lanes.
const ExportSlots = 1 << 31

// ExportTarget is the one target of an export lane: whatever the newest version of the destination names.
const ExportTarget TargetID = 1

// NextDeadLettered is the Export.NextReason of an export's first attempt.
const NextDeadLettered = "DEAD_LETTERED"

// GetExport reads the export of a dead letter. It returns nil if none was configured.
func GetExport(r Reader, ref Ref) (*Export, error) {
	b, ok, err := r.Get(ExportKey(ref.ID.Local(), ref.Generation))
	if err != nil || !ok {
		return nil, err
	}
	return DecodeExport(b)
}

func EncodeExport(x *Export) []byte {
	e := NewRecord(512)
	e.Raw(x.ID[:])
	e.U32(x.Generation)
	e.byte(byte(x.State))
	e.U32(uint32(x.Source))
	e.U32(uint32(x.Lane))
	e.Time(x.BeganAt)
	e.Uint(x.BeganIndex)
	e.Uint(x.PayloadBytes)
	e.Time(x.NextAt)
	e.Text(x.NextReason)
	e.Bool(x.Waiting)
	e.U32(x.Attempts)
	e.U32(x.Counted)
	e.U32(x.NotPublished)
	e.U32(x.Unknown)
	e.exportAttempt(x.First)
	e.exportAttempt(x.Last)
	e.Bool(x.Late != nil)
	if l := x.Late; l != nil {
		e.U32(l.Attempt)
		e.outcome(&l.Outcome)
		e.Time(l.At)
		e.Uint(l.Index)
	}
	e.Time(x.SettledAt)
	e.Uint(x.SettledIndex)
	e.Text(x.Actor)
	e.Text(x.Reason)
	e.Text(x.OperationID)
	return e.B
}

func DecodeExport(b []byte) (*Export, error) {
	d := OpenRecord("export", b)
	x := &Export{}
	d.Fixed(x.ID[:])
	x.Generation = d.U32()
	x.State = ExportState(d.byte())
	x.Source = LaneID(d.U32())
	x.Lane = LaneID(d.U32())
	x.BeganAt = d.Time()
	x.BeganIndex = d.Uint()
	x.PayloadBytes = d.Uint()
	x.NextAt = d.Time()
	x.NextReason = d.Text()
	x.Waiting = d.Bool()
	x.Attempts = d.U32()
	x.Counted = d.U32()
	x.NotPublished = d.U32()
	x.Unknown = d.U32()
	x.First = d.exportAttempt()
	x.Last = d.exportAttempt()
	if d.Bool() {
		x.Late = &LateExport{
			Attempt: d.U32(),
			Outcome: d.outcome(),
			At:      d.Time(),
			Index:   d.Uint(),
		}
	}
	x.SettledAt = d.Time()
	x.SettledIndex = d.Uint()
	x.Actor = d.Text()
	x.Reason = d.Text()
	x.OperationID = d.Text()
	if x.State < ExportPending || x.State > ExportAbandoned {
		d.fail("state %d is not known", x.State)
	}
	return x, d.Finish()
}

// exportAttempt appends an attempt's own record as a field, or an empty field.
func (e *Encoder) exportAttempt(a *ExportAttempt) {
	if a == nil {
		e.embed(nil)
		return
	}
	e.embed(EncodeAttempt(nil, &a.Attempt))
	e.Uint(a.Version)
}

func (d *Decoder) exportAttempt() *ExportAttempt {
	b := d.embedded()
	if len(b) == 0 {
		return nil
	}
	a, err := DecodeAttempt(b)
	if err != nil {
		d.fail("%v", err)
		return nil
	}
	return &ExportAttempt{Version: d.Uint(), Attempt: *a}
}

// ExportSlot is the slot number of a shard's export lanes. Each shard has at most one for a destination, so that
// destination and slot name one lane in the whole cluster.
func ExportSlot(shard uint16) uint32 { return ExportSlots + uint32(shard) }

// ExportShard reports whether a slot number is that of an export lane, and of which shard.
func ExportShard(slot uint32) (shard uint16, ok bool) {
	return uint16(slot), slot >= ExportSlots && slot <= ExportSlots+1<<16-1
}

// ExportPrefix begins every ExportName.
const ExportPrefix = "exp_"

// ExportName is what an export is sent under in place of the message ID. With the generation it makes the ExportID.
func ExportName(id MessageID) string { return ExportPrefix + id.String()[len(IDPrefix):] }

// ExportID identifies the export of one dead letter. It is the same for every attempt.
func ExportID(r Ref) string { return fmt.Sprintf("%s-%d", ExportName(r.ID), r.Generation) }

// ExportPauseID is the ID of the step that pauses a new export lane because its destination is paused.
func ExportPauseID(destination string) string { return "/exports/" + destination }
