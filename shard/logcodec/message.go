package logcodec

import (
	"fmt"

	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

func timeOf(ns int64) policy.Time { return policy.Time(ns) }

func submitToLog(m *logv1.Submit, c *command.Submit) *logv1.Submit {
	*m = logv1.Submit{
		Id:             c.ID[:],
		Namespace:      c.Namespace,
		Destination:    c.Destination,
		Slot:           c.Slot,
		OrderingKey:    c.OrderingKey,
		IdempotencyKey: c.IdempotencyKey,
		ContentType:    c.ContentType,
		TraceParent:    c.TraceParent,
		Payload:        c.Payload,
		PayloadHash:    c.PayloadHash[:],
		DeliverAt:      int64(c.DeliverAt),
		ExpireAt:       int64(c.ExpireAt),
		SubmitBy:       int64(c.SubmitBy),
		Attributes:     pairsToLog(c.Attributes),
		Headers:        pairsToLog(c.Headers),
		TraceState:     c.TraceState,
		EpochLimit:     c.EpochLimit,
		LostAt:         int64(c.LostAt),
	}
	return m
}

func pairsToLog(list []record.Attribute) (out []*logv1.Attribute) {
	for _, a := range list {
		out = append(out, &logv1.Attribute{Name: a.Name, Value: a.Value})
	}
	return out
}

func pairsFromLog(list []*logv1.Attribute) (out []record.Attribute, err error) {
	for _, a := range list {
		if err := known(a); err != nil {
			return nil, err
		}
		out = append(out, record.Attribute{Name: a.Name, Value: a.Value})
	}
	return out, nil
}

func submitFromLog(c *command.Submit, m *logv1.Submit) (*command.Submit, error) {
	id, err := idOf(m, m.Id)
	if err != nil {
		return nil, err
	}
	hash, err := hashOf(m.PayloadHash)
	if err != nil {
		return nil, err
	}
	*c = command.Submit{
		ID: id, Namespace: m.Namespace, Destination: m.Destination, Slot: m.Slot, OrderingKey: m.OrderingKey,
		IdempotencyKey: m.IdempotencyKey, ContentType: m.ContentType, TraceParent: m.TraceParent, Payload: m.Payload,
		PayloadHash: hash, DeliverAt: timeOf(m.DeliverAt), ExpireAt: timeOf(m.ExpireAt), SubmitBy: timeOf(m.SubmitBy),
		TraceState: m.TraceState, EpochLimit: m.EpochLimit, LostAt: timeOf(m.LostAt),
	}
	c.Attributes, err = pairsFromLog(m.Attributes)
	if err != nil {
		return nil, err
	}
	c.Headers, err = pairsFromLog(m.Headers)
	return c, err
}

func rescheduleFromLog(m *logv1.Reschedule) (*command.Reschedule, error) {
	id, err := idOf(m, m.Id)
	return &command.Reschedule{
		ID:         id,
		Generation: m.Generation,
		DeliverAt:  timeOf(m.DeliverAt),
		ExpireAt:   timeOf(m.ExpireAt),
		RequestID:  m.RequestId,
	}, err
}

func admitFromLog(c *command.Admit, m *logv1.Admit) (*command.Admit, error) {
	id, err := idOf(m, m.Id)
	if err != nil {
		return nil, err
	}
	hash, err := hashOf(m.RequestHash)
	*c = command.Admit{
		ID: id, Generation: m.Generation, Attempt: m.Attempt, RequestHash: hash, Version: m.Version,
		CredentialsVersion: m.CredentialsVersion, Checkpoint: m.Checkpoint, PublishedTo: record.LaneID(m.PublishedTo),
	}
	return c, err
}

func recordOutcomeFromLog(c *command.RecordOutcome, m *logv1.RecordOutcome) (*command.RecordOutcome, error) {
	id, err := idOf(m, m.Id)
	if err != nil {
		return nil, err
	}
	o, err := outcomeFromLog(m.Outcome)
	*c = command.RecordOutcome{ID: id, Generation: m.Generation, Attempt: m.Attempt, Outcome: o}
	return c, err
}

func exportAdmitFromLog(m *logv1.ExportAdmit) (*command.ExportAdmit, error) {
	id, err := idOf(m, m.Id)
	if err != nil {
		return nil, err
	}
	hash, err := hashOf(m.RequestHash)
	return &command.ExportAdmit{
		ID: id, Generation: m.Generation, Attempt: m.Attempt, Version: m.DestinationVersion, RequestHash: hash,
	}, err
}

func exportOutcomeFromLog(m *logv1.ExportOutcome) (*command.ExportOutcome, error) {
	id, err := idOf(m, m.Id)
	if err != nil {
		return nil, err
	}
	o, err := outcomeFromLog(m.Outcome)
	return &command.ExportOutcome{ID: id, Generation: m.Generation, Attempt: m.Attempt, Outcome: o}, err
}

func outcomeToLog(m *logv1.Outcome, e *logv1.Evidence, o *record.Outcome) *logv1.Outcome {
	*m = logv1.Outcome{
		SideEffect:    logv1.SideEffect(o.SideEffect),
		Disposition:   logv1.Disposition(o.Disposition),
		RetryAfter:    int64(o.RetryAfter),
		HasRetryAfter: o.HasRetryAfter,
		Evidence:      evidenceToLog(e, &o.Evidence),
	}
	return m
}

func outcomeFromLog(m *logv1.Outcome) (record.Outcome, error) {
	if m == nil {
		return record.Outcome{}, nil
	}
	o := record.Outcome{
		SideEffect:    policy.SideEffect(m.SideEffect),
		Disposition:   policy.Disposition(m.Disposition),
		RetryAfter:    duration(m.RetryAfter),
		HasRetryAfter: m.HasRetryAfter,
	}
	if err := known(m, m.SideEffect, m.Disposition); err != nil {
		return o, err
	}
	var err error
	o.Evidence, err = evidenceFromLog(m.Evidence)
	return o, err
}

func evidenceToLog(m *logv1.Evidence, e *record.Evidence) *logv1.Evidence {
	*m = logv1.Evidence{
		Rule:           e.Rule,
		Statement:      e.Statement,
		ErrorClass:     e.ErrorClass,
		Detail:         e.Detail,
		Status:         e.Status,
		RemoteAddr:     e.RemoteAddr,
		BytesWritten:   e.BytesWritten,
		At:             int64(e.At),
		Details:        e.Details.Encoded(),
		Body:           e.Body,
		DurationMicros: e.DurationMicros,
	}
	return m
}

func evidenceFromLog(m *logv1.Evidence) (record.Evidence, error) {
	if m == nil {
		return record.Evidence{}, nil
	}
	details, err := record.ParseDetails(m.Details)
	if err != nil {
		return record.Evidence{}, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return record.Evidence{
		Rule:           m.Rule,
		Statement:      m.Statement,
		ErrorClass:     m.ErrorClass,
		Detail:         m.Detail,
		Status:         m.Status,
		RemoteAddr:     m.RemoteAddr,
		BytesWritten:   m.BytesWritten,
		At:             timeOf(m.At),
		Details:        details,
		Body:           m.Body,
		DurationMicros: m.DurationMicros,
	}, known(m)
}

func evidenceCommandToLog(c *command.AttachEvidence) *logv1.AttachEvidence {
	return &logv1.AttachEvidence{
		Id: c.ID[:], Generation: c.Generation, Attempt: c.Attempt, SideEffect: logv1.SideEffect(c.SideEffect),
		Evidence: evidenceToLog(&logv1.Evidence{}, &c.Evidence), Override: c.Override, Actor: c.Actor, Reason: c.Reason,
	}
}

func evidenceCommandFromLog(m *logv1.AttachEvidence) (*command.AttachEvidence, error) {
	id, err := idOf(m, m.Id)
	if err != nil {
		return nil, err
	}
	if err := known(m, m.SideEffect); err != nil {
		return nil, err
	}
	e, err := evidenceFromLog(m.Evidence)
	return &command.AttachEvidence{
		ID:         id,
		Generation: m.Generation,
		Attempt:    m.Attempt,
		SideEffect: policy.SideEffect(m.SideEffect),
		Evidence:   e,
		Override:   m.Override,
		Actor:      m.Actor,
		Reason:     m.Reason,
	}, err
}
