package whole

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

// cluster is the machines and the processes on them.
type cluster struct {
	run *Run

	mu      sync.Mutex
	members map[string]*member
	order   []string
	doors   map[string]door
	planted string    // the bug with which nodes start
	short   bool      // fewer than a majority serve
	lost    time.Time // when that last began
	enough  time.Time // when it last ended
	alone   []stopped // processes that were stopped while there was no majority

	useKey func(*server.Config) // gives a node the cluster key, which the signing secrets of endpoints need
}

// stopped is the time in which a process that was stopped gracefully could not record outcomes. It begins with the
// stop, or earlier if the majority was already gone.
type stopped struct {
	node     string
	from, to time.Time
}

// member is one machine: a disk, clocks, addresses, and at most one process.
type member struct {
	*testnode.Machine
	id      string
	syncs   *syncDelay
	boots   int
	process *process
	gone    bool // permanently removed from the cluster
	leaving bool // a fault has reserved the node for removal

	// joiningThrough is the only node that this one knows until it is open. That node must not be removed meanwhile.
	joiningThrough string
}

// process is one run of a node on a machine.
type process struct {
	*testnode.Process
	m       *member
	carrier *carrier
	cancel  context.CancelFunc
	opened  chan struct{} // closed when Open has returned
	killed  bool          // the cluster's lock guards it
	leaving bool          // it is being stopped; the cluster's lock guards it
	closed  chan struct{} // closed when nothing of it is left
}

func newCluster(run *Run) *cluster {
	return &cluster{run: run, members: map[string]*member{}, doors: map[string]door{}}
}

// add makes a machine without a process.
func (c *cluster) add(id string) *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &member{id: id, Machine: c.run.t.NewMachine(id)}
	if c.run.plan.crashes() {
		m.Disk = vfs.NewCrashableMem()
	}
	if len(c.run.plan.quotas) == 0 { // the runs with customers have no site
		m.syncs = &syncDelay{random: newDice(c.run.seed, uint64(len(c.order))).random, average: c.run.plan.site.sync}
		m.Config.Seams.BeforeEntrySync = m.syncs.wait
	}
	if c.useKey == nil {
		c.useKey = c.run.t.WithClusterKey()
	}
	c.useKey(&m.Config)
	m.UseVolume(c.run.plan.volumeBytes)
	m.Config.DrainTimeout = 5 * time.Second
	m.Config.CacheBytes = 4 << 20
	m.Config.Seams.SnapshotEntries = c.run.plan.snapshotEntries
	m.Config.Seams.TrailingEntries = c.run.plan.trailingEntries
	if c.run.archive != nil {
		c.run.archive.Continuous(&m.Config)
		m.Config.BackupEvery = c.run.plan.backupEvery
		m.Config.BackupKeep = 100
	}
	c.members[id] = m
	c.order = append(c.order, id)
	return m
}

// found creates the given number of machines, which will bootstrap a cluster together.
func (c *cluster) found(size int) {
	var founders []*testnode.Machine
	for i := range size {
		m := c.add(machine(i))
		m.Config.Shards = c.run.plan.shards
		if c.run.archive != nil {
			c.run.holdAtFloor(m)
		}
		founders = append(founders, m.Machine)
	}
	testnode.Found(founders...)
}

// start begins a process on a machine that has none. It does not wait.
func (c *cluster) start(id string) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.members[id]
	if m.process != nil || m.gone {
		return m.process
	}
	m.boots++
	p := &process{m: m, carrier: c.run.receivers.carrier(id, m.boots), opened: make(chan struct{}), closed: make(chan struct{})}
	m.Config.Seams.Carrier = p.carrier
	m.Config.Seams.Bug = c.planted
	p.Process = m.Boot()
	p.Network.Latency = c.run.plan.site.roundTrip / 2
	var ctx context.Context
	ctx, p.cancel = context.WithCancel(context.Background())
	m.process = p
	c.run.t.Note("cluster", "start %s, boot %d", id, m.boots)
	c.run.background.Go(func() { c.live(ctx, p) })
	return p
}

// live runs one process from its start to its end.
func (c *cluster) live(ctx context.Context, p *process) {
	defer close(p.closed)
	defer c.checkVolume(p.m.id)
	err := p.Open(ctx)
	close(p.opened)
	if err != nil {
		stopped := ctx.Err() != nil && errors.Is(err, context.Canceled) // gracefully, before it was open
		if !stopped && !c.wasKilled(p) {
			c.ended(p, fmt.Errorf("open: %w", err))
		}
		return
	}
	c.mu.Lock()
	p.m.joiningThrough = ""
	c.mu.Unlock()
	c.run.t.Note("cluster", "%s is open", p.m.id)
	c.count(p, false)
	select {
	case <-ctx.Done():
	case err := <-p.Node.Failed():
		if !c.wasKilled(p) {
			c.ended(p, err)
		}
	}
	patience := time.Minute
	if c.wasKilled(p) {
		patience = 20 * time.Second // it is cut off from everything, but must still exit
	}
	leave, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := p.Node.Close(leave); err != nil && !c.wasKilled(p) {
		c.run.t.Note("cluster", "close %s: %v", p.m.id, err)
		if errors.Is(err, context.DeadlineExceeded) {
			c.run.problem("%s did not close in time: %v", p.m.id, err)
		}
	}
}

