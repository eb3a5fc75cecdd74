package convert

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxHistory bounds the events in the history of a message in one response. The newest are kept.
const maxHistory = 1000

// MessageOf converts all that a shard knows of a message to its API form. number is the shard's number.
func MessageOf(v *query.MessageView, number uint16, withPayload bool) *sealanev1.Message {
	m := v.Message
	out := &sealanev1.Message{
		Id:                     m.ID.String(),
		Namespace:              m.Namespace,
		Destination:            m.Destination,
		Slot:                   m.Slot,
		OrderingKey:            m.OrderingKey,
		IdempotencyKey:         record.ShownKey(m),
		ContentType:            m.ContentType,
		Traceparent:            m.TraceParent,
		PayloadSize:            uint32(m.PayloadBytes),
		PayloadSha256:          hex.EncodeToString(m.PayloadHash[:]),
		DeliverAt:              Timestamp(m.DeliverAt),
		ExpireAt:               Timestamp(m.ExpireAt),
		AcceptedAt:             Timestamp(m.AcceptedAt),
		AcceptedPosition:       PositionText(number, m.AcceptedIndex),
		Generation:             m.Current,
		TrimmedUnknownAttempts: m.TrimmedUnknown,
		PayloadRemovedAt:       Timestamp(m.PayloadRemovedAt),
		Attributes:             pairsOf(m.Attributes),
		Headers:                pairsOf(m.Headers),
		Tracestate:             m.TraceState,
		EventId:                m.EventID(),
		EventType:              m.EventType(),
		EarlierDeliveryAt:      Timestamp(earlierDelivery(v)),
		HadReceiverError:       HadReceiverError(v),
	}
	if s := v.Message.Source; s != nil {
		out.Stream, out.EntryId, out.Subscription = sourceOf(s)
	} else if stream.IsStream(m.Destination) {
		out.Stream = stream.Name(m.Destination)
	}
	if m.ErasedAt != 0 {
		out.ErasedAt = Timestamp(m.ErasedAt)
		out.PayloadSha256 = ""
	}
	if withPayload {
		out.Payload, out.Versions = m.Parts.Split(v.Payload)
	}
	for i := range v.Generations {
		g := generationOf(&v.Generations[i], number)
		out.Generations = append(out.Generations, g)
		out.PossibleDuplicate = out.PossibleDuplicate || g.PossibleDuplicate
		if g.Number == m.Current {
			out.State = g.State
			out.Reason = g.Reason
			out.CoveredBy = coveredBy(v.Generations[i].DeadLetter)
			out.DestinationVersion = g.DestinationVersion
		}
	}
	out.History = historyOf(v, number)
	return out
}

// earlierDelivery returns when a generation before the current one was first delivered, or 0.
func earlierDelivery(v *query.MessageView) policy.Time {
	at := v.Message.DeliveredAt
	for i := range v.Generations {
		if g := v.Generations[i].Generation; g.State == record.StateDelivered && g.Number != v.Message.Current {
			at = cmp.Or(at, g.TerminalAt)
		}
	}
	return at
}

// HadReceiverError reports whether any attempt of a message got an error from a receiver that may have acted.
func HadReceiverError(v *query.MessageView) bool {
	return v.Message.HadReceiverError || slices.ContainsFunc(v.Generations, generationHadReceiverError)
}

func generationHadReceiverError(v query.GenerationView) bool {
	g := v.Generation
	return g.HadReceiverError || g.Newest.GotReceiverError() ||
		slices.ContainsFunc(v.Attempts, (*record.Attempt).GotReceiverError)
}

// sideEffectNamed converts the name of a side effect. It returns no value for an attempt in flight.
func sideEffectNamed(name string) sealanev1.SideEffect_Value {
	return sealanev1.SideEffect_Value(sealanev1.SideEffect_Value_value[name])
}

