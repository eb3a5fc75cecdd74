package resources

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testwait"
)

// One customer without a quota publishes until it is refused, and goes on trying.
func TestOneCustomerFillsTheDisk(t *testing.T) {
	const others = 3
	p := &platform{cluster: startOnVolumes(t, 256, 256, 256), http: httpClient}
	p.awaitOutput("healthy: 3 nodes", "cluster", "status")
	create := func(customer string) {
		must(t, p.call("POST", "/v1/namespaces", "", `{"name": "`+customer+`", "reason": "test", "streams": ["events"]}`))
	}
	create("large")
	for i := range others {
		create(customerName(i))
		const endpoint = `{"http": {"url": %q}, "subscribe": {"stream": "events"}, "profile": "none"}`
		must(t, p.call("PUT", "/v1/destinations/hook", customerName(i), fmt.Sprintf(endpoint, p.receiver.URL)))
	}
	publishLarge := func(size int) error {
		return p.call("POST", "/v1/streams/events/entries", "large", string(p.nextPayload(size)))
	}

	const size = 64 << 10
	accepted := 0
	for quiet := 0; quiet < 10; quiet++ {
		// Each round is bounded, so that the others publish while the disks fill as well as afterwards.
		if n := p.fill(64, size, publishLarge); n > 0 {
			accepted += n
			quiet = 0
		} else {
			testwait.Sleep(p.ctx, 500*time.Millisecond)
		}
		for i := range others {
			must(t, p.publish(i))
		}
	}
	p.awaitDelivered(int(p.published.Load()))
	_, free := p.space(p.entry.Dir)
	t.Logf("the large customer stored %d MiB, and %d MiB are free", accepted*size/mib, free)
	p.awaitOutput("refuses submits of the namespaces that have grown most: large", "cluster", "status")

	must(t, p.call("PUT", "/v1/streams/events?force=true", "large", `{"retention_max_age": "1s"}`))
	p.until(func() error {
		if out, _ := p.command("cluster", "status"); !strings.HasPrefix(out, "healthy") {
			return fmt.Errorf("after the space was freed: %s", out)
		}
		return publishLarge(size)
	})
}
