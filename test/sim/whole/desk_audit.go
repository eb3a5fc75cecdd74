package whole

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// audit compares the traces of the desk's events with what the desk has done, and with what the receiver saw.
func (d *desk) audit() {
	<-d.done
	d.setSwitch(false)
	read := d.drainGroup()
	for _, t := range d.tickets {
		if d.bad() {
			return
		}
		if read[t.eventID] == t.cancelled {
			d.problem("%s was cancelled (%t) and read by the group (%t)", t.eventID, t.cancelled, read[t.eventID])
		}
		d.checkScheduled(t)
		d.checkFate(t, d.finalFate(t))
	}
}

// drainGroup reads and acks until the group has nothing left, and returns the IDs of the events that it got.
func (d *desk) drainGroup() map[string]bool {
	read := map[string]bool{}
	began := time.Now()
	request := &sealanev1.ReadRequest{Name: deskGroup, Consumer: "clerk", Count: 100, TimeoutMs: new(uint32(1000))}
	d.call("drain the group", func(ctx context.Context) error {
		page, err := d.client.Subscriptions().Read(ctx, request)
		for _, delivery := range page.GetDeliveries() {
			read[delivery.GetEventId()] = true
			ack := &sealanev1.AckRequest{Name: deskGroup, Receipts: []string{delivery.GetReceipt()}}
			_, err = d.client.Subscriptions().Ack(ctx, ack)
		}
		unread := func(t *ticket) bool { return !t.cancelled && !read[t.eventID] }
		if err == nil && (len(page.GetDeliveries()) > 0 || slices.ContainsFunc(d.tickets, unread)) {
			return fmt.Errorf("it has given %d events so far", len(read))
		}
		return err
	})
	if most := time.Since(began).Seconds()*deskRate + 1; float64(len(read)) > most && !d.plan.clocks {
		d.problem("the group gave %d events, and its rate allows %.1f", len(read), most)
	}
	return read
}

func (d *desk) checkScheduled(t *ticket) {
	want := sealanev1.GenerationState_SCHEDULED
	if t.cancelled {
		want = sealanev1.GenerationState_CANCELLED
	}
	request := &sealanev1.GetMessageRequest{Id: t.messageID, Consistency: sealanev1.Consistency_linearizable}
	d.call("read "+t.messageID, func(ctx context.Context) error {
		r, err := d.client.Query().GetMessage(ctx, request)
		if got := r.GetMessage().GetState(); err == nil && got != want {
			d.problem("%s of the type %s is %s, want %s", t.messageID, t.eventType, got, want)
		}
		return err
	})
}

// finalFate waits until an event no longer waits for the endpoint.
func (d *desk) finalFate(t *ticket) (fate *sealanev1.EventFate) {
	d.call("trace "+t.eventID, func(ctx context.Context) error {
		r, err := d.client.Query().TraceEvent(ctx, &sealanev1.TraceEventRequest{IdOrKey: t.eventID, Destination: deskEndpoint})
		if err != nil {
			return err
		}
		if len(r.GetEvents()) != 1 || len(r.GetEvents()[0].GetFates()) != 1 {
			return fmt.Errorf("the trace is %v", r)
		}
		if fate = r.GetEvents()[0].GetFates()[0]; fate.GetFate() == sealanev1.Fate_WAITING {
			return fmt.Errorf("it waits: %v", fate)
		}
		return nil
	})
	return fate
}

func (d *desk) checkFate(t *ticket, fate *sealanev1.EventFate) {
	seen := slices.DeleteFunc(d.receivers.requests(), func(q request) bool { return q.event != t.eventID })
	taken := slices.ContainsFunc(seen, func(q request) bool { return q.reaction.took() })
	wanted := strings.HasPrefix(t.eventType, "wanted.")
	var truthful bool
	switch fate.GetFate() {
	case sealanev1.Fate_DELIVERED:
		truthful = wanted && !t.publishedOff && taken
	case sealanev1.Fate_FAILED, sealanev1.Fate_EXPIRED:
		truthful = wanted && !t.publishedOff
	case sealanev1.Fate_FILTERED_OUT:
		truthful = !wanted && len(seen) == 0
	case sealanev1.Fate_SWITCHED_OFF:
		truthful = (t.metOff || !wanted) && len(seen) == 0
	case sealanev1.Fate_NOT_KNOWN:
		truthful = t.beforeUpgrade && (t.metOff || !wanted) && len(seen) == 0
	}
	if !truthful && !d.bad() {
		d.problem("the receiver saw %d requests of %+v, and its trace says %v", len(seen), *t, fate)
	}
}
