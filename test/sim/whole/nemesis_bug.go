package whole

import (
	"math/rand/v2"

	"github.com/sealane/sealane/internal/bug"
)

// faultyBuild runs a build with a bug on some nodes, and on every node that starts meanwhile. Single replicas or whole
// shards stop at an entry. The build is then replaced, by a power cut on each of those nodes.
func (n *nemesis) faultyBuild() {
	planted := n.dice.pick([]string{string(bug.ApplyError), string(bug.ApplyPanic)})
	up := n.cluster.up()
	if len(up) == 0 || !n.cluster.plant(planted) {
		return
	}
	n.crashMany(n.dice.some(up, 1+n.dice.int(len(up))))
	n.dice.rest(4000, 6000)
	for range 3 {
		random, key := rand.New(rand.NewPCG(n.seed, n.dice.random.Uint64())), n.name(bug.Trigger)
		n.background.Go(func() { n.load.submit(random, key) })
	}
	n.dice.rest(3000, 10_000)
	n.crashMany(n.cluster.unplant())
}

// plant gives a bug to the nodes that start from now on. It returns false if another bug is planted.
func (c *cluster) plant(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.planted != "" {
		return false
	}
	c.planted = name
	return true
}

// unplant undoes plant, and returns the nodes that still run with the bug.
func (c *cluster) unplant() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.planted = ""
	return c.filter(func(m *member) bool { return m.process != nil && m.Config.Seams.Bug != "" })
}
