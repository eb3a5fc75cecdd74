package shardtest

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// command parses a script line whose verb stands for a command of the log.
func (s *Script) command(verb string, a args) (command.Command, error) {
	id := s.ids[a.first()]
	gen := uint32(a.num("gen", 1))
	attempt := uint32(a.num("attempt", 1))
	switch verb {
	case "submit":
		return s.submitCommand(a), nil
	case "admit":
		return &command.Admit{
			ID:          id,
			Generation:  gen,
			Attempt:     attempt,
			RequestHash: hashOf(a.first()),
			Version:     a.num("version", 0),
		}, nil
	case "outcome":
		o, err := outcome(a)
		return &command.RecordOutcome{ID: id, Generation: gen, Attempt: attempt, Outcome: o}, err
	case "evidence":
		o, err := outcome(a)
		return &command.AttachEvidence{
			ID:         id,
			Generation: gen,
			Attempt:    attempt,
			SideEffect: o.SideEffect,
			Evidence:   o.Evidence,
			Actor:      a.text("actor", ""),
			Override:   a.has("override"),
		}, err
	case "cancel":
		return &command.Cancel{ID: id, Generation: uint32(a.num("gen", 0)), Reason: a.text("reason", "")}, nil
	case "reschedule":
		return &command.Reschedule{
			ID:         id,
			Generation: uint32(a.num("gen", 0)),
			DeliverAt:  a.at("deliver"),
			ExpireAt:   a.at("expire"),
			RequestID:  a.text("request", ""),
		}, nil
	case "expire":
		return &command.Expire{ID: id, Generation: gen}, nil
	case "export":
		return s.exportAdmit(id, gen, attempt, a)
	case "exported":
		o, err := outcome(a)
		return &command.ExportOutcome{ID: id, Generation: gen, Attempt: attempt, Outcome: o}, err
	case "raise":
		return &command.RaiseVersion{To: uint32(a.num("to", uint64(rules.Newest)))}, nil
	case "stop", "go":
		meta, err := record.ReadMeta(s.State)
		pause := record.Pause{Namespace: a.text("ns", ""), Stops: verb == "stop"}
		return &command.SetPauses{Revision: meta.Pauses.Revision, Changes: []record.Pause{pause}}, err
	case "tick":
		return &command.Tick{}, nil
	case "trim":
		return s.trimCommand(a)
	case "forget":
		return &command.Trim{Before: s.Now.Add(-a.dur("older", 0)), Max: uint32(a.num("max", 100))}, nil
	case "event":
		return s.laneEvent(a)
	case "control":
		return s.control(a)
	}
	return nil, fmt.Errorf("unknown verb %q", verb)
}

func (s *Script) install(a args) (string, error) {
	name := a.first()
	d := Destination(name)
	s.versions[name]++
	d.Version = a.num("version", s.versions[name])
	d.TargetKey = a.text("target", d.TargetKey)
	d.Retry.MaxAttempts = uint32(a.num("max_attempts", uint64(d.Retry.MaxAttempts)))
	d.Retry.InitialBackoff = a.dur("backoff", d.Retry.InitialBackoff)
	d.Retry.Jitter = policy.JitterNone
	d.Retry.Lifetime = a.dur("lifetime", d.Retry.Lifetime)
	d.Limits.MaxPending = a.num("max_pending", 0)
	d.Limits.MaxPendingBytes = a.num("max_bytes", 0)
	d.Namespace = a.text("ns", d.Namespace)
	d.DeadLetterRetention = a.dur("dead_letter_retention", d.DeadLetterRetention)
	d.SwitchedOff = a.has("off")
	d.Deleted = a.has("deleted")
	d.FollowNewest = a.has("follow")
	d.Written = record.Written(a.num("written", 0))
	d.ExportTo = a.text("export", "")
	d.ExportExpired = a.has("export_expired")
	d.ExportAttempts = uint32(a.num("export_attempts", 0))
	d.Circuit.FailureThreshold = uint32(a.num("threshold", uint64(d.Circuit.FailureThreshold)))
	if a.has("uncertain_retries") {
		d.Uncertainty.OnUncertain = policy.UncertainRetry
		d.Uncertainty.MaxRetries = uint32(a.num("uncertain_retries", 1))
		d.Uncertainty.ReceiverDedupWindow = a.dur("dedup_window", 0)
		d.Uncertainty.AcceptDuplicates = d.Uncertainty.ReceiverDedupWindow == 0
	}
	if a.text("when_exhausted", "hold") == "dead_letter" {
		d.Uncertainty.WhenExhausted = policy.ExhaustedDeadLetter
	}
	return s.apply(&command.InstallDestination{Destination: d})
}

func (s *Script) submit(a args) (string, error) { return s.apply(s.submitCommand(a)) }