// LaneErrorOf converts a lane's error; the zero value stays absent.
func LaneErrorOf(e record.LaneError) *sealanev1.LaneError {
	if e.Class == "" {
		return nil
	}
	subclass := failure.Subclass(e.Class, e.Detail)
	return &sealanev1.LaneError{ErrorClass: e.Class, ErrorSubclass: subclass, Detail: e.Detail}
}

func generationOf(v *query.GenerationView, number uint16) *sealanev1.Generation {
	g := v.Generation
	out := &sealanev1.Generation{
		Number:              g.Number,
		State:               sealanev1.GenerationState_Value(g.State),
		Reason:              sealanev1.TerminalReason_Value(g.TerminalReason),
		DestinationVersion:  uint32(g.DestinationVersion),
		Origin:              originOf(g.Origin),
		OriginId:            g.OriginID,
		CreatedAt:           Timestamp(g.CreatedAt),
		CreatedPosition:     PositionText(number, g.CreatedIndex),
		DeliverAt:           Timestamp(g.DeliverAt),
		ExpireAt:            Timestamp(g.ExpireAt),
		Deadline:            Timestamp(g.Deadline),
		DeadlineReason:      sealanev1.DeadlineReason_EXPIRE_AT,
		AttemptsAdmitted:    g.Attempts,
		AttemptsCounted:     g.Counted,
		UncertainRetries:    g.UncertainRetries,
		AttemptsUnknown:     g.OpenUnknown,
		AttemptsInFlight:    g.OpenInFlight,
		PossibleDuplicate:   g.PossibleDuplicate,
		OrderAfterUnknown:   g.OrderAfterUnknown,
		OrderHead:           g.OrderHead,
		RepinnedFromVersion: uint32(g.RepinnedFrom),
		RepinnedAt:          Timestamp(g.RepinnedAt),
		FirstAdmittedAt:     Timestamp(g.FirstAdmittedAt),
		EndedAt:             Timestamp(g.TerminalAt),
		EndedPosition:       PositionText(number, g.TerminalIndex),
		FirstErrorClass:     g.FirstErrorClass,
		LastErrorClass:      g.LastErrorClass,
		LaneError:           LaneErrorOf(g.LaneError),
	}
	if !g.HasDeadline() {
		out.Deadline = nil
	}
	if g.DeadlineByLifetime {
		out.DeadlineReason = sealanev1.DeadlineReason_LIFETIME
	}
	if g.TerminalReason == record.ReasonOperatorGiveUp {
		out.GivenUpBy = g.GivenUpBy
	}
	if g.Work != record.WorkNone && !g.State.Terminal() {
		out.NextWork = sealanev1.Work_Value(g.Work)
		out.NextAttemptAt = Timestamp(g.NextAt)
		out.NextAttemptReason = nextReasonOf(g.NextReason)
	}
	for _, a := range v.Attempts {
		out.Attempts = append(out.Attempts, AttemptOf(a, number))
	}
	return out
}

func originOf(s string) sealanev1.GenerationOrigin_Value {
	return sealanev1.GenerationOrigin_Value(sealanev1.GenerationOrigin_Value_value[s])
}

// nextReasonOf converts the shard's reason for a generation's due time. A due time that a submit or reschedule set is
// reported as DELIVER_AT.
func nextReasonOf(s string) sealanev1.NextAttemptReason_Value {
	if v, ok := sealanev1.NextAttemptReason_Value_value[s]; ok {
		return sealanev1.NextAttemptReason_Value(v)
	}
	return sealanev1.NextAttemptReason_DELIVER_AT
}

