package convert

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// DeadLetterOf converts a dead letter to its API form. It adds the state that can still change after the failure, such
// as the export and the open UNKNOWN attempts. number is the shard's number.
func DeadLetterOf(
	m *record.Message, g *query.GenerationView, d *record.DeadLetter, number uint16, withAttempts bool,
) *sealanev1.DeadLetter {
	out := &sealanev1.DeadLetter{
		MessageId:          m.ID.String(),
		Generation:         d.Generation,
		Namespace:          m.Namespace,
		Destination:        m.Destination,
		IdempotencyKey:     record.ShownKey(m),
		EventId:            m.EventID(),
		EventType:          m.EventType(),
		DestinationVersion: uint32(d.DestinationVersion),
		Slot:               m.Slot,
		Shard:              uint32(number),
		State:              sealanev1.GenerationState_Value(d.State),
		Reason:             sealanev1.TerminalReason_Value(d.Reason),
		FirstErrorClass:    d.FirstErrorClass,
		LastErrorClass:     d.LastErrorClass,
		Error:              errortext.Of(g.Generation),
		FailedAt:           Timestamp(d.FailedAt),
		FailedPosition:     PositionText(number, d.FailedIndex),
		AcceptedAt:         Timestamp(m.AcceptedAt),
		AttemptCount:       d.Attempts,
		RetryCount:         d.RetryCount,
		AttemptsUnknown:    g.Generation.OpenUnknown,
		PossibleDuplicate:  d.PossibleDuplicate || g.Generation.PossibleDuplicate,
		HadReceiverError:   generationHadReceiverError(*g),
		ReplayedAs:         d.ReplayedAs,
		CoveredBy:          coveredBy(d),
		OrderingKey:        m.OrderingKey,
		PayloadSize:        uint32(m.PayloadBytes),
		Held:               g.Export != nil && g.Export.State.Held(),
		Export:             exportOf(d, g.Export, number, withAttempts),
	}
	if m.Source != nil {
		out.OriginalStream, out.OriginalId, out.ConsumerGroup = sourceOf(m.Source)
		out.ErasedAt = Timestamp(m.ErasedAt)
		out.Consumer = g.Generation.Consumer()
	}
	if withAttempts {
		for _, a := range g.Attempts {
			out.Attempts = append(out.Attempts, AttemptOf(a, number))
		}
	}
	return out
}

// coveredBy returns the ID of the message that covers a dead letter. It is empty if there is none, or if d is nil.
func coveredBy(d *record.DeadLetter) string {
	if d == nil || d.CoveredBy.IsZero() {
		return ""
	}
	return d.CoveredBy.String()
}
