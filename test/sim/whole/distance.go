package whole

import (
	"math/rand/v2"
	"sync"
	"time"
)

// site is the network and the disks of a run while there is no fault.
type site struct{ roundTrip, sync time.Duration }

// sites are chosen by the seed. There are five, so that over the seeds each is combined with every cluster size.
var sites = []site{
	{},
	{roundTrip: 2 * time.Millisecond, sync: 2 * time.Millisecond},
	{roundTrip: 25 * time.Millisecond, sync: 2 * time.Millisecond},
	{roundTrip: time.Millisecond, sync: 10 * time.Millisecond},
	{},
}

// syncDelay keeps a machine's log entries from being durable for a while, so that a crash can lose them.
type syncDelay struct {
	mu      sync.Mutex
	random  *rand.Rand
	average time.Duration
}

func (d *syncDelay) add(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.average += delay
}

// wait takes between half and one and a half times the average, so that a follower may sync before its leader.
func (d *syncDelay) wait() {
	d.mu.Lock()
	delay := d.average/2 + time.Duration(d.random.Int64N(int64(d.average)+1))
	d.mu.Unlock()
	time.Sleep(delay)
}

// slowSyncs adds a delay to each sync of a machine's log entries, until undo is called.
func (c *cluster) slowSyncs(id string, delay time.Duration) (undo func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	syncs := c.members[id].syncs
	syncs.add(delay)
	return func() { syncs.add(-delay) }
}

func (n *nemesis) slowDisk() {
	undo := n.cluster.slowSyncs(n.dice.pick(n.cluster.all()), n.dice.span(10, 400))
	defer undo()
	n.dice.rest(500, 8000)
}

// lostTail cuts a node's power when it has sent entries that it has not synced. The few nodes that got those entries
// crash too, and return only after the others have gone on without them.
func (n *nemesis) lostTail() {
	up := n.dice.shuffled(n.cluster.up())
	if len(up) < 3 {
		return
	}
	majority := len(up)/2 + 1
	sender, reached, others := up[0], up[1:majority], up[majority:]
	undo := n.cluster.slowSyncs(sender, time.Second)
	n.between([]string{sender}, others, n.t.Network.Hold)
	n.dice.rest(100, 400)
	n.cluster.crash(sender, 0, false, n.dice.random)
	for _, id := range reached {
		n.crash(id)
	}
	undo()
	n.between([]string{sender}, others, n.t.Network.Sever) // the entries that were held must not arrive late
	n.between([]string{sender}, others, n.t.Network.Release)
	n.cluster.start(sender)
	n.dice.rest(4000, 7000)
	for _, id := range reached {
		n.cluster.start(id)
	}
}
