package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// When only one link is broken, nobody is to blame, and the third node serves both ends. The advice tells a link that
// passes nothing from one that loses only large packets.
func TestBrokenLink(t *testing.T) {
	testscale.Check(t)
	for _, f := range []linkFault{
		{name: "all packets", advice: "firewall", begin: func(t *testnode.T) {
			t.Network.Hold("n1", "n2")
			t.Network.Hold("n2", "n1")
		}},
		{name: "large packets", advice: "MTU", begin: func(t *testnode.T) {
			t.Network.LoseAbove("n1", "n2", 1200)
			t.Network.LoseAbove("n2", "n1", 1200)
		}},
		{name: "large packets one way", advice: "MTU", onlyFull: true, begin: func(t *testnode.T) {
			t.Network.LoseAbove("n2", "n1", 1200)
		}},
	} {
		if testscale.Full() || !f.onlyFull {
			t.Run(f.name, func(t *testing.T) { testnode.Simulate(t, f.test) })
		}
	}
}

// linkFault is a fault between n1 and n2, and a word that the advice for it must contain.
type linkFault struct {
	name, advice string
	onlyFull     bool
	begin        func(*testnode.T)
}

func (f linkFault) test(t *testnode.T) {
	c := newCluster(t, 3, false)
	l := c.startBalanced()
	l.start(three...)
	began := time.Now()
	f.begin(t)
	advised := func() error { return f.checkAdvice(c) }
	c.within(began, 30*time.Second, "the link is named", advised)
	for range 3 { // the advice must not change while the fault lasts
		pause(5 * time.Second)
		t.Must(advised())
	}
	t.Network.Heal()
	c.within(time.Now(), 2*time.Minute, "healthy", c.healthy)
	l.end()
	if after := l.acceptedAgain(began); after > 15*time.Second {
		t.Errorf("submits were impaired for %s", after)
	}
	l.audit(began)
}

// checkAdvice checks that every node reports the link and nothing else, with the advice that fits the fault.
func (f linkFault) checkAdvice(c *cluster) error {
	for _, id := range three {
		found := c.status(id).GetFindings()
		if len(found) != 1 || found[0].GetKind() != "link_broken" {
			return fmt.Errorf("%s says %v", id, found)
		}
		if !strings.Contains(found[0].GetCause(), "n1 and n2") || !strings.Contains(found[0].GetNextStep(), f.advice) {
			return fmt.Errorf("%s says %v, want advice about the %s", id, found[0], f.advice)
		}
	}
	return nil
}
