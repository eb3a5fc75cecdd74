package logcodec

import (
	"errors"

	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

func controlToLog(c *command.ControlStep) *logv1.ControlStep {
	return &logv1.ControlStep{
		OperationId:      c.OperationID,
		Hash:             c.Hash[:],
		Actor:            c.Actor,
		Reason:           c.Reason,
		Action:           logv1.ControlAction(c.Action),
		Namespace:        c.Namespace,
		Step:             c.Step,
		Max:              c.Max,
		End:              c.End,
		Selection:        selectionToLog(&c.Selection),
		DryRun:           c.DryRun,
		AllowDuplicate:   c.AllowDuplicate,
		IgnoreExpireAt:   c.IgnoreExpireAt,
		Version:          c.Version,
		Verdict:          logv1.ResolveVerdict(c.Verdict),
		Evidence:         c.Evidence,
		Missed:           missedToLog(c.Missed),
		SeekTo:           c.SeekTo,
		Confirms:         c.Confirms,
		IncludeHeld:      c.IncludeHeld,
		IncludeRestored:  c.IncludeRestored,
		Party:            uint32(c.Party),
		Epoch:            c.Epoch,
		Erase:            eraseToLog(c.Erase),
		Entries:          command.PackEntries(c.Entries),
		IncludeDelivered: c.IncludeDelivered,
	}
}

func eraseToLog(e command.EntryToErase) *logv1.EntryToErase {
	if e == (command.EntryToErase{}) {
		return nil
	}
	return &logv1.EntryToErase{Partition: e.Partition, Offset: e.Offset, AsOf: int64(e.AsOf)}
}

func selectionToLog(s *command.Selection) *logv1.ControlSelection {
	m := &logv1.ControlSelection{
		Generation:   s.Generation,
		Attempt:      s.Attempt,
		Destination:  s.Destination,
		Slots:        s.Slots,
		State:        logv1.GenerationState(s.State),
		Reason:       uint32(s.Reason),
		ErrorClass:   s.ErrorClass,
		FailedAfter:  int64(s.FailedAfter),
		FailedBefore: int64(s.FailedBefore),
		FromVersion:  s.FromVersion,
		Error:        s.Error,
		EventType:    s.EventType,
		ErrorHash:    s.ErrorHash,
		CauseHash:    s.CauseHash,
		DeliverAfter: int64(s.DeliverAfter),
	}
	for i := range s.Messages {
		m.Messages = append(m.Messages, s.Messages[i][:])
	}
	return m
}

func controlFromLog(m *logv1.ControlStep) (*command.ControlStep, error) {
	if err := known(m, m.Action, m.Verdict); err != nil {
		return nil, err
	}
	var erase command.EntryToErase
	if e := m.Erase; e != nil {
		if err := known(e); err != nil {
			return nil, err
		}
		erase = command.EntryToErase{Partition: e.Partition, Offset: e.Offset, AsOf: timeOf(e.AsOf)}
	}
	hash, err := hashOf(m.Hash)
	if err != nil {
		return nil, err
	}
	missed, err := missedFromLog(m.Missed)
	if err != nil {
		return nil, err
	}
	entries, err := command.UnpackEntries(m.Entries)
	if err != nil {
		return nil, errors.Join(ErrMalformed, err)
	}
	s, err := selectionFromLog(m.Selection)
	return &command.ControlStep{
		OperationID:      m.OperationId,
		Hash:             hash,
		Actor:            m.Actor,
		Reason:           m.Reason,
		Action:           record.ControlAction(m.Action),
		Namespace:        m.Namespace,
		Step:             m.Step,
		Max:              m.Max,
		End:              m.End,
		Selection:        s,
		DryRun:           m.DryRun,
		AllowDuplicate:   m.AllowDuplicate,
		IgnoreExpireAt:   m.IgnoreExpireAt,
		Version:          m.Version,
		Missed:           missed,
		Verdict:          command.ResolveVerdict(m.Verdict),
		Evidence:         m.Evidence,
		SeekTo:           m.SeekTo,
		Confirms:         m.Confirms,
		IncludeHeld:      m.IncludeHeld,
		IncludeRestored:  m.IncludeRestored,
		Party:            record.Party(m.Party),
		Epoch:            m.Epoch,
		Erase:            erase,
		Entries:          entries,
		IncludeDelivered: m.IncludeDelivered,
	}, err
}

func selectionFromLog(m *logv1.ControlSelection) (command.Selection, error) {
	if m == nil {
		return command.Selection{}, nil
	}
	s := command.Selection{
		Generation:   m.Generation,
		Attempt:      m.Attempt,
		Destination:  m.Destination,
		Slots:        m.Slots,
		State:        record.GenerationState(m.State),
		Reason:       record.TerminalReason(m.Reason),
		ErrorClass:   m.ErrorClass,
		FailedAfter:  timeOf(m.FailedAfter),
		FailedBefore: timeOf(m.FailedBefore),
		FromVersion:  m.FromVersion,
		Error:        m.Error,
		EventType:    m.EventType,
		ErrorHash:    m.ErrorHash,
		CauseHash:    m.CauseHash,
		DeliverAfter: timeOf(m.DeliverAfter),
	}
	// Releases up to 0.10 proposed any reason that a caller sent. The state machine rejects a reason that it cannot
	// select by, whereas an error here would stop the shard at that entry for good.
	err := errors.Join(known(m, m.State), oneByte(m.Reason))
	for _, b := range m.Messages {
		id, bad := idOf(m, b)
		s.Messages = append(s.Messages, id)
		err = errors.Join(err, bad)
	}
	return s, err
}
