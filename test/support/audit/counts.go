package audit

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// recount is the history that the ledger implies.
type recount struct {
	counts
	destinations map[string]bool // those that have hourly counts
}

func newRecount() recount { return recount{counts{}, map[string]bool{}} }

// counts has the numbers of the history by destination, period and field. Usage has no destination.
type counts map[string]uint64

func (c counts) add(destination string, at *timestamppb.Timestamp, field string, n uint64) {
	period := at.AsTime().Truncate(time.Hour).Format(time.DateTime)
	switch {
	case n == 0:
		return
	case destination == "":
		period = at.AsTime().Format(time.DateOnly)
	case field == "throttled":
		period = "at any time" // the ledger does not keep the times of all throttled attempts
	}
	c[fmt.Sprintf("%s %s %s", destination, period, field)] += n
}

func (c counts) addUsage(at *timestamppb.Timestamp, field string, payload []byte) {
	c.add("", at, field, 1)
	c.add("", at, field+"_bytes", uint64(len(payload)))
}

// endFields names the count of each terminal state that has one.
var endFields = map[sealanev1.GenerationState_Value]string{
	sealanev1.GenerationState_DELIVERED:     "delivered",
	sealanev1.GenerationState_DEAD_LETTERED: "dead_lettered",
	sealanev1.GenerationState_EXPIRED:       "expired",
	sealanev1.GenerationState_CANCELLED:     "cancelled",
}

func (c recount) addMessage(m *sealanev1.Message) {
	if m.GetSubscription() == "" {
		c.addUsage(m.GetAcceptedAt(), "accepted", m.GetPayload())
	}
	for _, g := range m.GetGenerations() {
		if g.GetState() == sealanev1.GenerationState_DELIVERED {
			c.addUsage(g.GetEndedAt(), "delivered", m.GetPayload())
		}
		if isLeased(m) {
			continue
		}
		c.destinations[m.GetDestination()] = true
		if field, ended := endFields[g.GetState()]; ended {
			c.add(m.GetDestination(), g.GetEndedAt(), field, 1)
		}
		c.add(m.GetDestination(), nil, "throttled", uint64(len(omitted(g))))
		for _, at := range g.GetAttempts() {
			c.addOutcome(m.GetDestination(), at.GetOutcome())
		}
	}
}

func (c counts) addOutcome(destination string, o *sealanev1.Outcome) {
	switch {
	case o.GetSideEffect() == sealanev1.SideEffect_PUBLISHED:
		c.add(destination, o.GetRecordedAt(), "succeeded", 1)
	case o.GetSideEffect() == sealanev1.SideEffect_UNKNOWN:
		c.add(destination, o.GetRecordedAt(), "unknown", 1)
	case o.GetDisposition() == sealanev1.Disposition_LANE_THROTTLED:
		c.add(destination, o.GetRecordedAt(), "throttled", 1)
	case o.GetDisposition() != sealanev1.Disposition_FENCED:
		c.add(destination, o.GetRecordedAt(), "failed", 1)
	}
}

// addHistory adds what the cluster has counted of messages and attempts.
func (c counts) addHistory(h *sealanev1.History) {
	for _, period := range h.GetPeriods() {
		for _, part := range []proto.Message{period.GetOutcomes(), period.GetUsage()} {
			for field, value := range part.ProtoReflect().Range {
				if field.Kind() == protoreflect.Uint64Kind && field.Name() != "failed_connections" {
					c.add(h.GetDestination(), period.GetStart(), string(field.Name()), value.Uint())
				}
			}
		}
	}
}

// checkCounts compares every hour and day of the history with a recount from the ledger and the streams.
func (a *auditor) checkCounts(ctx context.Context) error {
	if a.Derived == nil {
		return nil
	}
	want, got := a.recount.counts, counts{}
	for _, e := range a.Derived.Entries {
		want.addUsage(e.GetPublishedAt(), "published", e.GetPayload())
	}
	for _, destination := range append(slices.Sorted(maps.Keys(a.recount.destinations)), "") {
		page, err := ask(ctx, a, 0, DaysAround(destination, time.Now()), sealanev1.QueryServiceClient.ListHistories)
		if err != nil {
			return err
		}
		h := page.GetHistories()[0]
		if coverage := h.GetTotal().GetCoverage(); coverage != sealanev1.Coverage_COMPLETE {
			a.report.wrong("the history of %q is %s, although the cluster has always counted", destination, coverage)
		}
		got.addHistory(h)
		// The ledger has no failed connections. Failed dials are an upper bound, since concurrent ones count once.
		counted := h.GetTotal().GetOutcomes().GetFailedConnections()
		if dials := a.Derived.FailedDials; dials != nil && counted > dials[destination] {
			a.report.wrong("%s has %d failed connections, but only %d failed", destination, counted, dials[destination])
		}
	}
	both := maps.Clone(want)
	maps.Copy(both, got)
	for key := range both {
		if unknown := a.Derived.Entries == nil && strings.Contains(key, " published"); got[key] != want[key] && !unknown {
			a.report.wrong("%s is %d in the history, and %d in the ledger", key, got[key], want[key])
		}
	}
	return nil
}

// DaysAround asks for the history around a time: a destination's hours, or without a destination the usage.
func DaysAround(destination string, at time.Time) *sealanev1.ListHistoriesRequest {
	return &sealanev1.ListHistoriesRequest{
		Destination: destination,
		Since:       timestamppb.New(at.Add(-24 * time.Hour)),
		Until:       timestamppb.New(at.Add(24 * time.Hour)),
		Consistency: sealanev1.Consistency_linearizable,
	}
}

// fates maps a generation's state to the fate that its trace must show. The waiting states are left out.
var fates = map[sealanev1.GenerationState_Value]sealanev1.Fate_Value{
	sealanev1.GenerationState_DELIVERED:     sealanev1.Fate_DELIVERED,
	sealanev1.GenerationState_DEAD_LETTERED: sealanev1.Fate_FAILED,
	sealanev1.GenerationState_EXPIRED:       sealanev1.Fate_EXPIRED,
	sealanev1.GenerationState_CANCELLED:     sealanev1.Fate_CANCELLED,
}

// checkFate requires that the trace of a submitted message agrees with its state, which the other checks prove true.
// A trace costs several times as much as a read, so only a sample of the messages is traced.
func (a *auditor) checkFate(ctx context.Context, turn int, m *sealanev1.Message) error {
	const samples = 100
	if a.Derived == nil || m == nil || m.Subscription != "" || turn%(a.report.Messages/samples+1) != 0 {
		return nil
	}
	trace, err := ask(ctx, a, turn, &sealanev1.TraceEventRequest{IdOrKey: m.Id}, sealanev1.QueryServiceClient.TraceEvent)
	if err != nil {
		return err
	}
	want := cmp.Or(fates[m.State], sealanev1.Fate_WAITING)
	if m.EarlierDeliveryAt != nil {
		want = sealanev1.Fate_DELIVERED
	}
	if events := trace.GetEvents(); len(events) != 1 || len(events[0].Fates) != 1 || events[0].Fates[0].Fate != want {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.report.wrong("%s: is %s, and is traced as %v", m.Id, m.State, trace)
	}
	return nil
}
