package health

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// fault is one lasting fault of a node.
type fault struct {
	name, finding string
	begin         func(c *cluster, id string) (repair func())
	proxied       bool
	// abrupt faults end leaderships without a transfer, so attempts in flight may become UNKNOWN.
	abrupt bool
	// sends is set if only a node that sends can notice the fault. A follower is then sound for all that it does.
	sends bool
	// unready is set if a load balancer should stop calling the node.
	unready bool
	clock   bool
}

// firewall drops the connections that pairs of hosts make, in the order that a function gives for each other node.
func firewall(pair func(id, other string) (from, to string)) func(*cluster, string) func() {
	return func(c *cluster, id string) func() {
		set := func(blocked bool) {
			for _, other := range others(id) {
				from, to := pair(id, other)
				c.t.Network.Firewall(from, to, blocked)
			}
		}
		set(true)
		return func() { set(false) }
	}
}

func wrongClock(by time.Duration) func(*cluster, string) func() {
	return func(c *cluster, id string) func() {
		c.Machines[id].Clock.Step(by, 0)
		return c.Machines[id].Clock.Correct
	}
}

var faults = []fault{
	{name: "slow disk", finding: "disk_slow", begin: func(c *cluster, id string) func() {
		c.syncs[id].Store(int64(800 * time.Millisecond))
		return func() { c.syncs[id].Store(0) }
	}},
	{name: "closed port", finding: "peer_port_closed", unready: true, begin: firewall(func(id, other string) (string, string) { return other, id })},
	{name: "cannot dial", finding: "cannot_dial_peers", abrupt: true, unready: true, begin: firewall(func(id, other string) (string, string) { return id, other })},
	{name: "small MTU", finding: "large_packets_lost", abrupt: true, unready: true, begin: func(c *cluster, id string) func() {
		set := func(bytes int) {
			for _, other := range others(id) {
				c.t.Network.LoseAbove(id, other, bytes)
				c.t.Network.LoseAbove(other, id, bytes)
			}
		}
		set(1200)
		return func() { set(0) }
	}},
	{name: "proxy down", finding: "egress_down", proxied: true, sends: true, begin: func(c *cluster, id string) func() {
		c.proxies[id].stop()
		return c.proxies[id].start
	}},
	{name: "no egress", finding: "egress_down", abrupt: true, sends: true, begin: func(c *cluster, id string) func() {
		c.t.Network.Firewall(id, testnode.ClientHost, true)
		return func() { c.t.Network.Firewall(id, testnode.ClientHost, false) }
	}},
	{name: "other key", finding: "secret_missing", begin: func(c *cluster, id string) func() {
		c.setKey(id, secret.NewKey())
		return func() { c.setKey(id, c.key) }
	}},
	{name: "clock ahead", finding: "clock_wrong", clock: true, unready: true, begin: wrongClock(40 * 24 * time.Hour)},
	{name: "clock in 1970", finding: "clock_wrong", clock: true, unready: true, begin: wrongClock(-55 * 365 * 24 * time.Hour)},
	{name: "cut off", finding: "node_unreachable", abrupt: true, unready: true, begin: cutOff},
}

func cutOff(c *cluster, id string) func() {
	set := func(change func(from, to string)) {
		for _, other := range others(id) {
			change(id, other)
			change(other, id)
		}
	}
	set(c.t.Network.Hold)
	return func() { set(c.t.Network.Release) }
}

var roles = []string{"leader of shards", "control leader", "follower"}

// nodeIn returns a node that has a role. A follower is made by draining it.
func (c *cluster) nodeIn(role string) string {
	control := c.status("n1").GetControlGroup().GetLeader()
	if role == "control leader" {
		return control
	}
	id := others(control)[0]
	if role == "follower" {
		c.t.Must(c.call(control, "POST", "/v1/operations", `{"operation_id":"drain","reason":"test","drain_node":{"node_id":"`+id+`"}}`, nil))
		c.within(time.Now(), time.Minute, "it is drained", func() error { return c.leadsNothing(control, id) })
	}
	return id
}

func (c *cluster) leadsNothing(through, id string) error {
	if n := c.leads(through, id); n > 0 {
		return fmt.Errorf("%s leads %d shards", id, n)
	}
	return nil
}

