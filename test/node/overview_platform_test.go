package node

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Five customers have a destination of one name, and only one of them is well.
func overviewOfAllNamespaces(s *streamer) {
	r := newReceiver(s.t)
	well := fmt.Sprintf(`{"http":{"url":%q}}`, r.URL)
	for i, c := range []struct{ namespace, definition string }{
		{"shop-well", well},
		{"shop-paused", well},
		{"shop-down", fmt.Sprintf(`{"http":{"url":"%s/drop"},"circuit":{"failure_threshold":1,"open_for":"3600s","max_open_for":"3600s"}}`, r.URL)},
		{"shop-blocked", fmt.Sprintf(`{"http":{"url":%q,"secret_headers":{"X-Token":{"env":"SEALANE_SECRET_SHOP_BLOCKED__UNSET"}}}}`, r.URL)},
		{"shop-gone", `{"http":{"url":"http://` + s.t.FreeAddress() + `"},"circuit":{"disable_after":"1s"}}`},
	} {
		in := []string{"Sealane-Namespace", c.namespace}
		rest(s, &sealanev1.Namespace{}, "POST namespaces",
			fmt.Sprintf(`{"name":%q,"reason":"test","streams":["events"],"event_types":[{"name":"order.paid"}]}`, c.namespace))
		s.equal("declared", rest(s, &sealanev1.Stream{}, "GET streams/events", "", in...).EventTypes[0].Name, "order.paid")
		rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/orders", c.definition, in...)
		if c.namespace == "shop-paused" {
			rest(s, &sealanev1.Operation{}, "POST operations", `{"operation_id":"p","reason":"test","pause_lane":{"destination":"orders"}}`, in...)
			s.until("the pause", func() bool { return rest(s, &sealanev1.Operation{}, "GET operations/p", "", in...).CompletedAt != nil })
		}
		for range 1 + i {
			s.submitTo("orders", "x", append(in, "Sealane-Ordering-Key", "k")...)
		}
	}
	for range s.nodes {
		s.until("the overview", func() bool {
			var got []string
			for _, l := range rest(s, &sealanev1.GetOverviewResponse{}, "GET overview?all_namespaces=true&max_troubled_lanes=500", "").TroubledLanes {
				if l.Destination == "orders" {
					got = append(got, fmt.Sprint(l.Namespace, ":", l.Pending))
				}
			}
			return fmt.Sprint(got) == "[shop-gone:5 shop-blocked:4 shop-down:3 shop-paused:2]"
		})
	}
	one := rest(s, &sealanev1.GetOverviewResponse{}, "GET overview?all_namespaces=true&max_troubled_lanes=1", "")
	s.equal("with a limit", []any{len(one.TroubledLanes), one.TroubledLanesCapped}, "[1 true]")

	var metrics string
	s.until("the metrics", func() bool {
		metrics = ""
		for _, b := range s.nodes {
			_, text := b.raw(s.t, http.MethodGet, "/metrics", nil)
			metrics += string(text)
		}
		for cause, namespace := range map[string]string{"paused": "shop-paused", "blocked": "shop-blocked", "uncertain": "shop-down", "disabled": "shop-gone"} {
			if !strings.Contains(metrics, fmt.Sprintf(`sealane_troubled_destination{cause=%q,destination="orders",namespace=%q} 1`, cause, namespace)) {
				return false
			}
		}
		return true
	})
	s.equal("a series of the one that is well", strings.Contains(metrics, `destination="orders",namespace="shop-well"`), false)
	s.equal("the released series", strings.Contains(metrics, `sealane_lane_messages{destination="orders",state="delivered"} 1`), true)
}

func expiredAreCounted(s *streamer) {
	s.put("destinations/late", fmt.Sprintf(`{"http":{"url":%q}}`, newReceiver(s.t).URL))
	s.operate(`"pause_lane":{"destination":"late"}`)
	s.submitTo("late", "x", "Sealane-Expire-At", time.Now().Add(2*time.Second).Format(time.RFC3339Nano))
	s.until("the count", func() bool {
		totals := rest(s, &sealanev1.ListDestinationSummariesResponse{}, "GET destinationSummaries?name_prefix=late", "").Destinations[0].Totals
		return totals.Expired == 1 && totals.Pending+totals.DeadLetters == 0
	})
}
