package host

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

var events = shardtest.Part("events:", 0)

// feedRig is a rig with a stream whose publishes serve the endpoints "a" and "b" themselves. Endpoint "b" selects only
// the type "paid".
type feedRig struct {
	*rig
	a, b *receiver
}

func withFeed(t *testing.T, test func(*feedRig)) {
	inBubble(t, nil, func(r *rig) {
		r.log.do(&command.RaiseVersion{To: uint32(rules.Newest)})
		f := &feedRig{rig: r, a: r.destination("a", nil), b: r.destination("b", nil)}
		f.must(&command.InstallDestination{Destination: shardtest.Stream(events.Key, stream.Stream{Shards: []uint16{1}})})
		f.subscribe("a", stream.Filter{})
		f.subscribe("b", stream.Filter{EventTypes: []string{"paid"}})
		f.serveLocally("a", "b")
		f.publish("paid") // opens the connections
		test(f)
	})
}

func (f *feedRig) must(cmds ...command.Command) {
	f.Helper()
	for _, res := range f.log.do(cmds...) {
		if err := res.Err(); err != nil {
			f.Fatal(err)
		}
	}
}

func (f *feedRig) subscribe(name string, filter stream.Filter) {
	push := stream.Subscription{Type: stream.Push, Destination: name, Filter: filter}
	f.must(&command.InstallDestination{Destination: shardtest.Subscription(events.Key+name, push, 0)})
}

// serveLocally proposes what a relay does once its subscriptions have caught up.
func (f *feedRig) serveLocally(names ...string) {
	save := &command.SaveRelay{Part: events, Term: f.log.term}
	for _, name := range names {
		key := events.Key + name
		f.must(&command.Relay{Part: shardtest.Part(key, 0), Destination: name})
		save.Cursors = append(save.Cursors, command.RelayProgress{Key: key, Following: true})
		save.Local = append(save.Local, key)
	}
	f.must(save)
}

// publish offers an event to the Host as a node does, waits for its deliveries, and reports whether the Host took it.
func (f *feedRig) publish(eventType string, change ...func(*command.Publish)) (taken bool) {
	c := shardtest.Publish(events, "x")
	c.Entry.EventType = eventType
	for _, fn := range change {
		fn(c)
	}
	var answers atomic.Int64
	taken = f.nodes[0].host.Publish(&Published{Publish: c, Done: func(command.Result, error) { answers.Add(1) }})
	if !taken {
		f.must(c)
	}
	elapse(time.Second)
	if taken && answers.Load() != 1 {
		f.Errorf("the publish got %d answers", answers.Load())
	}
	return taken
}

// auditFeed checks that each message of the stream was sent once and with its event ID, and returns their number.
func (f *feedRig) auditFeed() int {
	var ids []record.MessageID
	sent := slices.Concat(f.a.seen(), f.b.seen())
	err := query.ScanEntryMessages(f.log.store.Reader(), events, 1, 1<<32, func(m *record.Message) (bool, error) {
		ids = append(ids, m.ID)
		if i := slices.IndexFunc(sent, func(q request) bool { return q.id == m.ID.String() }); i < 0 || sent[i].event != m.EventID() {
			f.Errorf("message %s was not sent with the event ID %s: %+v", m.ID, m.EventID(), sent)
		}
		return true, nil
	})
	if err != nil {
		f.Fatal(err)
	}
	f.audit(ids)
	return len(ids)
}

// admittedWithPublish returns a counter of the admissions that are applied in the entry of their publish.
func (f *feedRig) admittedWithPublish() *atomic.Int64 {
	var n atomic.Int64
	f.log.mu.Lock()
	defer f.log.mu.Unlock()
	f.log.applied = func(e *command.Entry, results []command.Result) {
		for i, c := range e.Commands {
			if a, ok := c.(*command.Admit); ok && a.PublishedTo != 0 && results[i].Rejected == nil {
				n.Add(1)
			}
		}
	}
	return &n
}

func TestAnEventIsAdmittedWithItsPublish(t *testing.T) {
	withFeed(t, func(f *feedRig) {
		admitted, before := f.admittedWithPublish(), f.entries()
		f.publish("sent")
		if n := f.entries() - before; n != 2 || admitted.Load() != 1 {
			t.Errorf("%d entries and %d admissions for one endpoint, want 2 and 1", n, admitted.Load())
		}
		f.publish("paid")
		if n := f.auditFeed(); n != 5 || admitted.Load() != 3 {
			t.Errorf("%d messages, of which %d were admitted with their publish; want 5 and 3", n, admitted.Load())
		}
	})
}

func TestEventsThatAreNotAdmittedWithTheirPublish(t *testing.T) {
	withFeed(t, func(f *feedRig) {
		once := func(c *command.Publish) { c.Entry.IdempotencyKey = "once" }
		f.publish("paid", once)
		admitted := f.admittedWithPublish()
		f.publish("paid", once)
		f.publish("paid", func(c *command.Publish) { c.Entry.OrderingKey = "k" })
		if n := f.auditFeed(); n != 6 || admitted.Load() != 0 {
			t.Errorf("%d messages, of which %d were admitted with their publish; want 6 and 0", n, admitted.Load())
		}
		for _, name := range []string{"a", "b"} {
			if s := f.status(f.nodes[0], name); s.InFlight != 0 {
				t.Errorf("%s: the claim of a refused admission is left: %+v", name, s)
			}
		}
	})
}

func TestALostPublishSendsNothing(t *testing.T) {
	for _, fated := range []fate{fateRefuse, fateLose, fateLateError} {
		withFeed(t, func(f *feedRig) {
			f.log.mu.Lock()
			f.log.decide = func([]command.Command, Class) fate { return fated }
			f.log.mu.Unlock()
			if !f.publish("paid") {
				t.Fatal("the Host did not take the publish")
			}
			if n := f.auditFeed(); n != 2 {
				t.Errorf("fate %d: %d messages, want the first 2", fated, n)
			}
		})
	}
}

func TestAnIdleFeedIsForgotten(t *testing.T) {
	withFeed(t, func(f *feedRig) {
		elapse(targetIdle + 2*evictEvery)
		if first, second := f.publish("paid"), f.publish("paid"); first || !second {
			t.Errorf("the Host took the first publish after a pause: %t; and the second: %t", first, second)
		}
		f.auditFeed()
	})
}
