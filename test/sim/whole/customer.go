package whole

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	customerStream = "events"
	// longRetention outlasts a run.
	longRetention = time.Hour
)

// customer is a namespace with a quota, one stream and several endpoints, together with its publisher and its operator.
// It makes one call at a time, so it knows what was published when it reads its use.
type customer struct {
	*Run
	dice   *dice
	name   string
	client *client.Client
	quota  int

	endpoints []string                 // those that are not deleted
	briefest  map[string]time.Duration // by endpoint: the shortest payload retention that it has had
	events    map[string]*event        // by event ID
	eventIDs  []string                 // oldest first
	messages  map[string]bool          // the IDs that were listed and not purged
	erasable  int                      // the events from this index on belong to the present stream
	serial    int                      // of keys and operations

	delivered  map[string]bool // the IDs that were listed as delivered, including those that were purged
	unanswered int             // publishes without a result, which may be stored

	publishedBytes int
	lowestExcess   int // the least that the use less publishedBytes has been
	useReads       int // the nodes take turns to answer them
	payloadsRead   int
}

// event is a publish that was acknowledged.
type event struct {
	hash   [32]byte
	erased bool
}

func newCustomer(r *Run, number int) *customer {
	name := fmt.Sprint("customer-", number)
	return &customer{
		Run:          r,
		dice:         newDice(r.seed, 0xc057+uint64(number)),
		name:         name,
		client:       r.load.client.In(name),
		quota:        r.plan.quotas[number],
		briefest:     map[string]time.Duration{},
		events:       map[string]*event{},
		messages:     map[string]bool{},
		delivered:    map[string]bool{},
		lowestExcess: math.MaxInt,
	}
}

// call repeats a call until it succeeds.
func (c *customer) call(what string, try func(context.Context) error) {
	c.t.Note(c.name, "%s", what)
	c.awaitWithin(c.name+": "+what, changeWithin, 200*time.Millisecond, try)
}

func (c *customer) newID() string {
	c.serial++
	return fmt.Sprint(c.name, "-", c.serial)
}

func (c *customer) createNamespace() {
	c.call("create the namespace", func(ctx context.Context) error {
		_, err := c.load.client.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{
			Name:          c.name,
			Reason:        "simulation",
			AllowExisting: true,
			Quota:         &sealanev1.Quota{StoredBytes: new(uint64(c.quota))},
		})
		return err
	})
}

// signUp makes the namespace, its stream and its endpoints. The first word of an endpoint's name selects its receiver.
func (c *customer) signUp() {
	c.createNamespace()
	c.applyStream(oneOf(c.dice, 10*time.Second, 20*time.Second, longRetention))
	for i := range 6 + c.dice.int(7) {
		name := fmt.Sprint(oneOf(c.dice, "good", "good", "flaky", "sour"), "-", i)
		c.endpoints = append(c.endpoints, name)
		c.briefest[name] = longRetention
		c.applyEndpoint(name, oneOf(c.dice, time.Second, 30*time.Second, longRetention, longRetention, longRetention))
	}
}

func (c *customer) applyStream(maxAge time.Duration) {
	c.call(fmt.Sprint("keep entries for ", maxAge), func(ctx context.Context) error {
		s := &sealanev1.Stream{Name: customerStream, RetentionMaxAge: durationpb.New(maxAge)}
		_, err := c.client.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: s, Force: true})
		return err
	})
}

func (c *customer) applyEndpoint(name string, payloadRetention time.Duration) {
	c.briefest[name] = min(c.briefest[name], payloadRetention)
	d := destination(name, 1)
	d.Profile = "none"
	d.Subscribe = &sealanev1.Subscribe{Stream: customerStream}
	d.PayloadRetention = durationpb.New(payloadRetention)
	d.Circuit.MaxOpenFor = durationpb.New(10 * time.Second)
	d.Uncertainty = retryUnknown()
	c.call(fmt.Sprintf("let %s keep payloads for %s", name, payloadRetention), func(ctx context.Context) error {
		_, err := c.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
		return err
	})
}

// retryUnknown returns the policy of a destination whose unknown attempts no operator resolves.
func retryUnknown() *sealanev1.UncertaintyPolicy {
	return &sealanev1.UncertaintyPolicy{
		OnUncertain:      sealanev1.OnUncertain_retry,
		MaxRetries:       3,
		AcceptDuplicates: true,
		WhenExhausted:    sealanev1.WhenExhausted_dead_letter,
	}
}

// work begins with a burst of events. After that, removals alternate with single events.
func (c *customer) work() {
	end := time.Now().Add(c.plan.lasts)
	for range 14 {
		c.publish()
		c.dice.rest(0, 500)
	}
	for time.Now().Before(end) && !c.bad() {
		switch n := c.dice.int(100); {
		case n < 20:
			c.publish()
		case n < 32:
			c.applyStream(oneOf(c.dice, time.Second, 10*time.Second))
		case n < 42:
			c.applyEndpoint(c.dice.pick(c.endpoints), oneOf(c.dice, time.Second, 10*time.Second))
		case n < 54:
			c.purge(func(*sealanev1.MessageSummary) bool { return c.dice.int(4) == 0 })
		case n < 62:
			c.erase()
		case n < 66 && len(c.endpoints) > 3:
			c.deleteEndpoint()
		case n < 68:
			c.replaceStream()
		}
		c.dice.rest(1000, 3000)
		c.checkUse()
	}
}