// submitCommand builds the Submit for a script line. A new name gets a new message ID. A name that the script has used
// keeps its ID, as a repeated command would.
func (s *Script) submitCommand(a args) *command.Submit {
	name := a.first()
	c := s.Submit(a.text("to", "d"), a.text("payload", name))
	if a.has("as") {
		name = a.text("as", "")
	}
	if id, ok := s.ids[name]; ok {
		c.ID = id
	}
	s.ids[name] = c.ID
	s.names[c.ID] = name
	c.Namespace = a.text("ns", c.Namespace)
	c.IdempotencyKey = a.text("key", "")
	c.OrderingKey = a.text("order", "")
	c.ContentType = a.text("type", "")
	c.DeliverAt = a.at("deliver")
	c.ExpireAt = a.at("expire")
	c.SubmitBy = a.at("by")
	if v := a.text("attr", ""); v != "" {
		c.Attributes = []record.Attribute{{Name: a.text("attr_name", "a"), Value: v}}
	}
	return c
}

func outcome(a args) (record.Outcome, error) {
	o := record.Outcome{Evidence: record.Evidence{
		Rule:       a.text("rule", "TEST"),
		ErrorClass: a.text("class", ""),
		Status:     uint32(a.num("status", 0)),
	}}
	if a.has("request_id") {
		o.Evidence.Details = record.NewDetails(record.Attribute{Name: "request_id", Value: a.text("request_id", "")})
	}
	if a.has("retry_after") {
		o.HasRetryAfter = true
		o.RetryAfter = a.dur("retry_after", 0)
	}
	set := func(s policy.SideEffect, d policy.Disposition) (record.Outcome, error) {
		o.SideEffect = s
		o.Disposition = d
		return o, nil
	}
	switch a.text("is", "") {
	case "published":
		return set(policy.Published, policy.OK)
	case "retriable":
		return set(policy.NotPublished, policy.MessageRetriable)
	case "permanent":
		return set(policy.NotPublished, policy.MessagePermanent)
	case "lane":
		return set(policy.NotPublished, policy.LaneUnavailable)
	case "throttled":
		return set(policy.NotPublished, policy.LaneThrottled)
	case "bug":
		return set(policy.NotPublished, policy.AdapterBug)
	case "fenced":
		return set(policy.NotPublished, policy.Fenced)
	case "unknown":
		return set(policy.Unknown, policy.MessageRetriable)
	case "illegal":
		return set(policy.Published, policy.MessagePermanent)
	}
	return o, fmt.Errorf("is=%q is no outcome", a.text("is", ""))
}

// exportAdmit builds an ExportAdmit with the newest version of the export destination, unless the line names a version.
func (s *Script) exportAdmit(id record.MessageID, gen, attempt uint32, a args) (command.Command, error) {
	c := &command.ExportAdmit{ID: id, Generation: gen, Attempt: attempt, RequestHash: hashOf(a.first())}
	x, err := record.GetExport(s.State, record.Ref{ID: id, Generation: gen})
	if err != nil || x == nil {
		return c, err
	}
	l, _, err := record.GetLane(s.State, x.Lane)
	if err != nil {
		return nil, err
	}
	d, _, err := record.NewestDestination(s.State, l.Namespace, l.Destination)
	c.Version = a.num("version", d.Version)
	return c, err
}

// slot returns the slot that a script line refers to: the destination's first slot, or with the argument "exports" the
// slot of the export lane.
func (a args) slot() uint32 {
	if a.has("exports") {
		return record.ExportSlot(ShardNumber)
	}
	return 0
}

func (s *Script) laneOf(a args) (record.LaneRecord, error) {
	l, ok, err := query.LaneByName(s.State, a.text("ns", "default"), a.first(), a.slot())
	if err == nil && !ok {
		err = fmt.Errorf("lane %q is not there yet", a.first())
	}
	return l, err
}

func (s *Script) trimCommand(a args) (command.Command, error) {
	l, err := s.laneOf(a)
	if err != nil {
		return nil, err
	}
	for st := record.StateDelivered; st <= record.StateSuperseded; st++ {
		if st.String() == a.text("state", "") {
			return &command.Trim{
				Lane:   l.ID,
				State:  st,
				Before: s.Now.Add(-a.dur("older", 0)),
				Max:    uint32(a.num("max", 100)),
			}, nil
		}
	}
	return nil, fmt.Errorf("state=%q is not terminal", a.text("state", ""))
}

func (s *Script) laneEvent(a args) (command.Command, error) {
	l, err := s.laneOf(a)
	if err != nil {
		return nil, err
	}
	kinds := map[string]command.LaneEventKind{
		"connect_failed": command.LaneConnectFailed,
		"ready":          command.LaneReadyToTry,
		"overdue":        command.LaneTrialOverdue,
		"wake":           command.LaneWake,
	}
	return &command.LaneEvent{
		Lane:       l.ID,
		Target:     record.TargetID(a.num("target", 1)),
		Event:      kinds[a.text("is", "")],
		ErrorClass: a.text("class", ""),
	}, nil
}
