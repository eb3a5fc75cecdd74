package node

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestDisabledNotificationSaysHowLongEventsAreKept(t *testing.T) {
	t.Parallel()
	runScenarios(t, 1, map[string]func(*streamer){"no backlog": keptFromTheDisabling, "backlog": keptFromTheOldestEntry})
}

// disableEndpoint publishes five events to an endpoint that is gone. Its stream keeps events for a day.
func (s *streamer) disableEndpoint(name, fields string) client.Notification {
	gone := newMoodyReceiver(s.t, http.StatusGone)
	s.put("streams/told-"+name, `{"notifications": "namespace"}`)
	s.put("streams/"+name, `{"retention_max_age": "24h"}`)
	s.put("streams/longer-"+name, `{"retention_max_age": "48h", "partitions": 2}`)
	s.put("destinations/"+name, fmt.Sprintf(`{%s "http": {"url": %q}, "subscribe": {"stream": %q}, "profile": "none",
		"circuit": {"disable_after_gone": "1s"}}`, fields, gone.URL, name))
	s.put("subscriptions/longer-"+name, fmt.Sprintf(`{"stream": "longer-%s", "destination": %[1]q}`, name))
	for i := range 5 {
		s.publish(name, fmt.Sprint(i))
	}
	return s.awaitTold("told-"+name, name, client.DestinationDisabled)[0]
}

func keptFromTheDisabling(s *streamer) {
	n := s.disableEndpoint("relayed", "")
	expect(s, "kept for", n.EventsKeptUntil.Sub(n.Time), 24*time.Hour)
}

func keptFromTheOldestEntry(s *streamer) {
	n := s.disableEndpoint("full", `"lane": {"max_pending": 3},`)
	waiting := rest(s, &sealanev1.ListEntriesResponse{}, "GET streams/full/entries", "").Entries[3]
	expect(s, "kept for", n.EventsKeptUntil.Sub(waiting.PublishedAt.AsTime()), 24*time.Hour)
	expect(s, "published before the disabling", waiting.PublishedAt.AsTime().Before(n.Time), true)
}
