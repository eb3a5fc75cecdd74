package sdk

import (
	"strings"
	"time"

	"github.com/sealane/sealane/test/support/testapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// publishTimes publishes with deliver_at and expire_at, alone and in a batch, and reads the entries in both ways.
func publishTimes(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{}`)
	due := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	end := due.Add(time.Hour)
	later := item{Stream: s.name, Payload: "later", DeliverAt: due.Format(time.RFC3339), ExpireAt: end.Format(time.RFC3339)}
	d := s.driver()

	s.script("publish", dropped)
	first := d.run(command{Do: "publish", Items: []item{later}})[0]
	equal(s.t, "a delayed publish whose response was lost", first,
		event{Event: "accepted", MessageID: first.MessageID, EventID: first.EventID, Key: first.Key, Deduplicated: true})
	m := testapi.New(s.t, s.client).Message(first.MessageID)
	equal(s.t, "its deliver_at", m.DeliverAt.AsTime(), due)
	equal(s.t, "its expire_at", m.ExpireAt.AsTime(), end)

	s.script("")
	batch := d.run(command{Do: "publish", Batch: 4, Items: []item{
		later,
		{Stream: s.name, Payload: "now", ExpireAt: later.ExpireAt},
		{Stream: s.name, Payload: "too late", ExpireAt: "2020-01-02T03:04:05Z"},
		{Stream: s.name, Payload: "plain"},
	}})
	equal(s.t, "the delayed item has a message", strings.HasPrefix(batch[0].MessageID, "msg_"), true)
	equal(s.t, "the item that is due", batch[1], event{Event: "accepted", ID: "0-1", Key: batch[1].Key})
	equal(s.t, "the expired item", batch[2].Event+" "+batch[2].Reason, "refused INVALID_DELIVERY_WINDOW")

	_, err := s.client.Delivery().Reschedule(s.t.Context(), &sealanev1.RescheduleRequest{Id: first.MessageID})
	check(s.t, err)
	store := s.name + "-store"
	_, err = s.client.Subscriptions().ApplySubscription(s.t.Context(), &sealanev1.ApplySubscriptionRequest{
		Name:         store,
		Subscription: testapi.Parse(&sealanev1.Subscription{}, `{"stream": %q, "type": "event_store", "start": "beginning"}`, s.name),
	})
	check(s.t, err)
	want := map[string]int64{"now": end.Unix(), "plain": 0, "later": end.Unix()}
	for do, name := range map[string]string{"consume": s.name, "follow": store} {
		events := d.run(command{Do: do, Name: name, Options: options{"limit": 3}})
		equal(s.t, "the entries of "+do, len(events), len(want))
		for _, e := range events {
			equal(s.t, do+": the expire_at of "+e.Payload, e.ExpireAt, want[e.Payload])
		}
	}
}
