package logcodec

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// ErrUnknown is returned for bytes that hold a command, a field or a value that this build does not know. The shard
// must stop at that log entry until a newer build can read it.
var ErrUnknown = errors.New("logcodec: command is not known to this build")

// ErrMalformed is returned for bytes that are not a command at all, or that hold a damaged field such as an invalid
// message ID. Append returns it for a text that is not UTF-8 in one of the commands that every delivery goes through
// (see frequent.go).
var ErrMalformed = errors.New("logcodec: malformed command")

// Append appends the encoding of a shard's command to dst.
func Append(dst []byte, c command.Command) ([]byte, error) {
	f := frequents.Get().(*frequent)
	defer f.free()
	if body := f.toLog(c); body != nil {
		return appendFrequent(dst, c.Kind(), body)
	}
	m, err := toLog(c)
	if err != nil {
		return dst, err
	}
	return proto.MarshalOptions{}.MarshalAppend(dst, m)
}

// Decode decodes one command of a shard. The result shares no memory with b.
func Decode(b []byte) (command.Command, error) {
	if c, ok := decodeFrequent(b); ok {
		return c, nil
	}
	return decodeGeneral(b)
}

// KindOf returns the kind of a command that Append encoded, without decoding the command. An encoded command is a
// single protobuf field whose number is the kind. KindOf returns 0 if b does not begin with a field number that fits a
// Kind.
func KindOf(b []byte) record.Kind {
	number, _, n := protowire.ConsumeTag(b)
	if kind := record.Kind(number); n > 0 && protowire.Number(kind) == number {
		return kind
	}
	return 0
}

func decodeGeneral(b []byte) (command.Command, error) {
	var m logv1.Command
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if len(m.ProtoReflect().GetUnknown()) > 0 {
		return nil, fmt.Errorf("%w: unknown kind", ErrUnknown)
	}
	return fromLog(&m)
}

func toLog(c command.Command) (*logv1.Command, error) {
	switch c := c.(type) {
	case *command.Cancel:
		v := &logv1.Cancel{Id: c.ID[:], Generation: c.Generation, Reason: c.Reason, Party: uint32(c.Party)}
		return &logv1.Command{Kind: &logv1.Command_Cancel{Cancel: v}}, nil
	case *command.Reschedule:
		return &logv1.Command{Kind: &logv1.Command_Reschedule{Reschedule: &logv1.Reschedule{
			Id:         c.ID[:],
			Generation: c.Generation,
			DeliverAt:  int64(c.DeliverAt),
			ExpireAt:   int64(c.ExpireAt),
			RequestId:  c.RequestID,
		}}}, nil
	case *command.InstallDestination:
		return &logv1.Command{Kind: &logv1.Command_InstallDestination{InstallDestination: &logv1.InstallDestination{
			Destination: destinationToLog(&c.Destination), Epoch: c.Epoch,
		}}}, nil
	case *command.AttachEvidence:
		return &logv1.Command{Kind: &logv1.Command_AttachEvidence{AttachEvidence: evidenceCommandToLog(c)}}, nil
	case *command.Expire:
		return &logv1.Command{
			Kind: &logv1.Command_Expire{Expire: &logv1.Expire{Id: c.ID[:], Generation: c.Generation}},
		}, nil
	case *command.LaneEvent:
		return &logv1.Command{Kind: &logv1.Command_LaneEvent{LaneEvent: &logv1.LaneEvent{
			Lane:             uint32(c.Lane),
			Target:           uint32(c.Target),
			Event:            logv1.LaneEventKind(c.Event),
			ErrorClass:       c.ErrorClass,
			Detail:           c.Detail,
			PreviousIdentity: c.PreviousIdentity,
			Mark:             c.Mark,
			Limitations:      c.Limitations,
		}}}, nil
	case *command.ExportAdmit:
		return &logv1.Command{Kind: &logv1.Command_ExportAdmit{ExportAdmit: &logv1.ExportAdmit{
			Id:                 c.ID[:],
			Generation:         c.Generation,
			Attempt:            c.Attempt,
			RequestHash:        c.RequestHash[:],
			DestinationVersion: c.Version,
		}}}, nil
	case *command.ExportOutcome:
		return &logv1.Command{Kind: &logv1.Command_ExportOutcome{ExportOutcome: &logv1.ExportOutcome{
			Id:         c.ID[:],
			Generation: c.Generation,
			Attempt:    c.Attempt,
			Outcome:    outcomeToLog(&logv1.Outcome{}, &logv1.Evidence{}, &c.Outcome),
		}}}, nil
	case *command.ControlStep:
		return &logv1.Command{Kind: &logv1.Command_ControlStep{ControlStep: controlToLog(c)}}, nil
	case *command.Trim:
		return &logv1.Command{Kind: &logv1.Command_Trim{Trim: &logv1.Trim{
			Lane:   uint32(c.Lane),
			State:  logv1.GenerationState(c.State),
			Before: int64(c.Before),
			Max:    c.Max,
			After:  c.After,
		}}}, nil
	case *command.RaiseVersion:
		return &logv1.Command{Kind: &logv1.Command_RaiseVersion{RaiseVersion: &logv1.RaiseShardVersion{To: c.To}}}, nil
	case *command.ResetClock:
		return &logv1.Command{
			Kind: &logv1.Command_ResetClock{ResetClock: &logv1.SetClockBack{Order: c.Order, To: int64(c.To)}},
		}, nil
	case *command.Reencrypt:
		return &logv1.Command{Kind: &logv1.Command_Reencrypt{Reencrypt: reencryptToLog(c.Replacements, c.Epoch)}}, nil
	case *command.Tick:
		return &logv1.Command{Kind: &logv1.Command_Tick{Tick: &logv1.Tick{}}}, nil
	}
	return cleanupToLog(c)
}