// AttemptOf converts an attempt to its API form. number is the shard's number, for log positions.
func AttemptOf(a *record.Attempt, number uint16) *sealanev1.Attempt {
	out := &sealanev1.Attempt{
		Number:           a.Number,
		AdmittedAt:       Timestamp(a.AdmittedAt),
		AdmittedPosition: PositionText(number, a.AdmittedIndex),
		Owner: &sealanev1.OwnerEpoch{
			Node:   a.Owner.Node,
			BootId: fmt.Sprintf("%016x", a.Owner.Boot),
			Term:   a.Owner.Term,
		},
		RequestSha256:      hex.EncodeToString(a.RequestHash[:]),
		Deadline:           Timestamp(a.Deadline),
		Work:               sealanev1.Work_Value(a.Work),
		HalfOpenTrial:      a.Trial,
		DuplicateSafe:      a.DuplicateSafe,
		SideEffect:         sideEffectNamed(a.CurrentSideEffect()),
		Decision:           a.Decision,
		NextAttemptAt:      Timestamp(a.NextAt),
		CredentialsVersion: uint32(a.CredentialsVersion),
		DestinationVersion: uint32(a.Version),
		FailedAlone:        a.FailedAlone,
	}
	if a.Extra != "" {
		out.Extra = nextReasonOf(a.Extra)
	}
	if a.Lease != nil {
		out.Consumer = a.Lease.Consumer
		out.RequestSha256 = "" // no request was made
	}
	if a.Settled {
		out.Outcome = outcomeOf(a, number)
	}
	for i := range a.Resolutions {
		r := &a.Resolutions[i]
		out.Resolutions = append(out.Resolutions, &sealanev1.Resolution{
			SideEffect:  sideEffectNamed(a.ShownSideEffect(r.SideEffect, &r.Evidence)),
			Evidence:    evidenceOf(&r.Evidence),
			Override:    r.Override,
			Actor:       r.Actor,
			Reason:      r.Reason,
			OperationId: PublicOperationID(r.OperationID),
			RecordedAt:  Timestamp(r.At),
			Position:    PositionText(number, r.Index),
			Effect:      r.Effect,
		})
	}
	return out
}

func outcomeOf(a *record.Attempt, number uint16) *sealanev1.Outcome {
	o := &sealanev1.Outcome{
		SideEffect:  sideEffectNamed(a.ShownSideEffect(a.Outcome.SideEffect, &a.Outcome.Evidence)),
		Disposition: sealanev1.Disposition_Value(a.Outcome.Disposition),
		Evidence:    evidenceOf(&a.Outcome.Evidence),
		RecordedAt:  Timestamp(a.OutcomeAt),
		Position:    PositionText(number, a.OutcomeIndex),
	}
	if a.Outcome.HasRetryAfter {
		o.RetryAfter = durationpb.New(max(a.Outcome.RetryAfter, 0))
	}
	return o
}

func evidenceOf(e *record.Evidence) *sealanev1.Evidence {
	out := &sealanev1.Evidence{
		Rule:          e.Rule,
		Statement:     e.Statement,
		Status:        e.Status,
		ErrorClass:    e.ErrorClass,
		Detail:        e.Detail,
		RemoteAddress: e.RemoteAddr,
		BytesWritten:  e.BytesWritten,
		ObservedAt:    Timestamp(e.At),
		Details:       maps.Collect(e.Details.All()),
		ResponseBody:  e.Body,
	}
	if e.DurationMicros > 0 {
		out.Duration = durationpb.New(time.Duration(e.DurationMicros) * time.Microsecond)
	}
	return out
}

func pairsOf(list []record.Attribute) map[string]string {
	out := make(map[string]string, len(list))
	for _, a := range list {
		out[a.Name] = a.Value
	}
	return out
}

// line is one event of a message's history, before the history is sorted, truncated and converted.
type line struct {
	at         policy.Time
	index      uint64
	event      sealanev1.HistoryEvent_Value
	generation uint32
	attempt    uint32
	detail     string
	actor      string
	reason     string
	operation  string
}

