package brokers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testwait"
)

// workQueue refuses messages when it is full. Nobody consumes it, so that the audit can read all.
var workQueue = jetstream.StreamConfig{
	Name: orders.Name, Subjects: orders.Subjects, Retention: jetstream.WorkQueuePolicy, Discard: jetstream.DiscardNew,
}

func refusedAsFull(l *sealanev1.Lane) bool {
	return strings.Contains(l.String(), "maximum messages exceeded")
}

func TestNATSServerHasAFullWorkQueue(t *testing.T) {
	c := startNATSServers(t, 3, workQueue)
	c.limitTo(20)
	n := startNode(t, nil)
	n.apply("d", c.broker, "", "")
	ids := n.submitMany(80, func(int) client.Message { return client.Message{Destination: "d"} })
	n.awaitLane("d", "the stream is full", refusedAsFull)
	c.limitTo(1000)
	l := n.awaitLane("d", "nothing is to be sent", func(l *sealanev1.Lane) bool { return l.GetPending() == l.GetUncertain() })
	if stored := c.settled().State.Msgs; l.GetKept().GetDelivered() != 80 || stored != 80 {
		t.Fatalf("%d of 80 are stored, %d delivered and %d UNCERTAIN", stored, l.GetKept().GetDelivered(), l.GetUncertain())
	}
	for _, id := range ids {
		for _, a := range n.generation(id).GetAttempts() {
			if a.GetOutcome().GetSideEffect() == sealanev1.SideEffect_UNKNOWN {
				t.Errorf("%v", a)
			}
		}
	}
}

// goesOn checks that a lane delivers after something has happened to its stream.
func (c *natsServers) goesOn(happen func()) {
	n := startNode(c.t, nil)
	n.apply("d", c.broker, "", "")
	n.submit("d")
	n.wantDelivered("d", 1)
	before := c.settled().Created
	happen()
	c.t.Logf("the creation time has moved by %s", c.settled().Created.Sub(before))
	n.submit("d")
	n.wantDeliveredUnblocked("d", 2)
}

func TestNATSServerIsRestartedAroundAnUpdate(t *testing.T) {
	c := startNATSServers(t, 1, orders)
	c.goesOn(func() {
		c.restartAll()
		c.limitTo(1000)
		c.restartAll()
	})
}

func TestNATSServerIsAskedToCreateTheStreamAgain(t *testing.T) {
	c := startNATSServers(t, 3, orders)
	c.goesOn(func() {
		c.create(c.config)
		c.restartAll()
	})
}

func TestNATSServerCopiesDownstream(t *testing.T) {
	config := orders
	config.RePublish = &jetstream.RePublish{Source: "orders.>", Destination: "copies.>"}
	c := startNATSServers(t, 1, config)
	downstream := []jetstream.StreamConfig{
		{Name: "REPUBLISHED", Subjects: []string{"copies.>"}},
		{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: orders.Name}},
		{Name: "SOURCED", Sources: []*jetstream.StreamSource{{Name: orders.Name}}},
	}
	for _, config := range downstream {
		c.create(config)
	}
	s := newSender(t, c.open(loopback()))
	for i := range 20 {
		s.admit(fmt.Sprint(i), 1).want("J1")
	}
	for name := range c.records()[0].headers {
		if strings.HasPrefix(name, "Nats-") && name != jetstream.MsgIDHeader {
			t.Fatalf("%s is stored, and %d messages are republished", name, c.info("REPUBLISHED").State.Msgs)
		}
	}
	for _, config := range downstream {
		testwait.Until(t, config.Name+" has all", func() bool { return c.info(config.Name).State.Msgs == 20 })
	}
}

func TestNATSServerKillAudit(t *testing.T) {
	c := startNATSServers(t, 3, workQueue)
	k := startKillAudit(t, c.broker)
	k.kills(auditMessages)

	// The responses of some refusals are lost, so that their IDs are spent without the ledger knowing.
	k.drained("d")
	c.limitTo(int64(len(k.submitted)))
	k.proxy.always(mute)
	seen := k.proxy.seen.Load()
	k.submit(40)
	testwait.Until(t, "requests are in flight", func() bool { return k.proxy.seen.Load() > seen })
	k.proxy.script(k.flaky)
	k.proxy.disconnect("")
	k.submit(40)
	k.awaitLane("d", "the stream is full", refusedAsFull)
	c.limitTo(1 << 30)

	k.through(c.stepDown)
	k.through(c.restartAll)
	k.finish()
}