// usageOf returns the use of a machine's volume.
func (c *cluster) usageOf(id string) testnode.VolumeUsage {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[id].VolumeUsage()
}

// checkVolume finds a full volume also where the node has survived it, or was killed before it could stop.
func (c *cluster) checkVolume(id string) {
	if usage := c.usageOf(id); usage.Refused > 0 {
		c.run.problem("%s has filled its volume: %+v", id, usage)
	}
}

func (c *cluster) wasKilled(p *process) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return p.killed
}

// ended is called when a process has stopped by itself.
func (c *cluster) ended(p *process, err error) {
	c.mu.Lock()
	if p.m.process == p {
		p.m.process = nil
		// The node is still closing. Its successor gets a copy of the disk, on which the directory is not locked.
		if c.run.plan.crashes() {
			p.m.LoseUnsynced(100, rand.New(rand.NewPCG(c.run.seed, 0)))
		}
	}
	p.killed = true
	c.mu.Unlock()
	p.Network.Kill(false)
	p.carrier.kill()
	c.run.t.Note("cluster", "%s stopped by itself: %v", p.m.id, err)
	c.run.stopped(p.m.id, err)
}

// crash ends a process at any moment, keeping a part of its unsynced writes. The network is cut first, so nothing that
// its goroutines still do reaches anyone.
func (c *cluster) crash(id string, keep int, silently bool, random *rand.Rand) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.members[id]
	p := m.process
	if p == nil {
		return
	}
	c.run.t.Note("cluster", "crash %s, keeping %d %% of what was not synced, silently %v", id, keep, silently)
	p.killed = true
	p.Network.Kill(silently)
	p.carrier.kill()
	m.LoseUnsynced(keep, random)
	m.process = nil
	p.cancel()
	if d, ok := c.doors[id]; ok { // after a silent crash the connection would hang, as for any client without keepalive
		delete(c.doors, id)
		go d.Close() // its error says only that it was not idle
	}
}

// stop stops a process gracefully and waits.
func (c *cluster) stop(id string) {
	c.mu.Lock()
	p := c.members[id].process
	c.mu.Unlock()
	if p == nil {
		return
	}
	c.run.t.Note("cluster", "stop %s", id)
	began := time.Now()
	c.count(p, true)
	c.mu.Lock()
	if c.short {
		began = c.lost
	}
	c.mu.Unlock()
	p.cancel()
	<-p.closed
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.short || !c.enough.Before(began) {
		c.alone = append(c.alone, stopped{id, began, time.Now()})
	}
	if p.m.process == p {
		p.m.process = nil
	}
	p.Network.Kill(false)
	p.carrier.kill()
	c.run.t.Note("cluster", "%s is stopped", id)
}

// count checks whether a majority serves, after a process has opened or begun to stop.
func (c *cluster) count(p *process, leaving bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.leaving = p.leaving || leaving
	members, serving := 0, 0
	for _, m := range c.members {
		if m.gone {
			continue
		}
		members++
		if m.process != nil && !m.process.leaving && isClosed(m.process.opened) {
			serving++
		}
	}
	was := c.short
	switch c.short = serving <= members/2; {
	case was && !c.short:
		c.enough = time.Now()
	case !was && c.short:
		c.lost = time.Now()
	}
}

// stoppedAlone reports whether an attempt was in flight in a time without a majority that lasted until its process was
// stopped, so that nobody could record its outcome.
func (c *cluster) stoppedAlone(at *sealanev1.Attempt) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.alone, func(s stopped) bool {
		return s.node == at.GetOwner().GetNode() && !at.GetAdmittedAt().AsTime().After(s.to) && !at.GetDeadline().AsTime().Before(s.from)
	})
}

// wipe gives a machine without a process an empty disk.
func (c *cluster) wipe(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.run.t.Note("cluster", "wipe %s", id)
	c.members[id].Disk = vfs.NewCrashableMem()
}

// up returns the machines with a process, in order of creation.
func (c *cluster) up() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.filter(func(m *member) bool { return m.process != nil })
}

// staying returns the running machines that no fault is removing. Only these can be joined through.
func (c *cluster) staying() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.filter(func(m *member) bool { return m.process != nil && !m.leaving })
}

// down returns the cluster's machines that have no process.
func (c *cluster) down() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.filter(func(m *member) bool { return m.process == nil && !m.gone })
}