// historyOf builds a message's history from its records: each decision with its log position, oldest first.
func historyOf(v *query.MessageView, number uint16) []*sealanev1.HistoryEntry {
	var lines []line
	add := func(l line) { lines = append(lines, l) }
	add(line{
		at:         v.Message.AcceptedAt,
		index:      v.Message.AcceptedIndex,
		event:      sealanev1.HistoryEvent_ACCEPTED,
		generation: 1,
		detail:     fmt.Sprintf("%d bytes for %s", v.Message.PayloadBytes, v.Message.Destination),
	})
	for i := range v.Generations {
		generationLines(&v.Generations[i], add)
	}
	// A stable sort keeps the events of one log entry in their logical order.
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.index, b.index) })
	lines = lines[max(0, len(lines)-maxHistory):]
	out := make([]*sealanev1.HistoryEntry, len(lines))
	for i, l := range lines {
		out[i] = &sealanev1.HistoryEntry{
			At:          Timestamp(l.at),
			Position:    PositionText(number, l.index),
			Event:       l.event,
			Generation:  l.generation,
			Attempt:     l.attempt,
			Detail:      l.detail,
			Actor:       l.actor,
			Reason:      l.reason,
			OperationId: PublicOperationID(l.operation),
		}
	}
	return out
}

func generationLines(v *query.GenerationView, add func(line)) {
	g := v.Generation
	if g.Number > 1 {
		add(line{
			at:         g.CreatedAt,
			index:      g.CreatedIndex,
			event:      sealanev1.HistoryEvent_GENERATION_CREATED,
			generation: g.Number,
			detail:     g.Origin,
		})
	}
	for _, a := range v.Attempts {
		add(line{
			at:         a.AdmittedAt,
			index:      a.AdmittedIndex,
			event:      sealanev1.HistoryEvent_ADMITTED,
			generation: g.Number,
			attempt:    a.Number,
			detail:     admissionText(g, a),
		})
		if a.Settled {
			add(line{
				at:         a.OutcomeAt,
				index:      a.OutcomeIndex,
				event:      sealanev1.HistoryEvent_OUTCOME,
				generation: g.Number,
				attempt:    a.Number,
				detail:     outcomeText(a),
			})
		}
		for i := range a.Resolutions {
			r := &a.Resolutions[i]
			add(line{
				at:         r.At,
				index:      r.Index,
				event:      sealanev1.HistoryEvent_EVIDENCE,
				generation: g.Number,
				attempt:    a.Number,
				detail:     resolutionText(a, r),
				actor:      r.Actor,
				reason:     r.Reason,
				operation:  r.OperationID,
			})
		}
	}
	if g.State.Terminal() {
		l := line{
			at:         g.TerminalAt,
			index:      g.TerminalIndex,
			event:      sealanev1.HistoryEvent_ENDED,
			generation: g.Number,
			detail:     g.State.String() + " " + g.TerminalReason.String(),
		}
		switch g.TerminalReason {
		case record.ReasonOperatorGiveUp:
			l.actor = g.GivenUpBy
		case record.ReasonCancelled: // GivenUpBy holds who cancelled it, and why
			l.operation = g.CancelledIn
			l.actor, l.reason = frozen.CutSignature(g.GivenUpBy)
		}
		add(l)
	}
}

func admissionText(g *record.Generation, a *record.Attempt) string {
	s := fmt.Sprintf("%s by %s under version %d", sealanev1.Work_Value(a.Work), a.Owner.Node, g.DestinationVersion)
	if a.Lease != nil {
		s += fmt.Sprintf(", leased to %q", a.Lease.Consumer)
	}
	if a.Trial {
		s += ", trial of a half-open circuit"
	}
	if a.DuplicateSafe {
		s += ", inside the receiver's dedup window"
	}
	return s
}

func outcomeText(a *record.Attempt) string {
	e := &a.Outcome.Evidence
	s := fmt.Sprintf("%s %s by %s", a.ShownSideEffect(a.Outcome.SideEffect, e), a.Outcome.Disposition, e.Rule)
	if e.Status != 0 {
		s += fmt.Sprintf(", status %d", e.Status)
	}
	if a.Decision != "" {
		s += ": " + a.Decision
	}
	if a.NextAt != 0 {
		s += " at " + time.Unix(0, int64(a.NextAt)).UTC().Format(time.RFC3339Nano)
	}
	return s
}

