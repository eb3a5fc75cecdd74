package testnode

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/server"
)

// clusterDrain gives a stopping member time to transfer its leaderships and to report its outcomes.
const clusterDrain = 5 * time.Second

// Cluster is a set of machines. The initial members are named n1, n2 and so on.
type Cluster struct {
	Machines map[string]*Machine
	// Credentials is what the cluster's clients use, or nil if the nodes have no TLS.
	Credentials *Credentials

	t         *T
	changes   []func(*server.Config)
	crashable bool
}

// NewCluster returns machines that bootstrap one cluster of four shards when they are started.
func (t *T) NewCluster(size int, change ...func(*server.Config)) *Cluster {
	c := &Cluster{Machines: map[string]*Machine{}, t: t, changes: change}
	var founders []*Machine
	for i := range size {
		m := c.Add(fmt.Sprint("n", i+1))
		m.Config.Shards = 4
		for _, f := range change {
			f(&m.Config)
		}
		founders = append(founders, m)
	}
	Found(founders...)
	t.Cleanup(c.StopAll)
	return c
}

// DefaultShards undoes the small number of shards that NewCluster sets.
func DefaultShards(cfg *server.Config) { cfg.Shards = 0 }

// Found makes machines the initial members of one cluster. A single machine needs no list of them.
func Found(founders ...*Machine) {
	if len(founders) == 1 {
		return
	}
	var list []string
	for _, m := range founders {
		list = append(list, m.Config.NodeID+"="+m.Config.PeerAddr)
	}
	for _, m := range founders {
		m.Config.InitialCluster = list
	}
}

// StartCluster starts the machines of NewCluster.
func (t *T) StartCluster(size int, change ...func(*server.Config)) *Cluster {
	t.Helper()
	c := t.NewCluster(size, change...)
	c.StartAll()
	t.alignClock(size)
	return c
}

// Crashable gives each machine, also those that are added later, the kind of disk that Machine.Kill needs. No node may
// have started.
func (c *Cluster) Crashable() *Cluster {
	c.crashable = true
	for _, m := range c.Machines {
		m.Disk = vfs.NewCrashableMem()
	}
	return c
}

// Add adds a machine without starting it. It replaces a stopped machine of the same name.
func (c *Cluster) Add(id string) *Machine {
	m := c.t.NewMachine(id)
	m.Config.PeerAddr = c.t.FreeAddress() // the other nodes need the address before this node listens
	m.Config.DrainTimeout = clusterDrain
	if c.crashable {
		m.Disk = vfs.NewCrashableMem()
	}
	c.Machines[id] = m
	return m
}

// Join starts a new machine that joins through a member.
func (c *Cluster) Join(id, through string) {
	c.t.Helper()
	m := c.Add(id)
	m.Config.Join = c.Machines[through].Config.PeerAddr
	m.Start()
}

// Start starts machines concurrently, because a node finishes opening only once a majority is running.
func (c *Cluster) Start(ids ...string) {
	c.t.Helper()
	c.Begin(ids...)()
}

// StartAll starts every machine.
func (c *Cluster) StartAll() {
	c.t.Helper()
	c.Start(c.IDs()...)
}

// Begin starts machines in the background. The function that it returns waits until all of them are open.
func (c *Cluster) Begin(ids ...string) (await func()) {
	var starting sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		m := c.Machines[id]
		starting.Go(func() { _, errs[i] = m.Open(c.t.Context()) })
	}
	c.t.Cleanup(starting.Wait) // if the test fails before await, its context ends the starts
	return func() {
		c.t.Helper()
		starting.Wait()
		c.t.Must(errors.Join(errs...))
	}
}

// Stop stops one node gracefully.
func (c *Cluster) Stop(id string) { c.Machines[id].Stop() }

// Restart stops and starts each of some nodes in turn.
func (c *Cluster) Restart(ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.Stop(id)
		c.Start(id)
	}
}

// StopAll stops all nodes concurrently.
func (c *Cluster) StopAll() {
	var stopping sync.WaitGroup
	for _, m := range c.Machines {
		stopping.Go(m.Stop)
	}
	stopping.Wait()
}

// IDs returns the names of all machines, in order.
func (c *Cluster) IDs() []string { return slices.Sorted(maps.Keys(c.Machines)) }

// Node returns a running node, or nil.
func (c *Cluster) Node(id string) *server.Node { return c.Machines[id].Node() }

// Nodes returns the running nodes by their IDs.
func (c *Cluster) Nodes() map[string]*server.Node {
	nodes := map[string]*server.Node{}
	for id, m := range c.Machines {
		if node := m.Node(); node != nil {
			nodes[id] = node
		}
	}
	return nodes
}
