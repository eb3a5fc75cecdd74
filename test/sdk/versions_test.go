package sdk

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// eventVersions publishes events in several versions, and reads them in both ways. It has a node of its own, because a
// catalog holds for a whole cluster.
func eventVersions(s *scenario) {
	grpc, rest := startDev(s.t)
	put := func(path, body string) { realnode.HTTP(s.t, http.MethodPut, "http://"+rest+"/v1/"+path, body) }
	types := []string{`{"name": "v0"}`}
	for i := 1; i < 8; i++ {
		types = append(types, fmt.Sprintf(`{"name": "v%d", "replaces": "v%d"}`, i, i-1))
	}
	put("platform", `{"event_types": [`+strings.Join(types, ",")+`]}`)
	put("streams/events", `{"partitions": 1}`)
	put("streams/large", `{"partitions": 1}`)
	put("subscriptions/workers", `{"stream": "events", "opt_in": ["v2"]}`)
	put("subscriptions/store", `{"stream": "events", "type": "event_store"}`)
	direct := command{Addrs: []string{grpc}, URLs: []string{"http://" + rest}}
	d := startDriver(s.t, s.language, direct, newJournal(s.t))

	both := item{Stream: "events", EventType: "v0", Payload: "old", Versions: map[string]string{"v1": "ü", "v2": "new"}}
	alone := item{Stream: "events", EventType: "v1", Payload: "alone"}
	equal(s.t, "a publish", d.run(command{Do: "publish", Items: []item{both}})[0].ID, "0-1")
	batch := d.run(command{Do: "publish", Batch: 2, Items: []item{both, alone}})
	equal(s.t, "an item of a batch", batch[0].ID, "0-2")
	equal(s.t, "a newer version by itself", batch[1].Reason, "INVALID_REQUEST")
	for _, e := range d.run(command{Do: "consume", Name: "workers", Options: options{"limit": 2}}) {
		equal(s.t, "what a worker gets", e.Payload+e.Versions, "new")
	}
	follow := command{Do: "follow", Name: "store", Options: options{"limit": 1}}
	whole := event{Event: "handled", ID: "0-1", Payload: "old", Versions: "v1=ü v2=new"}
	equal(s.t, "what a reader gets", d.run(follow)[0], whole)

	realnode.Run(s.t, realnode.Command(s.t, "message", "cancel", "--all-destinations", "--include-held",
		"--event-type=v0", "--reason=wrong", "--yes", "--addr", grpc))
	whole.ID, whole.Withdrawn = "0-2", true
	equal(s.t, "a withdrawn event", d.run(follow)[0], whole)

	// Together these are too large for one request, although their own payloads are empty.
	large := item{Stream: "large", EventType: "v0", Versions: map[string]string{}}
	for i := 1; i <= 6; i++ {
		large.Versions[fmt.Sprint("v", i)] = strings.Repeat("x", 1<<20)
	}
	for _, e := range d.run(command{Do: "publish", Batch: 3, Items: slices.Repeat([]item{large}, 3)}) {
		equal(s.t, "a large item", e.Event+e.Message, "accepted")
	}
}

// nameDelayedPublishes reschedules and cancels delayed publishes by their event IDs, and by their keys.
func nameDelayedPublishes(s *scenario) {
	s.stream(`{"partitions": 4}`)
	due := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	later := item{Stream: s.name, OrderingKey: "k", DeliverAt: due.Format(time.RFC3339)}
	d := s.driver()
	for way, name := range map[string]func(event) (string, item){
		"event ID": func(e event) (string, item) { return e.EventID, item{} },
		"key": func(e event) (string, item) {
			return "-", item{Stream: s.name, IdempotencyKey: e.Key, OrderingKey: "k"}
		},
	} {
		published := d.run(command{Do: "publish", Items: []item{later}})[0]
		message := func() *sealanev1.Message { return testapi.New(s.t, s.client).Message(published.MessageID) }
		equal(s.t, "the event ID of the answer", published.EventID, message().EventId)

		moved := later
		moved.IdempotencyKey, moved.DeliverAt = published.Key, due.Add(time.Hour).Format(time.RFC3339)
		equal(s.t, "a repeat with another time", d.run(command{Do: "publish", Items: []item{moved}})[0].Reason, "IDEMPOTENCY_CONFLICT")

		id, keys := name(published)
		times := keys
		times.DeliverAt = moved.DeliverAt
		d.run(command{Do: "reschedule", Name: id, Items: []item{times}})
		equal(s.t, "deliver_at after a reschedule by "+way, message().Generations[1].DeliverAt.AsTime(), due.Add(time.Hour))
		d.run(command{Do: "cancel", Name: id, Items: []item{keys}})
		equal(s.t, "the state after a cancel by "+way, message().State, sealanev1.GenerationState_CANCELLED)
	}
}