func (c *cluster) startBalanced() *load {
	c.StartAll()
	c.within(time.Now(), time.Minute, "balanced", c.balanced)
	pause(15 * time.Second) // until each shard is with its preferred leader
	return newLoad(c)
}

// At the normal scale each fault runs in one role.
func TestOneFault(t *testing.T) {
	testscale.Check(t)
	for i, f := range faults {
		for j, role := range roles {
			if !testscale.Full() && j != i%2 {
				continue
			}
			t.Run(f.name+"/"+role, func(t *testing.T) {
				if i%4 >= 2 {
					testscale.Nightly(t) // make check has time for half of the faults
				}
				testnode.Simulate(t, func(t *testnode.T) { oneFault(t, f, role) })
			})
		}
	}
}

func oneFault(t *testnode.T, f fault, role string) {
	c := newCluster(t, 3, f.proxied)
	l := c.startBalanced()
	id := c.nodeIn(role)
	sound := others(id)
	l.start(sound...)
	pause(5100 * time.Millisecond)
	elections := c.metric("sealane_unplanned_elections_total")

	began, repair := time.Now(), f.begin(c, id)
	var named time.Duration
	if !f.sends || role != "follower" {
		named = c.within(began, 30*time.Second, "the fault is named", c.finds(f.finding+" "+id, sound...))
	}
	pause(time.Until(began.Add(70 * time.Second)))
	for _, through := range sound {
		t.Must(c.call(through, "GET", "/readyz", "", nil))
		if blamed := testapi.Findings(c.status(through)); slices.ContainsFunc(blamed, func(name string) bool {
			return name == f.finding+" "+sound[0] || name == f.finding+" "+sound[1] || name == "no_leader"
		}) {
			t.Errorf("%s says %q", through, blamed)
		}
	}
	t.Must(c.leadsNothing(sound[0], id))
	if err := c.call(id, "GET", "/readyz", "", nil); (err != nil) != f.unready {
		t.Errorf("the readiness of %s: %v", id, err)
	}
	if more := c.metric("sealane_unplanned_elections_total") - elections; more > 0 && !f.abrupt {
		t.Errorf("%v unplanned elections", more)
	}

	repair()
	healed := c.within(time.Now(), 2*time.Minute, "healthy after the repair", c.healthy)
	if role != "follower" {
		c.within(time.Now(), time.Minute, "it leads again", c.balanced)
	}
	l.end()
	accepted := l.acceptedAgain(began)
	delivered, uncertain := l.audit(began)
	t.Logf("accepted after %s, delivered within %s, named after %s, healthy %s after the repair, %d uncertain",
		accepted, delivered, named, healed, uncertain)
	if accepted > 15*time.Second || delivered > time.Minute || uncertain > 0 && !f.abrupt {
		t.Error("the limits are 15 s to accept and 60 s to deliver, and a planned move makes nothing uncertain")
	}
}

// Two faults at once may stop the service, but they lose nothing and end with their repair.
func TestPairsOfFaults(t *testing.T) {
	testscale.Nightly(t)
	for _, seed := range testscale.Seeds(t, 2, 60) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			testnode.SimulateSeeded(t, seed, func(t *testnode.T) { twoFaults(t, rand.New(rand.NewPCG(seed, 40))) })
		})
	}
}

func twoFaults(t *testnode.T, random *rand.Rand) {
	order := random.Perm(len(faults))
	a, b := faults[order[0]], faults[order[1]]
	if a.clock && b.clock {
		b = faults[order[2]] // most clocks must be right
	}
	c := newCluster(t, 3, a.proxied || b.proxied)
	l := c.startBalanced()
	l.start(three...)
	var repairs []func()
	for _, f := range []fault{a, b} {
		pause(time.Duration(random.Int64N(int64(15 * time.Second))))
		id := three[random.IntN(3)]
		t.Logf("%s on %s", f.name, id)
		repairs = append(repairs, f.begin(c, id))
	}
	pause(40 * time.Second)
	for _, i := range random.Perm(2) {
		pause(time.Duration(random.Int64N(int64(10 * time.Second))))
		repairs[i]()
	}
	c.within(time.Now(), 2*time.Minute, "healthy after the repair", c.healthy)
	l.end()
	for shard := range shards {
		t.Must(l.submit(three[shard%3], shard, 0).err)
	}
	l.audit(time.Now())
}
