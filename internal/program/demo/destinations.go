package demo

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// The destinations of the demo, and the receiver's paths that they point to.
const (
	orders   = "orders"   // answered 200
	stock    = "stock"    // 503 with Retry-After: 1 at first, then 200
	invoices = "invoices" // 422, and 200 behind the corrected URL
	archive  = "archive"  // gets the dead letters of invoices, and answers like stock
	payments = "payments" // takes the body and drops the connection
	shipping = "shipping" // 401 until it is repaired, then 200
	events   = "events"   // 200 after a tenth of a second; nodes are killed meanwhile

	stockPath    = "/retry-after/1"
	paymentsPath = "/drop"
	shippingPath = "/shipping"
	eventsPath   = "/slow/100ms"
)

// eventsInFlight is the limit on concurrent requests to the destination events, so about that many are interrupted when
// the node is killed.
const eventsInFlight = 8

// destinations returns the demo's destination definitions, with delays short enough to watch.
func destinations(url string) []*sealanev1.Destination {
	http := func(name, path string) *sealanev1.Destination { return destination(name, url+path) }
	lane := http(shipping, shippingPath)
	lane.Lane = &sealanev1.LaneLimits{MaxInFlight: 2}
	lane.Circuit = &sealanev1.CircuitPolicy{
		FailureThreshold:  3,
		OpenFor:           durationpb.New(time.Second),
		MaxOpenFor:        durationpb.New(time.Second),
		HalfOpenSuccesses: 2,
	}
	flow := http(events, eventsPath)
	flow.Lane = &sealanev1.LaneLimits{MaxInFlight: eventsInFlight}
	// The receiver of events deduplicates by webhook-id, so the policy may retry attempts whose outcome is unknown.
	flow.Uncertainty = &sealanev1.UncertaintyPolicy{
		OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 3, ReceiverDedupWindow: durationpb.New(time.Hour),
	}
	// Requests that the kill interrupts end as UNKNOWN through no fault of the receiver. A high threshold keeps them
	// from opening the circuit.
	flow.Circuit = &sealanev1.CircuitPolicy{FailureThreshold: 100}
	// A new leader waits for the timeout of the old leader's requests before it calls them UNKNOWN.
	flow.GetHttp().Timeout = durationpb.New(2 * time.Second)
	refused := http(invoices, "/status/422")
	refused.DeadLetter = &sealanev1.DeadLetterPolicy{Export: &sealanev1.DeadLetterExportPolicy{Destination: archive}}
	return []*sealanev1.Destination{
		http(orders, "/ok"),
		http(stock, stockPath),
		http(archive, stockPath),
		refused,
		http(payments, paymentsPath),
		lane,
		flow,
	}
}

func destination(name, url string) *sealanev1.Destination {
	return &sealanev1.Destination{
		Name: name,
		Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{
			Url:     url,
			Timeout: durationpb.New(5 * time.Second),
		}},
		Retry: &sealanev1.RetryPolicy{
			InitialBackoff: durationpb.New(100 * time.Millisecond),
			MaxBackoff:     durationpb.New(2 * time.Second),
		},
	}
}
