package testnode

import (
	"fmt"
	"io"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/test/support/testnode/simnet"
	"github.com/sealane/sealane/test/support/testscale"
)

// ClientHost names the machine of the test itself on the simulated network. Its clients and receivers run there.
const ClientHost = "client"

// T is a test together with the network and the trace of its nodes.
//
// A simulated test must open every connection through T. A real socket blocks outside the simulation, which stops its
// clock, and a node cannot be reached through one anyway.
type T struct {
	testing.TB
	Network *simnet.Network // nil in a test on real sockets
	own     *simnet.Process // the test's own process on Network
	trace   *trace
	bugs    *bugGuard
	random  io.Reader // for the message IDs of all nodes; nil if they are not seeded
}

// epoch is the time at which every simulation begins. The clock of testing/synctest starts in 2000, which is earlier
// than the dates that tests expect to be in the past.
var epoch = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// clientLatency makes every call take fake time. Without it, two calls would happen at the same instant, and a loop of
// calls would keep every timer from firing.
const clientLatency = time.Millisecond

// realLimit bounds a simulation by the real clock. A loop that never pauses keeps fake time from passing, so no timeout
// inside the simulation would end it. At full scale, one simulation may be a part of make release-check.
var realLimit = time.Duration(testscale.Pick(10, 27)) * time.Minute

// Simulate runs a test on fake time. The test fails if a goroutine outlives it.
func Simulate(t *testing.T, test func(t *T)) {
	t.Helper()
	SimulateSeeded(t, 1, test)
}

// SimulateSeeded is Simulate with a seed for the random faults of the network, and for message IDs.
func SimulateSeeded(t *testing.T, seed uint64, test func(t *T)) {
	t.Helper()
	events := &trace{began: epoch}
	watchdog := time.AfterFunc(realLimit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("%s has not ended after %s of real time; its trace:\n%s",
			t.Name(), realLimit, events.text("")))
	})
	defer watchdog.Stop()
	defer events.report(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		network := simnet.New(seed)
		own := network.Boot(ClientHost)
		own.Latency = clientLatency
		t.Cleanup(func() {
			own.Kill(false)
			// Fake time stops with the test. Goroutines of closed clients and servers may still wait for a timer.
			time.Sleep(time.Minute)
		})
		test(&T{TB: t, Network: network, own: own, trace: events, bugs: newBugGuard(t), random: seededIDs(t, seed)})
	})
}

// OnSockets returns a T whose nodes use the wall clock and loopback.
func OnSockets(t testing.TB) *T {
	events := &trace{began: time.Now()}
	t.Cleanup(func() { events.report(t) })
	return &T{TB: t, trace: events, bugs: newBugGuard(t)}
}

// Case runs one of several cases that share their nodes, and names the case if it fails. It stands in for a subtest,
// which testing/synctest does not permit. A fatal error ends the whole test.
func (t *T) Case(name string, test func()) {
	t.Helper()
	failedBefore := t.Failed()
	defer func() {
		if t.Failed() && !failedBefore {
			t.Logf("the first failure is in the case %q", name)
		}
	}()
	test()
}

// Pause lets fake time pass, and may be called from any goroutine. A test on sockets must poll with a deadline instead.
func (t *T) Pause(d time.Duration) {
	if t.Network == nil {
		panic("testnode: Pause outside a simulation")
	}
	time.Sleep(d)
}

// Must ends the test on an error.
func (t *T) Must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