// all are the machines that belong to the cluster.
func (c *cluster) all() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.filter(func(m *member) bool { return !m.gone })
}

// everybody returns the names of all machines so far, and of those that may be added during a fault.
func (c *cluster) everybody() (out []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range len(c.order) + maxNodes {
		out = append(out, machine(i))
	}
	return out
}

// machine returns the name of the machine with the given index.
func machine(after int) string { return fmt.Sprintf("n%d", after+1) }

func (c *cluster) filter(ok func(*member) bool) []string {
	var out []string
	for _, id := range c.order {
		if ok(c.members[id]) {
			out = append(out, id)
		}
	}
	return out
}

// awaitOpen waits until all processes are open.
func (c *cluster) awaitOpen(within time.Duration) bool {
	deadline := time.Now().Add(within)
	for {
		missing := []string{}
		c.mu.Lock()
		for _, id := range c.order {
			m := c.members[id]
			if m.gone {
				continue
			}
			if m.process == nil || !isClosed(m.process.opened) {
				missing = append(missing, id)
			}
		}
		c.mu.Unlock()
		if len(missing) == 0 {
			return true
		}
		if time.Now().After(deadline) {
			c.run.problem("not open after %s: %v", within, missing)
			return false
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// closeAll stops every process gracefully.
func (c *cluster) closeAll() {
	var wg sync.WaitGroup
	for _, id := range c.up() {
		wg.Go(func() { c.stop(id) })
	}
	wg.Wait()
}

// door is a connection to one node, for calls that must go to that node.
type door struct {
	*grpc.ClientConn
	id string
}

// door returns the connection to a node, and dials it on first use.
func (c *cluster) door(id string) door {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d, ok := c.doors[id]; ok {
		return d
	}
	conn := c.run.t.Conn(c.members[id].Config.GRPCAddr, grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(), grpc.WithIdleTimeout(0), grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 2, MaxDelay: 500 * time.Millisecond}, MinConnectTimeout: 2 * time.Second,
		}))
	c.doors[id] = door{conn, id}
	return c.doors[id]
}

func (d door) delivery() sealanev1.DeliveryServiceClient {
	return sealanev1.NewDeliveryServiceClient(d)
}
func (d door) query() sealanev1.QueryServiceClient { return sealanev1.NewQueryServiceClient(d) }

// clockOf returns a machine's clocks.
func (c *cluster) clockOf(id string) *testnode.Clock {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[id].Clock
}

// awaitNode waits until the process of a node, if it has one, is open or has ended.
func (c *cluster) awaitNode(id string) bool {
	c.mu.Lock()
	p := c.members[id].process
	c.mu.Unlock()
	if p == nil {
		return true
	}
	t := time.NewTimer(openWithin)
	defer t.Stop()
	select {
	case <-p.opened:
		return true
	case <-t.C:
		return false
	}
}

// awaitRefusal waits a while for a process that must not open. If no node can refuse it, it would wait forever, so it
// is then stopped.
func (c *cluster) awaitRefusal(p *process) {
	t := time.NewTimer(10 * time.Second)
	defer t.Stop()
	select {
	case <-p.opened:
	case <-t.C:
	}
	c.mu.Lock()
	current := p.m.process == p
	c.mu.Unlock()
	if isClosed(p.opened) && p.Node != nil {
		c.run.problem("%s opened with an empty disk under its old name", p.m.id)
	}
	if current {
		c.crash(p.m.id, 0, false, rand.New(rand.NewPCG(c.run.seed, 0)))
		c.wipe(p.m.id)
	}
}

// addNext makes the next machine, for a node that joins.
func (c *cluster) addNext() string {
	c.mu.Lock()
	id := machine(len(c.order))
	c.mu.Unlock()
	c.add(id)
	return id
}

// joins lets a machine's next process join through another's.
func (c *cluster) joins(id, through string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.members[id]
	m.Config.InitialCluster = nil
	m.Config.Shards = 0
	m.Config.Join = c.members[through].Config.PeerAddr
	m.joiningThrough = through
}

// leave reserves a node for removal by one fault. It returns false if another fault is already doing so, or too few
// nodes would remain.
func (c *cluster) leave(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	left := 0
	for _, m := range c.members {
		if !m.gone && !m.leaving {
			left++
		}
	}
	if c.members[id].leaving || c.members[id].gone || left < 3 {
		return false
	}
	for _, m := range c.members {
		if (m.leaving || m.joiningThrough == id) && !m.gone {
			return false
		}
	}
	c.members[id].leaving = true
	return true
}

// returns undoes leave: the node is a member again.
func (c *cluster) returns(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members[id].leaving = false
}

// retire marks a machine as gone after its node was removed, so that no fault starts it again. It returns false, and
// changes nothing, while the node runs.
func (c *cluster) retire(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.members[id]
	m.gone = m.process == nil
	return m.gone
}