func fromLog(m *logv1.Command) (command.Command, error) {
	switch k := m.Kind.(type) {
	case *logv1.Command_Submit:
		return submitFromLog(&command.Submit{}, k.Submit)
	case *logv1.Command_Admit:
		return admitFromLog(&command.Admit{}, k.Admit)
	case *logv1.Command_RecordOutcome:
		return recordOutcomeFromLog(&command.RecordOutcome{}, k.RecordOutcome)
	case *logv1.Command_Cancel:
		id, err := idOf(k.Cancel, k.Cancel.Id)
		party := record.Party(k.Cancel.Party)
		return &command.Cancel{ID: id, Generation: k.Cancel.Generation, Reason: k.Cancel.Reason, Party: party}, err
	case *logv1.Command_Reschedule:
		return rescheduleFromLog(k.Reschedule)
	case *logv1.Command_InstallDestination:
		return installFromLog(k.InstallDestination)
	case *logv1.Command_AttachEvidence:
		return evidenceCommandFromLog(k.AttachEvidence)
	case *logv1.Command_Expire:
		id, err := idOf(k.Expire, k.Expire.Id)
		return &command.Expire{ID: id, Generation: k.Expire.Generation}, err
	case *logv1.Command_LaneEvent:
		v := k.LaneEvent
		return &command.LaneEvent{
			Lane:             record.LaneID(v.Lane),
			Target:           record.TargetID(v.Target),
			Event:            command.LaneEventKind(v.Event),
			ErrorClass:       v.ErrorClass,
			Detail:           v.Detail,
			PreviousIdentity: v.PreviousIdentity,
			Mark:             v.Mark,
			Limitations:      v.Limitations,
		}, known(v, v.Event)
	case *logv1.Command_ExportAdmit:
		return exportAdmitFromLog(k.ExportAdmit)
	case *logv1.Command_ExportOutcome:
		return exportOutcomeFromLog(k.ExportOutcome)
	case *logv1.Command_ControlStep:
		return byNameFromLog[command.ControlStep](k.ControlStep)
	case *logv1.Command_Trim:
		v := k.Trim
		return &command.Trim{
			Lane:   record.LaneID(v.Lane),
			State:  record.GenerationState(v.State),
			Before: timeOf(v.Before),
			Max:    v.Max,
			After:  v.After,
		}, known(v, v.State)
	case *logv1.Command_RaiseVersion:
		return &command.RaiseVersion{To: k.RaiseVersion.To}, known(k.RaiseVersion)
	case *logv1.Command_ResetClock:
		return &command.ResetClock{Order: k.ResetClock.Order, To: timeOf(k.ResetClock.To)}, known(k.ResetClock)
	case *logv1.Command_Reencrypt:
		all, err := replacementsFromLog[command.Replacement](k.Reencrypt)
		return &command.Reencrypt{Replacements: all, Epoch: k.Reencrypt.Epoch}, err
	case *logv1.Command_Tick:
		return &command.Tick{}, known(k.Tick)
	}
	return cleanupFromLog(m)
}

// known returns ErrUnknown if the protobuf message m has a field that this build does not know, or if one of values is
// not in its enumeration. A replica that ignored such a field or value could apply the command differently from a newer
// replica.
func known(m proto.Message, values ...protoreflect.Enum) error {
	r := m.ProtoReflect()
	if len(r.GetUnknown()) > 0 {
		return fmt.Errorf("%w: a field of %s", ErrUnknown, r.Descriptor().Name())
	}
	for _, v := range values {
		if v.Descriptor().Values().ByNumber(v.Number()) == nil {
			return fmt.Errorf("%w: %s %d of %s", ErrUnknown, v.Descriptor().Name(), v.Number(), r.Descriptor().Name())
		}
	}
	return nil
}

// knownPolicies calls known for the retry, uncertainty and circuit policies, which the destinations of the shards and
// of the control group both contain.
func knownPolicies(r *logv1.Retry, u *logv1.Uncertainty, c *logv1.Circuit) error {
	return errors.Join(known(r, r.GetJitter(), r.GetPreset()),
		known(u, u.GetOnUncertain(), u.GetWhenExhausted()), known(c))
}

// idOf checks that the protobuf message m has no unknown fields, and decodes the message ID b that m holds.
func idOf(m proto.Message, b []byte) (record.MessageID, error) {
	if err := known(m); err != nil {
		return record.MessageID{}, err
	}
	id, err := record.IDFromBytes(b)
	if err != nil {
		return id, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return id, nil
}

func hashOf(b []byte) (h [32]byte, err error) {
	if len(b) != len(h) {
		return h, fmt.Errorf("%w: hash of %d bytes, want %d", ErrMalformed, len(b), len(h))
	}
	copy(h[:], b)
	return h, nil
}