func resolutionText(a *record.Attempt, r *record.Resolution) string {
	s := fmt.Sprintf("%s %s by %s", a.ShownSideEffect(r.SideEffect, &r.Evidence), r.Effect, r.Evidence.Rule)
	if r.Override {
		s += ", override"
	}
	return s
}

// TombstoneMessage converts the tombstone of a removed message to its API form. The state is unset if retention removed
// the message.
func TombstoneMessage(t *record.Tombstone) *sealanev1.Message {
	return &sealanev1.Message{
		Id:    t.ID.String(),
		State: sealanev1.GenerationState_Value(t.State),
		Tombstone: &sealanev1.Tombstone{
			RemovedAt:       Timestamp(t.At),
			Reason:          t.Reason,
			Actor:           t.Actor,
			AttemptsUnknown: t.UnknownAttempts,
		},
	}
}

// SummaryOf converts a message to a row of ListMessages.
func SummaryOf(v *query.MessageView) *sealanev1.MessageSummary {
	m := v.Message
	out := &sealanev1.MessageSummary{
		Id:             m.ID.String(),
		Destination:    m.Destination,
		Slot:           m.Slot,
		Generation:     m.Current,
		AcceptedAt:     Timestamp(m.AcceptedAt),
		PayloadSize:    uint32(m.PayloadBytes),
		OrderingKey:    m.OrderingKey,
		IdempotencyKey: record.ShownKey(m),
		EventId:        m.EventID(),
		EventType:      m.EventType(),
		Test:           slices.Contains(m.Attributes, record.Attribute{Name: record.AttributeTest, Value: "true"}),
	}
	out.EarlierDeliveryAt = Timestamp(earlierDelivery(v))
	out.HadReceiverError = HadReceiverError(v)
	if m.Source != nil {
		_, _, out.Subscription = sourceOf(m.Source)
	}
	for i := range v.Generations {
		g := v.Generations[i].Generation
		out.PossibleDuplicate = out.PossibleDuplicate || g.PossibleDuplicate
		if g.Number != m.Current {
			continue
		}
		out.State = sealanev1.GenerationState_Value(g.State)
		out.Reason = sealanev1.TerminalReason_Value(g.TerminalReason)
		out.DestinationVersion = uint32(g.DestinationVersion)
		out.CoveredBy = coveredBy(v.Generations[i].DeadLetter)
		out.Attempts = g.Attempts
		out.LastErrorClass = g.LastErrorClass
		out.LaneError = LaneErrorOf(g.LaneError)
		if g.Newest != nil {
			out.LastStatus = g.Newest.Outcome.Evidence.Status
		}
		out.DeliverAt = Timestamp(g.DeliverAt)
		out.EndedAt = Timestamp(g.TerminalAt)
		if g.Work != record.WorkNone && !g.State.Terminal() {
			out.NextAttemptAt = Timestamp(g.NextAt)
		}
	}
	return out
}

// Timestamp converts a shard time; unset stays absent.
func Timestamp(t policy.Time) *timestamppb.Timestamp {
	if t == 0 {
		return nil
	}
	return timestamppb.New(time.Unix(0, int64(t)))
}

// PositionText formats a log position as shard:index, or returns "" for index 0.
func PositionText(shardNumber uint16, index uint64) string {
	if index == 0 {
		return ""
	}
	return record.Position{Shard: shardNumber, Index: index}.String()
}

// PublicOperationID strips the namespace prefix from a registered operation ID, and returns the ID as the caller gave
// it.
func PublicOperationID(registered string) string {
	return registered[strings.LastIndexByte(registered, '/')+1:]
}
