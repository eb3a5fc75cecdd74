package logcodec

import (
	"cmp"
	"fmt"

	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// healthToLog encodes the commands about pauses, lane health and notifications. It passes any other command to
// streamToLog.
func healthToLog(c command.Command) (*logv1.Command, error) {
	m := &logv1.Command{}
	switch c := c.(type) {
	case *command.SetPauses:
		m.Kind = &logv1.Command_SetPauses{SetPauses: pausesToLog(c)}
	case *command.AdvanceHealth:
		m.Kind = &logv1.Command_AdvanceHealth{AdvanceHealth: &logv1.AdvanceHealth{
			Lane: uint32(c.Lane), Audience: uint32(c.Audience), Notification: int64(c.Notification), Refused: c.Refused,
		}}
	case *record.ReportHealth:
		m.Kind = &logv1.Command_ReportHealth{ReportHealth: &logv1.ReportHealth{
			Namespace:   c.Namespace,
			Destination: c.Destination,
			Slot:        c.Slot,
			At:          int64(c.At),
			Condition:   uint32(c.Condition),
			Cause:       uint32(c.Cause),
			Since:       int64(c.Since),
			ErrorClass:  c.ErrorClass,
			Detail:      c.Detail,
			Silent:      c.Silent,
		}}
	case *command.WakeRelay:
		m.Kind = &logv1.Command_WakeRelay{WakeRelay: &logv1.WakeRelay{
			Part: &logv1.Part{Namespace: c.Namespace, Key: c.Key, Partition: c.Partition},
		}}
	default:
		return streamToLog(c)
	}
	return m, nil
}

func healthFromLog(m *logv1.Command) (command.Command, error) {
	switch k := m.Kind.(type) {
	case *logv1.Command_SetPauses:
		return pausesFromLog(k.SetPauses)
	case *logv1.Command_AdvanceHealth:
		v := k.AdvanceHealth
		return &command.AdvanceHealth{
			Lane:         record.LaneID(v.Lane),
			Audience:     record.Audience(v.Audience),
			Notification: timeOf(v.Notification),
			Refused:      v.Refused,
		}, cmp.Or(known(v), oneByte(v.Audience))
	case *logv1.Command_ReportHealth:
		v := k.ReportHealth
		return &record.ReportHealth{
			Namespace:   v.Namespace,
			Destination: v.Destination,
			Slot:        v.Slot,
			At:          timeOf(v.At),
			Condition:   lane.Condition(v.Condition),
			Cause:       lane.DisabledCause(v.Cause),
			Since:       timeOf(v.Since),
			ErrorClass:  v.ErrorClass,
			Detail:      v.Detail,
			Silent:      v.Silent,
		}, cmp.Or(known(v), oneByte(v.Condition), oneByte(v.Cause))
	case *logv1.Command_WakeRelay:
		p := k.WakeRelay.GetPart()
		part := record.Part{Namespace: p.GetNamespace(), Key: p.GetKey(), Partition: p.GetPartition()}
		return &command.WakeRelay{Part: part}, cmp.Or(known(k.WakeRelay), known(p))
	}
	return streamFromLog(m)
}

// oneByte returns ErrUnknown for a number that does not fit the one-byte type to which it is converted.
func oneByte(n uint32) error {
	if n > 0xff {
		return fmt.Errorf("%w: the number %d", ErrUnknown, n)
	}
	return nil
}
