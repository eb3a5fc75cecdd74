package calls

import (
	"errors"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// sighting is a webhook or a lease of an event.
type sighting struct {
	at       time.Time
	accepted bool // by a 200 or an ack
}

// checkFates requires that every fate in every trace agrees with what the receiver and the consumers had seen by then.
func (l *ledger) checkFates() error {
	leases := l.leasesByMessage()
	for _, x := range l.calls {
		response, _ := x.last().(*sealanev1.TraceEventResponse)
		for _, trace := range response.GetEvents() {
			for _, fate := range trace.Fates {
				seen := slices.Clone(leases[fate.Message.GetId()])
				for _, w := range l.arrivals(fate.Destination, trace.EventId, fate.Message.GetId()) {
					seen = append(seen, sighting{at: w.At, accepted: w.Took()})
				}
				seen = slices.DeleteFunc(seen, func(s sighting) bool { return s.at.After(x.ended) })
				if err := l.checkFate(x, trace, fate, seen); err != nil {
					return fmt.Errorf("%s is traced as %s, but %w: %v", trace.EventId, fate.Fate, err, fate)
				}
			}
		}
	}
	return nil
}

func (l *ledger) checkFate(x *exchange, trace *sealanev1.EventTrace, fate *sealanev1.EventFate, seen []sighting) error {
	if fate.Fate == sealanev1.Fate_DELIVERED {
		return l.checkDelivered(x, trace, fate, seen)
	}
	if fate.Message == nil && isShared(fate.Destination) {
		return nil // the webhooks may be those of an earlier endpoint with this name, or of a purged message
	}
	// A final state never changes, so an ack after the end of its message only marks the message.
	markedLate := func(s sighting) bool {
		end := fate.Message.GetEndedAt()
		return fate.Destination == "" && end != nil && s.at.After(end.AsTime()) && fate.Message.PossibleDuplicate
	}
	recorded := func(s sighting) bool { return s.accepted && x.began.Sub(s.at) > transit && !markedLate(s) }
	if slices.ContainsFunc(seen, recorded) && !deliveredByAnother(trace, fate) {
		return errors.New("it was accepted")
	}
	switch reason := fate.Message.GetReason(); {
	case reason == sealanev1.TerminalReason_PERMANENT_FAILURE && len(seen) == 0 && !l.isUnobserved(x, fate):
		return errors.New("nobody has refused it")
	case reason == sealanev1.TerminalReason_EXPIRE_AT && !l.mayBePastExpireAt(trace.EventId, x.ended):
		return errors.New("no expire_at of it has passed")
	case fate.Fate == sealanev1.Fate_CANCELLED && !l.called(x.ended, mayCancel(fate)):
		return errors.New("nobody has cancelled it")
	case fate.Fate == sealanev1.Fate_ERASED && !l.called(x.ended, erases):
		return errors.New("nobody has erased it")
	}
	return nil
}

func (l *ledger) checkDelivered(
	x *exchange, trace *sealanev1.EventTrace, fate *sealanev1.EventFate, seen []sighting,
) error {
	resolves := func(c *exchange) bool {
		return c.operation().GetResolve().GetVerdict() == sealanev1.ResolveVerdict_PUBLISHED
	}
	switch {
	case slices.ContainsFunc(seen, func(s sighting) bool { return s.accepted }), deliveredByAnother(trace, fate):
		return nil
	case l.isUnobserved(x, fate), l.called(x.ended, resolves):
		return nil
	case len(seen) == 0:
		return errors.New("it never arrived")
	case isShared(fate.Destination), fate.Destination == "":
		return nil // a status rule, a probe, or an ack within another call may have counted it
	}
	return errors.New("every request was refused")
}

// deliveredByAnother reports whether a second message has delivered the event to the same receiver, as after a seek.
func deliveredByAnother(trace *sealanev1.EventTrace, fate *sealanev1.EventFate) bool {
	return slices.ContainsFunc(trace.Fates, func(other *sealanev1.EventFate) bool {
		sameReceiver := other.Destination == fate.Destination &&
			(fate.Destination != "" || other.Subscription == fate.Subscription)
		return other != fate && sameReceiver && other.Fate == sealanev1.Fate_DELIVERED
	})
}

// isUnobserved reports whether the driver may have no record of a delivery: a destination has published to a stream,
// or a subscription has committed a position instead of acking a message.
func (l *ledger) isUnobserved(x *exchange, fate *sealanev1.EventFate) bool {
	if fate.Destination == "" {
		return fate.Message == nil
	}
	return l.called(x.ended, func(c *exchange) bool {
		return c.definition().GetStream() != nil && nameIn(c) == fate.Destination
	})
}

func (l *ledger) mayBePastExpireAt(id string, at time.Time) bool {
	i := slices.IndexFunc(l.events, func(e event) bool { return e.id == id && e.submit != nil })
	if i < 0 {
		return true // the submit got no answer
	}
	_, expireAt := l.settingsOf(l.events[i])
	return slices.ContainsFunc(expireAt, func(s setting) bool { return s.time != nil && !s.time.AsTime().After(at) })
}

func mayCancel(fate *sealanev1.EventFate) func(*exchange) bool {
	return func(x *exchange) bool {
		if cancel, ok := x.request.(*sealanev1.CancelRequest); ok {
			return cancel.Id == fate.Message.GetId()
		}
		if p := x.operation().GetCancelMessages(); p != nil {
			return !p.DryRun && (p.Destination == fate.Destination || p.AllDestinations || p.AllNamespaces)
		}
		return fate.Destination == "" && x.operation().GetSeek() != nil
	}
}

func erases(x *exchange) bool { return x.operation().GetErase() != nil }

// leasesByMessage returns the deliveries to consumers, and their successful acks.
func (l *ledger) leasesByMessage() map[string][]sighting {
	leases := map[string][]sighting{}
	messageOf := map[string]string{} // by receipt
	for _, x := range l.calls {
		for _, d := range deliveriesOf(x) {
			if d.MessageId != "" {
				messageOf[d.Receipt] = d.MessageId
				leases[d.MessageId] = append(leases[d.MessageId], sighting{at: x.began})
			}
		}
		acked, _ := x.last().(*sealanev1.AckResponse)
		for i, result := range acked.GetResults() {
			if id := messageOf[x.request.(*sealanev1.AckRequest).Receipts[i]]; result.Ok {
				leases[id] = append(leases[id], sighting{at: x.ended, accepted: true})
			}
		}
	}
	return leases
}