// publish sends an event that does not compress. A full quota or disk may refuse it.
func (c *customer) publish() {
	payload := make([]byte, oneOf(c.dice, 300, c.quota/24, c.quota/12, c.quota/12, c.quota/12))
	var seed [32]byte
	copy(seed[:], fmt.Sprint(c.dice.random.Uint64()))
	_, _ = rand.NewChaCha8(seed).Read(payload) // it never fails
	ctx, cancel := context.WithTimeout(context.Background(), submitWait)
	defer cancel()
	published, err := c.client.Publish(ctx, client.Entry{Stream: customerStream, Payload: payload})
	c.t.Note(c.name, "publish %d bytes: %s, %v", len(payload), published.EntryID, err)
	if refused, ok := errors.AsType[*client.NotAcceptedError](err); ok {
		c.count(refused.Refusal.Reason)
		return
	}
	if err != nil {
		// The event may be stored, now or later. Counting it can only lower the excess, so the lowest one starts anew.
		c.count("publish without a result")
		c.unanswered++
		time.Sleep(submitWait)
		c.lowestExcess = math.MaxInt
		return
	}
	c.publishedBytes += len(payload)
	c.events[published.EventID] = &event{hash: sha256.Sum256(payload)}
	c.eventIDs = append(c.eventIDs, published.EventID)
}

// operate runs an operation to its end.
func (c *customer) operate(what string, request *sealanev1.CreateOperationRequest) {
	c.count(what)
	request.OperationId = c.newID()
	request.Reason = "simulation"
	c.call(what, func(ctx context.Context) error {
		r, err := c.client.Control().CreateOperation(ctx, request)
		return completed(r.GetOperation(), err)
	})
}

func completed(o *sealanev1.Operation, err error) error {
	if err == nil && o.GetState() != sealanev1.OperationState_COMPLETED {
		return fmt.Errorf("the operation is not completed: %v", o)
	}
	return err
}

// purge purges those of the messages that have ended for which chosen returns true.
func (c *customer) purge(chosen func(*sealanev1.MessageSummary) bool) {
	var ids []string
	for _, m := range c.list() {
		if m.GetEndedAt() != nil && chosen(m) {
			ids = append(ids, m.GetId())
			delete(c.messages, m.GetId())
		}
	}
	if len(ids) == 0 {
		return
	}
	c.operate("purge", &sealanev1.CreateOperationRequest{
		Parameters: &sealanev1.CreateOperationRequest_Purge{Purge: &sealanev1.Purge{MessageIds: ids}},
	})
}

func (c *customer) erase() {
	id := c.dice.pick(c.eventIDs[c.erasable:])
	if id == "" {
		return
	}
	c.events[id].erased = true
	c.operate("erase", &sealanev1.CreateOperationRequest{
		Parameters: &sealanev1.CreateOperationRequest_Erase{Erase: &sealanev1.Erase{Stream: customerStream, EntryId: id}},
	})
}

// deleteEndpoint makes dead letters of an endpoint's backlog. Its messages stay, with their payloads.
func (c *customer) deleteEndpoint() {
	name := c.dice.pick(c.endpoints)
	c.endpoints = slices.DeleteFunc(c.endpoints, func(other string) bool { return other == name })
	c.count("delete an endpoint")
	request := &sealanev1.DeleteDestinationRequest{Name: name, Force: true, OperationId: c.newID(), Reason: "simulation"}
	c.call("delete "+name, func(ctx context.Context) error {
		_, err := c.client.Destinations().DeleteDestination(ctx, request)
		return err
	})
}

// replaceStream deletes the stream while messages share its payloads, and uses its name again.
func (c *customer) replaceStream() {
	c.operate("delete the stream", &sealanev1.CreateOperationRequest{
		Parameters: &sealanev1.CreateOperationRequest_DeleteStream{
			DeleteStream: &sealanev1.DeleteStream{Stream: customerStream, Force: true},
		},
	})
	c.erasable = len(c.eventIDs)
	c.applyStream(10 * time.Second)
	for _, name := range c.endpoints {
		c.applyEndpoint(name, c.briefest[name])
	}
}

func (c *customer) deleteNamespace() {
	c.count("delete the namespace")
	request := &sealanev1.DeleteNamespaceRequest{Name: c.name, OperationId: c.newID(), Reason: "simulation", Now: true}
	c.call("delete the namespace", func(ctx context.Context) error {
		r, err := c.load.client.Access().DeleteNamespace(ctx, request)
		return completed(r.GetOperation(), err)
	})
}

// leave removes all payloads: with the namespace, or as the manual says to free space.
func (c *customer) leave() {
	if c.dice.int(3) == 0 {
		c.deleteNamespace()
		return
	}
	c.applyStream(time.Second)
	for _, name := range c.endpoints {
		c.applyEndpoint(name, time.Second)
		c.checkUse()
	}
	c.purge(func(m *sealanev1.MessageSummary) bool {
		retentionRemovesIt := m.GetState() == sealanev1.GenerationState_DELIVERED &&
			slices.Contains(c.endpoints, m.GetDestination())
		return !retentionRemovesIt
	})
	c.awaitEmpty()
	c.checkUsage()
}
