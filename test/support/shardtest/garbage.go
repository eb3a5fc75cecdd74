package shardtest

import (
	"crypto/sha256"
	"strings"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Garbage generates a command of a known kind that no leader would propose: it has foreign IDs, numbers out of range,
// or texts over their limits. The state machine must refuse the command and go on.
func (t *Traffic) Garbage() command.Command {
	id := t.garbageID()
	generation := uint32(t.garbageInt())
	attempt := uint32(t.garbageInt())
	switch t.pick(12) {
	case 10:
		return &command.ExportAdmit{ID: id, Generation: generation, Attempt: attempt, Version: uint64(t.garbageInt())}
	case 11:
		return &command.ExportOutcome{ID: id, Generation: generation, Attempt: attempt, Outcome: t.anyOutcome()}
	case 0:
		return &command.Admit{ID: id, Generation: generation, Attempt: attempt}
	case 1:
		return &command.RecordOutcome{ID: id, Generation: generation, Attempt: attempt, Outcome: record.Outcome{
			SideEffect:    policy.SideEffect(t.pick(256)),
			Disposition:   policy.Disposition(t.pick(256)),
			HasRetryAfter: true,
			RetryAfter:    time.Duration(t.garbageInt()),
		}}
	case 2:
		return &command.AttachEvidence{
			ID:         id,
			Generation: generation,
			Attempt:    attempt,
			SideEffect: policy.SideEffect(t.pick(256)),
			Actor:      t.garbageText(),
		}
	case 3:
		return &command.Cancel{ID: id, Generation: generation, Reason: t.garbageText()}
	case 4:
		return &command.Reschedule{
			ID:         id,
			Generation: generation,
			DeliverAt:  policy.Time(t.garbageInt()),
			ExpireAt:   policy.Time(t.garbageInt()),
			RequestID:  t.garbageText(),
		}
	case 5:
		return &command.Expire{ID: id, Generation: generation}
	case 6:
		return &command.LaneEvent{
			Lane:   record.LaneID(t.garbageInt()),
			Target: record.TargetID(t.pick(3)),
			Event:  command.LaneEventKind(t.pick(256)),
			Detail: t.garbageText(),
		}
	case 7:
		return &command.Trim{
			Lane:   record.LaneID(t.garbageInt()),
			State:  record.GenerationState(t.pick(256)),
			Before: policy.Time(t.garbageInt()),
			Max:    uint32(t.garbageInt()),
		}
	case 8:
		return &command.ControlStep{
			OperationID:    t.garbageText(),
			Actor:          t.garbageText(),
			Reason:         t.garbageText(),
			Action:         record.ControlAction(1 + t.pick(int(record.ActionAbandonExport))),
			Namespace:      t.garbageText(),
			Step:           uint32(t.garbageInt()),
			Max:            uint32(t.garbageInt()),
			End:            t.oneIn(4),
			DryRun:         t.oneIn(4),
			AllowDuplicate: t.oneIn(2),
			Version:        uint64(t.garbageInt()),
			Verdict:        command.ResolveVerdict(t.pick(256)),
			Selection:      t.garbageSelection(id, generation, attempt),
		}
	}
	payload := []byte(t.garbageText())
	return &command.Submit{
		ID:             id,
		Namespace:      t.garbageText(),
		Destination:    t.garbageText(),
		Slot:           uint32(t.garbageInt()),
		OrderingKey:    t.garbageText(),
		IdempotencyKey: t.garbageText(),
		ContentType:    t.garbageText(),
		Attributes:     make([]record.Attribute, t.pick(100)),
		Payload:        payload,
		PayloadHash:    sha256.Sum256(payload),
		DeliverAt:      policy.Time(t.garbageInt()),
		ExpireAt:       policy.Time(t.garbageInt()),
	}
}

func (t *Traffic) garbageSelection(id record.MessageID, generation, attempt uint32) command.Selection {
	s := command.Selection{
		Destination:  t.garbageText(),
		State:        record.GenerationState(t.pick(10)),
		Reason:       record.TerminalReason(t.pick(16)),
		ErrorClass:   t.garbageText(),
		FailedAfter:  policy.Time(t.garbageInt()),
		FailedBefore: policy.Time(t.garbageInt()),
		FromVersion:  uint64(t.garbageInt()),
	}
	if t.oneIn(2) {
		s.Slots = []uint32{uint32(t.garbageInt()), 0}
	}
	if t.oneIn(2) {
		s.Messages = []record.MessageID{id}
		s.Generation = generation
		s.Attempt = attempt
	}
	return s
}

// Stop generates a command that must stop a shard: of a kind, or with an action, that this build does not know.
func (t *Traffic) Stop() command.Command {
	if t.oneIn(4) {
		return nil
	}
	return &command.ControlStep{
		OperationID: "unknown",
		Action:      record.ActionRecover + 10 + record.ControlAction(t.pick(200)),
		Step:        1,
	}
}

func (t *Traffic) garbageID() record.MessageID {
	id := t.someID()
	switch t.pick(5) {
	case 0:
		return record.MessageID{}
	case 1, 2: // the local part of a real ID, possibly with another shard or incarnation
		var random [10]byte
		local := id.Local()
		copy(random[:], local[6:])
		return record.NewMessageID(Incarnation+uint64(t.pick(2)), ShardNumber+uint16(t.pick(2)), id.UnixMillis(), random)
	case 3:
		return record.NewMessageID(Incarnation, ShardNumber, 0, [10]byte{7})
	}
	return id
}

func (t *Traffic) garbageInt() int64 {
	values := []int64{0, 1, 2, 3, -1, 1 << 31, 1<<32 - 1, 1<<63 - 1, -1 << 63}
	return values[t.pick(len(values))]
}

func (t *Traffic) garbageText() string {
	switch t.pick(5) {
	case 0:
		return ""
	case 1:
		return strings.Repeat("x", 255)
	case 2:
		return strings.Repeat("é", 4000)
	case 3:
		return "\x00\xff\xfe"
	}
	return "default"
}
