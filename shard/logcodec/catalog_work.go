package logcodec

import (
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// workToLog encodes the Work of an operation. It leaves out the kind, which the enclosing command carries, and the
// fields that the control group fills in at apply.
func workToLog(w *controlops.Work) *logv1.OperationWork {
	if w == nil {
		return nil
	}
	m := &logv1.OperationWork{
		Namespace:        w.Namespace,
		Destination:      w.Destination,
		Slot:             w.Slot,
		AllSlots:         w.AllSlots,
		Messages:         controlops.PackIDs(w.Messages),
		Generation:       w.Generation,
		Attempt:          w.Attempt,
		Verdict:          uint32(w.Verdict),
		Evidence:         w.Evidence,
		Version:          w.Version,
		FromVersion:      w.FromVersion,
		Rate:             w.Rate,
		AllowDuplicate:   w.AllowDuplicate,
		IgnoreExpireAt:   w.IgnoreExpireAt,
		DryRun:           w.DryRun,
		SeekTo:           w.SeekTo,
		Confirms:         w.Confirms,
		IncludeHeld:      w.IncludeHeld,
		IncludeRestored:  w.IncludeRestored,
		Party:            uint32(w.Party),
		Part:             w.Part,
		Force:            w.Force,
		SkipMissed:       w.SkipMissed,
		Missed:           missedToLog(w.Missed),
		Offset:           w.Offset,
		AsOf:             int64(w.AsOf),
		Urgent:           w.Urgent,
		Entries:          command.PackEntries(w.Entries),
		NextPage:         w.NextPage,
		IncludeDelivered: w.IncludeDelivered,
		Unrelayed:        w.Unrelayed,
		Dropped:          w.Dropped,
	}
	if f := w.Filter; f != (controlops.Filter{}) {
		m.Filter = &logv1.OperationFilter{
			Destination:  f.Destination,
			Reason:       uint32(f.Reason),
			ErrorClass:   f.ErrorClass,
			Error:        f.Error,
			EventType:    f.EventType,
			ErrorHash:    f.ErrorHash,
			CauseHash:    f.CauseHash,
			DeliverAfter: int64(f.DeliverAfter),
			FailedAfter:  int64(f.FailedAfter),
			FailedBefore: int64(f.FailedBefore),
			State:        uint32(f.State),
		}
	}
	return m
}

func workFromLog(kind controlops.Kind, m *logv1.OperationWork) (*controlops.Work, error) {
	if m == nil {
		return nil, nil
	}
	if err := known(m); err != nil {
		return nil, err
	}
	if err := known(m.GetFilter()); err != nil {
		return nil, err
	}
	ids, err := controlops.UnpackIDs(m.Messages)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	entries, err := command.UnpackEntries(m.Entries)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	missed, err := missedFromLog(m.Missed)
	if err != nil {
		return nil, err
	}
	f := m.GetFilter()
	if m.Verdict > 0xff || f.GetReason() > 0xff || f.GetState() > 0xff {
		return nil, fmt.Errorf("%w: a number of an operation's parameters", ErrUnknown)
	}
	return &controlops.Work{
		Kind:        kind,
		Namespace:   m.Namespace,
		Destination: m.Destination,
		Slot:        m.Slot,
		AllSlots:    m.AllSlots,
		Messages:    ids,
		Filter: controlops.Filter{
			Destination:  f.GetDestination(),
			Reason:       record.TerminalReason(f.GetReason()),
			ErrorClass:   f.GetErrorClass(),
			Error:        f.GetError(),
			EventType:    f.GetEventType(),
			ErrorHash:    f.GetErrorHash(),
			CauseHash:    f.GetCauseHash(),
			DeliverAfter: policy.Time(f.GetDeliverAfter()),
			FailedAfter:  policy.Time(f.GetFailedAfter()),
			FailedBefore: policy.Time(f.GetFailedBefore()),
			State:        record.GenerationState(f.GetState()),
		},
		Generation:       m.Generation,
		Attempt:          m.Attempt,
		Verdict:          command.ResolveVerdict(m.Verdict),
		Evidence:         m.Evidence,
		Version:          m.Version,
		FromVersion:      m.FromVersion,
		Rate:             m.Rate,
		AllowDuplicate:   m.AllowDuplicate,
		IgnoreExpireAt:   m.IgnoreExpireAt,
		DryRun:           m.DryRun,
		SeekTo:           m.SeekTo,
		Confirms:         m.Confirms,
		IncludeHeld:      m.IncludeHeld,
		IncludeRestored:  m.IncludeRestored,
		Party:            record.Party(m.Party),
		Part:             m.Part,
		Force:            m.Force,
		SkipMissed:       m.SkipMissed,
		Missed:           missed,
		Offset:           m.Offset,
		AsOf:             policy.Time(m.AsOf),
		Urgent:           m.Urgent,
		Entries:          entries,
		NextPage:         m.NextPage,
		IncludeDelivered: m.IncludeDelivered,
		Unrelayed:        m.Unrelayed,
		Dropped:          m.Dropped,
	}, nil
}

func recordTargetsFromLog(m *logv1.RecordTargets) (*catalog.RecordTargets, error) {
	if err := known(m); err != nil {
		return nil, err
	}
	c := &catalog.RecordTargets{ID: m.Id, ExpectVersion: m.ExpectVersion}
	for _, t := range m.Targets {
		target, err := targetFromOperationLog(t)
		if err != nil {
			return nil, err
		}
		c.Targets = append(c.Targets, *target)
	}
	return c, nil
}
