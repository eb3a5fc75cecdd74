package history

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"
)

const (
	largest        = "largest" // the customer that has half of the messages, all in one shard
	smallCustomers = 100
	orderingKeys   = 1000

	// The fates that a message can ask of the receiver.
	refused = "refused"
	unknown = "unknown"
)

// item is an event of a customer, or a message for a destination of the default namespace.
type item struct {
	namespace, destination, orderingKey, fate string
}

// itemAt returns an item of a pattern that repeats after a hundred.
func itemAt(i int) item {
	it := item{namespace: "default"}
	switch percent := i % 100; {
	case percent%2 == 0:
		it.namespace = largest
	case percent < 40:
		it.namespace = fmt.Sprint("small-", i/100%smallCustomers)
	case percent < 74:
		it.destination = "direct"
	case percent < 94:
		it.destination = "ordered"
		it.orderingKey = fmt.Sprint("account-", i/2%orderingKeys)
	default:
		// The deliveries between the failures keep the circuit closed.
		it.destination = "payments"
		it.fate = map[int]string{95: refused, 97: unknown}[percent]
	}
	return it
}

// payloadOf returns 2 KB of JSON, of which half cannot be compressed.
func payloadOf(i int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(i))
	noise := make([]byte, 750)
	_, _ = rand.NewChaCha8(seed).Read(noise) // it never fails
	lines := strings.Repeat(`{"item":"anchor","quantity":1,"currency":"EUR"},`, 20)
	return fmt.Appendf(nil, `{"order":%d,"token":"%s","lines":[%s{}]}`, i, base64.StdEncoding.EncodeToString(noise), lines)
}

// send returns the request that finds the item's message.
func (c *cluster) send(i int, it item, attributes map[string]string) (*sealanev1.ListMessagesRequest, error) {
	if it.destination == "" {
		published, err := c.client.In(it.namespace).Publish(c.ctx, client.Entry{
			Stream:      "events",
			EventType:   sentType,
			Payload:     payloadOf(i),
			ContentType: "application/json",
			Attributes:  attributes,
		})
		return &sealanev1.ListMessagesRequest{EventId: published.EventID}, err
	}
	accepted, err := c.client.Submit(c.ctx, client.Message{
		Destination: it.destination,
		OrderingKey: it.orderingKey,
		Payload:     payloadOf(i),
		ContentType: "application/json",
		Attributes:  attributes,
	})
	return &sealanev1.ListMessagesRequest{Destination: it.destination, IdempotencyKey: accepted.IdempotencyKey}, err
}

// defineDestination takes the fields other than the URL as JSON.
func (c *cluster) defineDestination(namespace, name, fields string) {
	api := testapi.New(c.b, c.client.In(namespace))
	api.Define(`{"name": %q, "http": {"url": "http://%s/"}, %s}`, name, receiverAddress, fields)
}

func (c *cluster) signUp(customer string) {
	_, err := c.client.Access().CreateNamespace(c.ctx, &sealanev1.CreateNamespaceRequest{
		Name: customer, Reason: "benchmark", Streams: []string{"events"},
	})
	must(c.b, err)
	c.defineDestination(customer, "hook", `"subscribe": {"stream": "events", "event_types": ["`+sentType+`"]}`)
}

// define creates the destinations and the customers of the items.
func (c *cluster) define() {
	const atLeastOnce = `"uncertainty": {"on_uncertain": "retry", "accept_duplicates": true}`
	c.defineDestination("default", "direct", `"lane": {"spread": 4}, `+atLeastOnce)
	c.defineDestination("default", "ordered", atLeastOnce)
	c.defineDestination("default", "payments", `"circuit": {"failure_threshold": 10000}`)
	c.signUp(largest)
	for i := range smallCustomers {
		c.signUp(fmt.Sprint("small-", i))
	}
}

func (c *cluster) fill() {
	c.define()
	repeatDuring(func() { c.saturate(itemAt, func(i int) bool { return i < *messages }) }, reportEvery, func() {
		progress("filling: %d of %d messages", c.receiver.Count(), *messages)
	})
	c.until(func() error {
		if arrived := c.receiver.Count(); arrived < *messages {
			return fmt.Errorf("%d of %d messages have arrived", arrived, *messages)
		}
		return nil
	})
}

// saturate sends items as fast as they are delivered, for as long as more reports true.
func (c *cluster) saturate(at func(i int) item, more func(i int) bool) {
	const senders, backlog = 256, 5000
	earlier := int64(c.receiver.Count())
	var next atomic.Int64
	all, failed := errgroup.WithContext(c.ctx)
	for range senders {
		all.Go(func() error {
			for failed.Err() == nil {
				if next.Load()-backlog > int64(c.receiver.Count())-earlier {
					c.idle(100 * time.Millisecond)
					continue
				}
				i := int(next.Add(1) - 1)
				if !more(i) {
					break
				}
				it := at(i)
				if _, err := c.send(i, it, map[string]string{"fate": it.fate}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	must(c.b, all.Wait())
}
