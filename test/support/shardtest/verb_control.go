package shardtest

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

var laneActions = map[string]record.ControlAction{
	"pause":  record.ActionPauseLane,
	"resume": record.ActionResumeLane,
	"reset":  record.ActionResetCircuit,
	"close":  record.ActionCloseLane,
}

var messageActions = map[string]record.ControlAction{
	"replay": record.ActionReplay, "purge": record.ActionPurge, "repin": record.ActionRepin,
	"abandon": record.ActionAbandonExport, "recover": record.ActionRecover, "cancel": record.ActionCancel,
}

var verdicts = map[string]command.ResolveVerdict{
	"published":     command.ResolvePublished,
	"not_published": command.ResolveNotPublished,
	"retry":         command.ResolveRetry,
	"dead_letter":   command.ResolveDeadLetter,
}

// control reads one step of a control operation. Its first word names a destination or a message; step, max and end are
// not part of what the operation's hash covers.
func (s *Script) control(a args) (command.Command, error) {
	c := &command.ControlStep{
		OperationID: a.text("op", "op-1"),
		Actor:       a.text("actor", "ada"),
		Reason:      a.text("reason", "test"),
		Namespace:   a.text("ns", "default"),
		Step:        uint32(a.num("step", 1)),
		Max:         uint32(a.num("max", 0)),
		End:         a.has("end"),
		DryRun:      a.has("dry"),
	}
	var parts []string
	for _, arg := range a.d.CmdArgs {
		if arg.Key != "step" && arg.Key != "max" && arg.Key != "end" {
			parts = append(parts, arg.String())
		}
	}
	c.Hash = hashOf(strings.Join(parts, " "))
	do := a.text("do", "")
	if action, ok := laneActions[do]; ok {
		c.Action = action
		c.Selection.Destination = a.first()
		if a.has("give_up") {
			c.Verdict = command.ResolveDeadLetter
		}
		if !a.has("all") {
			c.Selection.Slots = []uint32{uint32(a.num("slot", uint64(a.slot())))}
		}
		return c, nil
	}
	c.Action = messageActions[do]
	if c.Action == 0 {
		c.Action = record.ActionResolve
		c.Verdict = verdicts[do]
	}
	if c.Action == record.ActionResolve && c.Verdict == 0 {
		return nil, fmt.Errorf("do=%q is no action", do)
	}
	c.Version = a.num("version", 0)
	c.AllowDuplicate = a.has("allow_duplicate")
	c.IgnoreExpireAt = a.has("ignore_expire_at")
	c.IncludeDelivered = a.has("delivered")
	return c, s.selection(a, &c.Selection)
}

// selection parses what an operation works on. If the first word is the name of a message, the operation selects that
// message and the messages in the argument "and". Otherwise it uses a filter, and the first word is a destination or
// "all".
func (s *Script) selection(a args, sel *command.Selection) error {
	for _, name := range append([]string{a.first()}, a.all("and")...) {
		if id, ok := s.ids[name]; ok || a.has("attempt") {
			sel.Messages = append(sel.Messages, id)
		}
	}
	sel.Generation = uint32(a.num("gen", 0))
	sel.Attempt = uint32(a.num("attempt", 0))
	if len(sel.Messages) > 0 {
		return nil
	}
	if a.first() != "all" {
		sel.Destination = a.first()
	}
	sel.ErrorClass = a.text("class", "")
	sel.Error = a.text("error", "")
	sel.DeliverAfter = a.at("scheduled")
	sel.FromVersion = a.num("from", 0)
	sel.FailedAfter = a.at("after")
	sel.FailedBefore = a.at("before")
	if a.has("expired") {
		sel.State = record.StateExpired
	}
	if why := a.text("why", ""); why != "" {
		for sel.Reason = 1; sel.Reason.String() != why; sel.Reason++ {
			if sel.Reason > record.ReasonReplayed {
				return fmt.Errorf("why=%q is no reason", why)
			}
		}
	}
	return nil
}

// item formats one lane or message that a page examined.
func (s *Script) item(it record.OperationItem) string {
	out := fmt.Sprintf("lane %d", it.Lane)
	if !it.Ref.ID.IsZero() {
		out = s.ref(it.Ref)
	}
	if it.Attempt > 0 {
		out += fmt.Sprintf(" attempt %d", it.Attempt)
	}
	if it.Refused != "" {
		return out + " refused: " + string(it.Refused)
	}
	if it.State != 0 {
		out += ": " + it.State.String()
	}
	return out
}

// operation formats an operation's record.
func (s *Script) operation(o *record.OperationRecord) string {
	var b strings.Builder
	fmt.Fprintf(&b, "step %d", o.Steps)
	for _, n := range []struct {
		name string
		n    uint64
	}{{"applied", o.Applied}, {"skipped", o.Skipped}, {"failed", o.Failed}, {"outstanding", o.Outstanding}} {
		if n.n > 0 {
			fmt.Fprintf(&b, " %s=%d", n.name, n.n)
		}
	}
	if !o.Done && o.Total > 0 {
		fmt.Fprintf(&b, " of %s%d", map[bool]string{true: "about "}[o.Estimated], o.Total)
	}
	if o.Waiting != "" {
		fmt.Fprintf(&b, " waiting: %s", o.Waiting)
	}
	switch {
	case o.Cancelled && !o.Done:
		b.WriteString(" cancelling")
	case o.Cancelled:
		b.WriteString(" cancelled")
	case o.Done:
		b.WriteString(" done")
	}
	return b.String()
}
