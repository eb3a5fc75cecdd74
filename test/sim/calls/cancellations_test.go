package calls

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"google.golang.org/protobuf/proto"
)

// checkCancellations requires that no cancelled event arrives, unless an operator has asked for it.
func (l *ledger) checkCancellations() error {
	for _, x := range l.calls {
		if cancelled, ok := x.last().(*sealanev1.CancelResponse); ok {
			if err := l.checkCancelByID(x, cancelled); err != nil {
				return err
			}
		}
		p := proto.CloneOf(x.operation().GetCancelMessages())
		if p.GetAllDestinations() {
			p.Destination = "story" // the others may not have existed then
		}
		if p.GetDestination() != "" && !p.DryRun {
			if err := l.checkCancelByFilter(x, p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *ledger) checkCancelByID(cancel *exchange, cancelled *sealanev1.CancelResponse) error {
	for _, e := range l.events {
		if e.id != cancelled.MessageId {
			continue
		}
		resends := func(x *exchange) bool { return x.mayResend(e, e.submit.Destination) }
		if cancelled.Generation > 1 && l.called(cancel.ended, resends) {
			continue // cancelling a replay leaves the earlier generation, which may be replayed again
		}
		for _, w := range l.arrivals(e.submit.Destination, e.id) {
			if w.At.After(cancel.ended) {
				return fmt.Errorf("%s arrived %s after %s", w.ID, w.At.Sub(cancel.ended), cancel)
			}
		}
	}
	return nil
}

func (l *ledger) checkCancelByFilter(cancel *exchange, p *sealanev1.CancelMessages) error {
	completed, ok := l.completionOf(cancel.operation().OperationId)
	if !ok {
		return nil
	}
	cutOff := cancel.began
	for _, x := range l.calls {
		if preview := x.operation(); preview != nil && preview.OperationId == cancel.operation().Confirms {
			cutOff = x.began
		}
	}
	for _, e := range l.events {
		if !e.call.ended.Before(cutOff) || !surelySelects(p, e) {
			continue
		}
		// An event that was attempted earlier may have ended before the cancellation.
		w, arrived := l.firstArrival(e, p.Destination)
		if !arrived || !w.At.After(completed) {
			continue
		}
		if !l.called(w.At, func(x *exchange) bool { return x.mayBringBack(e, p.Destination) }) {
			return fmt.Errorf("%s arrived %s after %s", e.id, w.At.Sub(completed), cancel)
		}
	}
	return nil
}

// completionOf returns when the driver saw an operation complete with nothing outstanding.
func (l *ledger) completionOf(id string) (time.Time, bool) {
	for _, x := range l.calls {
		watched, _ := x.last().(*sealanev1.WatchOperationResponse)
		if o := watched.GetOperation(); o.GetOperationId() == id && o.GetState() == sealanev1.OperationState_COMPLETED {
			return x.ended, true
		}
	}
	return time.Time{}, false
}

func surelySelects(p *sealanev1.CancelMessages, e event) bool {
	ofType, _ := path.Match(cmp.Or(p.EventType, "*"), cmp.Or(e.submit.GetEventType(), e.publish.GetEventType()))
	switch {
	case !ofType, e.publish != nil && !p.IncludeHeld:
		return false
	case e.submit.GetDeliverAt().AsTime().Before(p.DeliverAfter.AsTime()):
		return false
	case p.AcceptedBefore != nil && !e.call.ended.Before(p.AcceptedBefore.AsTime()):
		return false
	}
	return e.call.began.After(p.AcceptedAfter.AsTime())
}

// firstArrival finds a published event by its payload, because the driver does not know the IDs of its messages.
func (l *ledger) firstArrival(e event, destination string) (webhook, bool) {
	if found := l.arrivals(destination, e.id); e.submit != nil && len(found) > 0 {
		return found[0], true
	}
	for _, w := range l.webhooks {
		if isFor(w, destination) && len(w.Body) > 0 && bytes.Equal(w.Body, e.publish.GetPayload()) {
			return w, true
		}
	}
	return webhook{}, false
}

// mayBringBack reports whether a call is a valid reason for an event to arrive after a cancellation by filter.
func (x *exchange) mayBringBack(e event, destination string) bool {
	switch {
	case e.publish != nil && x.operation().GetSeek() != nil:
		return x.link == "" || isShared(destination) // a shared endpoint may be newer than the event
	case !isShared(destination):
		return false
	case x.mayResend(e, destination):
		return true // the message may have expired, or its lane was closed, before the cancellation
	case e.submit != nil:
		return x.method == "Reschedule" // which may have taken the message out of the filter
	}
	// A new subscription may start at the beginning, and a destination may copy the event to another stream.
	return x.method == "ApplySubscription" && !x.ended.Before(e.call.began) || x.definition().GetStream() != nil
}
