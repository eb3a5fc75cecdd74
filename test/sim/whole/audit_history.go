package whole

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const day = 24 * time.Hour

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

// addMessage counts a message from its ledger. withHours is false for that of a consumer group.
func (c counts) addMessage(m *sealanev1.Message, withHours bool) {
	if m.GetSubscription() == "" {
		c.addUsage(m.GetAcceptedAt(), "accepted", m.GetPayload())
	}
	for _, g := range m.GetGenerations() {
		if g.GetState() == sealanev1.GenerationState_DELIVERED {
			c.addUsage(g.GetEndedAt(), "delivered", m.GetPayload())
		}
		if !withHours {
			continue
		}
		if field, ended := endFields[g.GetState()]; ended {
			c.add(m.GetDestination(), g.GetEndedAt(), field, 1)
		}
		omitted := int(g.GetAttemptsAdmitted()) - len(g.GetAttempts())
		c.add(m.GetDestination(), nil, "throttled", uint64(omitted))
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

// history reads the days around a time: a destination's hours, or without a destination the usage.
func (r *Run) history(destination string, around time.Time) (h *sealanev1.History) {
	request := &sealanev1.ListHistoriesRequest{
		Destination: destination,
		Since:       timestamppb.New(around.Add(-day)),
		Until:       timestamppb.New(around.Add(day)),
		Consistency: sealanev1.Consistency_linearizable,
	}
	r.awaitWithin("read the history", leadWithin, time.Second, func(ctx context.Context) error {
		page, err := r.load.client.Query().ListHistories(ctx, request)
		if err == nil {
			h = page.GetHistories()[0]
		}
		return err
	})
	return h
}

// history compares every hour and day with a recount from the ledger and the stream.
func (a *audit) history(entries []*sealanev1.Entry) {
	withHours := append([]string{spare, pushTarget}, destinations...)
	want, got := counts{}, counts{}
	for _, m := range a.messages {
		want.addMessage(m, slices.Contains(withHours, m.GetDestination()))
	}
	for _, e := range entries {
		want.addUsage(e.GetPublishedAt(), "published", e.GetPayload())
	}
	for _, destination := range append(withHours, "") {
		h := a.r.history(destination, time.Now())
		if h == nil {
			return
		}
		if coverage := h.GetTotal().GetCoverage(); coverage != sealanev1.Coverage_COMPLETE {
			a.r.problem("the history of %q is %s, although the cluster has always counted", destination, coverage)
		}
		got.addHistory(h)
		a.failedConnections(h)
	}
	both := maps.Clone(want)
	maps.Copy(both, got)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if got[key] != want[key] {
			a.r.problem("MISCOUNTED: %s is %d in the history, and %d in the ledger", key, got[key], want[key])
		}
	}
}

// failedConnections checks the one count that no ledger has. It can only bound that count from above, because dials
// that fail together count once.
func (a *audit) failedConnections(h *sealanev1.History) {
	a.r.receivers.mu.Lock()
	failed := a.r.receivers.failedConnects[h.GetDestination()]
	a.r.receivers.mu.Unlock()
	if counted := h.GetTotal().GetOutcomes().GetFailedConnections(); counted > failed {
		a.r.problem("MISCOUNTED: %s has %d failed connections, but only %d failed", h.GetDestination(), counted, failed)
	}
}
