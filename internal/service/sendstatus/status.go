// Package sendstatus says why a destination or a consumer group is not sending. Every response, command and page that
// tells of that shows its answer.
//
// A Finder finds the stops of one lane: those that somebody has set in set.go, and those that follow from the traffic
// in traffic.go. Of puts the stops of any number of lanes together.
package sendstatus

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/replica/group"
)

// kind is what all stops of one cause have in common. NAME in command stands for what the action applies to.
type kind struct {
	state           sealanev1.SendState_Value
	action, command string
}

var kinds = map[sealanev1.StopCause_Value]kind{
	sealanev1.StopCause_NAMESPACE_DELETED: {
		sealanev1.SendState_DELETED, "restore_namespace", "sealane namespace restore NAME --reason TEXT",
	},
	sealanev1.StopCause_CLUSTER_RESTORED: {
		sealanev1.SendState_PAUSED, "resume_cluster", "sealane cluster resume --reason TEXT",
	},
	sealanev1.StopCause_CLUSTER_PAUSED: {
		sealanev1.SendState_PAUSED, "resume_cluster", "sealane cluster resume --reason TEXT",
	},
	sealanev1.StopCause_NAMESPACE_PAUSED: {
		sealanev1.SendState_PAUSED, "resume_namespace", "sealane namespace resume NAME --reason TEXT",
	},
	sealanev1.StopCause_SHARD_FAULT:  {sealanev1.SendState_FAILING, "", "sealane cluster status"},
	sealanev1.StopCause_ON_HOLD:      {state: sealanev1.SendState_ON_HOLD},
	sealanev1.StopCause_CLOSED:       {state: sealanev1.SendState_CLOSED},
	sealanev1.StopCause_SWITCHED_OFF: {sealanev1.SendState_SWITCHED_OFF, "switch_on", "sealane destination on NAME"},
	sealanev1.StopCause_PAUSED: {
		sealanev1.SendState_PAUSED, "resume_lane", "sealane lane resume NAME --reason TEXT",
	},
	sealanev1.StopCause_DISABLED: {sealanev1.SendState_DISABLED, "recover", "sealane recover NAME --all --reason TEXT"},
	sealanev1.StopCause_FAILING:  {sealanev1.SendState_FAILING, "", "sealane lane get NAME"},
	sealanev1.StopCause_UNCERTAIN: {
		sealanev1.SendState_NEEDS_A_DECISION, "resolve", "sealane uncertain list --destination NAME",
	},
	sealanev1.StopCause_FULL:   {sealanev1.SendState_BEHIND, "", "sealane subscription status NAME"},
	sealanev1.StopCause_BEHIND: {sealanev1.SendState_BEHIND, "", "sealane subscription status NAME"},
}

// newStop returns a stop under which new events wait. It names no command that the caller may not run.
func (f Finder) newStop(cause sealanev1.StopCause_Value, name, format string, args ...any) *sealanev1.Stop {
	s := &sealanev1.Stop{
		Cause:       cause,
		NewEvents:   sealanev1.NewEvents_WAIT,
		Explanation: fmt.Sprintf(format, args...),
		Action:      kinds[cause].action,
	}
	if f.may(s.Action) {
		s.Command = strings.Replace(kinds[cause].command, "NAME", name, 1)
	}
	return s
}

func (f Finder) may(action string) bool {
	switch {
	case f.caller == nil || action == "" || action == "resolve": // the commands of these only read
		return true
	case action == "switch_on":
		return f.caller.May(access.OfCall(sealanev1.DestinationService_UpdateDestination_FullMethodName)) == nil
	}
	return f.caller.MayOperate(action) == nil
}

// Finder finds stops, as one caller may see them.
type Finder struct {
	groups   *group.Set
	caller   *access.Caller
	customer bool
}

// For returns the Finder for the caller of ctx. Work without a caller, such as a scrape of metrics, sees everything.
func For(ctx context.Context, groups *group.Set) Finder {
	caller, ok := access.Find(ctx)
	return Finder{groups: groups, caller: caller, customer: ok && caller.IsCustomer()}
}

// onHold stands for a stop that is the provider's business.
func (f Finder) onHold() *sealanev1.Stop {
	return f.newStop(sealanev1.StopCause_ON_HOLD, "", "The provider has put it on hold.")
}

// Of returns the status of whatever has these stops, with one stop for each cause. Without any, its state is idle.
func Of(stops []*sealanev1.Stop, idle sealanev1.SendState_Value) *sealanev1.SendStatus {
	stops = slices.Clone(stops)
	slices.SortStableFunc(stops, func(a, b *sealanev1.Stop) int {
		return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(b.NewEvents, a.NewEvents))
	})
	out := &sealanev1.SendStatus{State: idle, NewEvents: sealanev1.NewEvents_SENT}
	for _, s := range slices.CompactFunc(stops, func(a, b *sealanev1.Stop) bool { return a.Cause == b.Cause }) {
		if s.Cause == sealanev1.StopCause_BEHIND && out.NewEvents != sealanev1.NewEvents_SENT {
			continue // the other stops are why it is behind
		}
		out.Stops = append(out.Stops, s)
		out.NewEvents = max(out.NewEvents, s.NewEvents)
	}
	if len(out.Stops) > 0 {
		out.State = kinds[out.Stops[0].Cause].state
	}
	return out
}

// idleStates are the states without a stop, from the one that says least about several lanes to the one that says most.
var idleStates = []sealanev1.SendState_Value{
	sealanev1.SendState_READY, sealanev1.SendState_WAITING, sealanev1.SendState_SENDING, sealanev1.SendState_NO_LEADER,
}

// Join returns the status of a destination or a group from those of two of its parts. a may be nil.
func Join(a, b *sealanev1.SendStatus) *sealanev1.SendStatus {
	idle := max(slices.Index(idleStates, a.GetState()), slices.Index(idleStates, b.GetState()), 0)
	return Of(slices.Concat(a.GetStops(), b.GetStops()), idleStates[idle])
}

// Has reports whether a status has a stop with one of the causes.
func Has(status *sealanev1.SendStatus, causes ...sealanev1.StopCause_Value) bool {
	isWanted := func(s *sealanev1.Stop) bool { return slices.Contains(causes, s.Cause) }
	return slices.ContainsFunc(status.GetStops(), isWanted)
}

// Signed names who has set a stop, and why, as far as the caller may know.
func (f Finder) Signed(actor, reason string) string {
	return hide.Signed(f.caller, cmp.Or(actor, "nobody on record"), reason)
}

// Clause returns a stop as a part of a sentence, for the fields of a response that have only a text.
func (f Finder) Clause(s *sealanev1.Stop) string {
	text := strings.ToLower(s.Explanation[:1]) + strings.TrimSuffix(s.Explanation[1:], ".")
	switch {
	case s.Cause == sealanev1.StopCause_PAUSED:
		return "paused by " + f.Signed(s.Actor, s.Reason)
	case s.Action != "" && s.Command != "":
		return text + ", until `" + s.Command + "`"
	}
	return text
}
