package compat

import (
	"fmt"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// sharer is the namespace whose endpoints share the payloads of their streams.
const sharer = "Initech"

// sharedStreams have one event each. The first still has its entry. The second has trimmed it, and retains it for the
// messages. Each stream has an endpoint NAME-prompt that has delivered the event, and a paused one, NAME-waiting.
var sharedStreams = []string{"live", "aged"}

// sharedBytes is more than the records of the namespace take without a payload.
const sharedBytes = 16 << 10

func sharedPayload(stream string) string {
	return "shared " + stream + strings.Repeat("x", sharedBytes)
}

// defineVersion10 adds the platform's definition, and the namespace sharer with its streams and endpoints.
func (s session) defineVersion10() {
	s.cli("platform", "apply", "-f", "testdata/platform_v10.yaml")
	s.operate("namespace", "create", sharer)
	s = s.in(sharer)
	s.cli("stream", "apply", "live")
	s.cli("stream", "apply", "aged", "--retention-max-age", "2s")
	s.applyDestinations("testdata/destinations_v10.yaml")
	for _, stream := range sharedStreams {
		s.operate("lane", "pause", stream+"-waiting")
	}
}

// useVersion10 publishes the events, and waits until the stream "aged" has trimmed its entry.
func (s session) useVersion10() {
	s = s.in(sharer)
	for _, stream := range sharedStreams {
		s.cli("stream", "publish", stream, "--payload", sharedPayload(stream), "--event-type", "order.paid")
		s.awaitShared(stream+"-prompt", "DELIVERED", sharedPayload(stream))
		s.awaitShared(stream+"-waiting", "SCHEDULED", sharedPayload(stream))
	}
	s.await("the trim", uint64(0), func() (any, error) {
		r, err := s.client.Streams().GetStream(s.t.Context(), &sealanev1.GetStreamRequest{Name: "aged"})
		return r.GetStream().GetLength(), err
	})
	s.awaitCopies(len(sharedStreams))
}

// awaitShared waits until the one message of an endpoint has a state and a payload, and returns its ID.
func (s session) awaitShared(endpoint, state, payload string) (id string) {
	s.t.Helper()
	s.await("the message of "+endpoint, state, func() (any, error) {
		list, err := s.client.Query().ListMessages(s.t.Context(), &sealanev1.ListMessagesRequest{Destination: endpoint})
		if err != nil || len(list.GetMessages()) != 1 {
			return fmt.Sprint(len(list.GetMessages()), " messages"), err
		}
		id = list.GetMessages()[0].GetId()
		r, err := s.client.Query().GetMessage(s.t.Context(), &sealanev1.GetMessageRequest{Id: id, IncludePayload: true})
		if got := string(r.GetMessage().GetPayload()); got != payload {
			return fmt.Sprintf("the payload %.20q", got), err
		}
		return r.GetMessage().GetState().String(), err
	})
	return id
}

// awaitCopies waits until the namespace sharer uses the space of that many payloads.
func (s session) awaitCopies(want int) {
	s.t.Helper()
	s.await("the copies of shared payloads", want, func() (any, error) {
		r, err := s.client.Cluster().GetDiskUsage(s.t.Context(), &sealanev1.GetDiskUsageRequest{InNamespace: sharer})
		var bytes uint64
		for _, object := range r.GetObjects() {
			bytes += object.GetBytes()
		}
		return int(bytes / sharedBytes), err
	})
}

func (s session) addContentsOfVersion10(all map[string]any) {
	all["platform's event types"] = s.field("event_types", "platform", "get")
	all["platform's endpoint defaults"] = s.field("endpoint_defaults", "platform", "get")
	all["platform's portal"] = s.field("portal", "platform", "get")
	s = s.in(sharer)
	all["sharer's destinations"] = s.field("destinations", "destination", "list")
	all["sharer's streams"] = s.field("streams", "stream", "list")
	all["sharer's messages"] = s.field("messages", "message", "list")
}

// finishVersion10 ends the sharing of the payloads, first for the endpoints that have delivered them. The others must
// still deliver them, and then the space must return. It returns the payloads that are delivered.
func (s session) finishVersion10() (payloads []string) {
	s = s.in(sharer)
	s.awaitCopies(len(sharedStreams))
	var ids []string
	for _, stream := range sharedStreams {
		ids = append(ids, s.awaitShared(stream+"-prompt", "DELIVERED", sharedPayload(stream)))
		s.cli("destination", "update", stream+"-prompt", "payload_retention=1s", "--yes")
	}
	s.cli("stream", "apply", "live", "--retention-max-age", "1s", "--yes")
	for _, stream := range sharedStreams {
		payload := sharedPayload(stream)
		s.awaitShared(stream+"-prompt", "DELIVERED", "")
		s.awaitShared(stream+"-waiting", "SCHEDULED", payload)
		s.operate("lane", "resume", stream+"-waiting")
		ids = append(ids, s.awaitShared(stream+"-waiting", "DELIVERED", payload))
		payloads = append(payloads, payload)
	}
	s.awaitCopies(len(sharedStreams))
	s.operate(slices.Concat([]string{"deadletter", "purge", "--wait"}, ids)...)
	s.awaitCopies(0)
	return payloads
}
