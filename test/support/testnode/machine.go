package testnode

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode/simnet"
	"github.com/sealane/sealane/test/support/testwait"
)

// DataDir is the data directory on a machine's Disk. A node with any other data directory uses the real file system.
const DataDir = "memory"

// Machine is the state that survives a restart of a node: its settings, its disk and its clocks. A test may change the
// fields while no process is starting, and the next start uses them.
type Machine struct {
	Config server.Config
	Disk   *vfs.MemFS // Kill needs a disk from vfs.NewCrashableMem, which copies a file at each sync
	Clock  *Clock
	Log    *slog.Logger
	// Credentials is the machine's own files, in a cluster where each node has some.
	Credentials *Credentials

	t       *T
	running atomic.Pointer[Process] // the process that Open started, or nil once it has ended

	volumeBytes int64                  // the size of Disk, or 0 for unlimited; see UseVolume
	volume      atomic.Pointer[volume] // the newest process's view of Disk
}

// Process is one run of a node. Only tests that end a node while it is still starting use it directly.
type Process struct {
	Node    *server.Node    // set by a successful Open
	Network *simnet.Process // nil in a test on real sockets
	config  server.Config
	log     *slog.Logger
}

// NewMachine returns a machine for a small in-memory node that may deliver to loopback. If the node still runs at the
// end of the test, it is stopped.
func (t *T) NewMachine(id string, change ...func(*server.Config)) *Machine {
	cfg := server.DefaultConfig()
	cfg.NodeID = id
	cfg.InMemory = true
	cfg.AllowLoopbackDestinations = true
	cfg.MinFreeBytes = 0
	cfg.CacheBytes = 8 << 20
	cfg.DrainTimeout = time.Second
	cfg.GRPCAddr = anyPort
	cfg.HTTPAddr = anyPort
	cfg.PeerAddr = anyPort
	if t.Network != nil { // fixed addresses let clients find the node after a restart
		cfg.GRPCAddr = t.FreeAddress()
		cfg.HTTPAddr = t.FreeAddress()
		cfg.PeerAddr = t.FreeAddress()
	}
	for _, f := range change {
		f(&cfg)
	}
	m := &Machine{Config: cfg, Disk: vfs.NewMem(), Clock: newClock(), Log: t.Logger(id), t: t}
	t.Cleanup(m.Stop)
	return m
}

// DefaultSizes undoes what NewMachine sets to make a node small, for tests that measure one. The caller chooses between
// InMemory and a DataDir.
func DefaultSizes(cfg *server.Config) {
	defaults := server.DefaultConfig()
	cfg.InMemory = false
	cfg.CacheBytes = defaults.CacheBytes
	cfg.DrainTimeout = defaults.DrainTimeout
}

// Persistent makes a node treat its Disk as it treats a real one, and not as the scratch space of InMemory.
func Persistent(cfg *server.Config) {
	cfg.InMemory = false
	cfg.DataDir = DataDir
}

// StartNode starts a cluster of one node.
func (t *T) StartNode(change ...func(*server.Config)) *server.Node {
	t.Helper()
	node := t.NewMachine(server.DefaultConfig().NodeID, change...).Start()
	t.alignClock(1)
	return node
}

// Boot prepares a process with the machine's current settings and disk. Listen and Dial hooks that the test has set in
// Config.Seams are kept.
func (m *Machine) Boot() *Process {
	p := &Process{config: m.Config, log: m.t.bugs.watch(m.Config.NodeID, m.Log)}
	seams := &p.config.Seams
	if m.Config.InMemory || m.Config.DataDir == DataDir {
		seams.FS = m.Disk
	}
	if m.volumeBytes > 0 {
		seams.FS = m.mount()
	}
	if m.t.Network == nil {
		return p
	}
	if seams.FS == nil {
		// Naming a file system turns off the pause that a busy store makes between syncs, while it holds a mutex. A
		// goroutine that waits for a mutex keeps fake time from passing, so that pause would never end.
		seams.FS = vfs.Default
	}
	p.Network = m.t.Network.Boot(m.Config.NodeID)
	seams.Webhooks = p.Network
	seams.Clock = m.Clock
	seams.Random = m.t.random
	if seams.Listen == nil {
		seams.Listen = p.Network.Listen
	}
	if seams.Dial == nil {
		seams.Dial = p.Network.Dial
	}
	return p
}

// Open starts the node, and returns when it knows a leader of every shard.
func (p *Process) Open(ctx context.Context) (err error) {
	p.Node, err = server.Open(ctx, p.config, p.log)
	return err
}

// exit resets the connections that the process has left open, as an operating system does.
func (p *Process) exit() {
	if p.Network != nil {
		p.Network.Kill(false)
	}
}

// Open starts the node, and returns an error if it refuses to start. It may be called from any goroutine.
func (m *Machine) Open(ctx context.Context) (*server.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, testwait.Limit)
	defer cancel()
	p := m.Boot()
	if err := p.Open(ctx); err != nil {
		p.exit()
		return nil, fmt.Errorf("open %s: %w", m.Config.NodeID, err)
	}
	m.running.Store(p)
	return p.Node, nil
}

// Start starts the node, and fails the test if it does not start.
func (m *Machine) Start() *server.Node {
	m.t.Helper()
	node, err := m.Open(m.t.Context())
	m.t.Must(err)
	return node
}

// Node returns the running node, or nil.
func (m *Machine) Node() *server.Node {
	if p := m.running.Load(); p != nil {
		return p.Node
	}
	return nil
}

// Close stops the node gracefully, if one runs, and returns the node's error.
func (m *Machine) Close() error {
	p := m.running.Swap(nil)
	if p == nil {
		return nil
	}
	defer p.exit()
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	defer cancel()
	return p.Node.Close(ctx)
}

// Stop is Close for a node that must stop without an error. It may be called from any goroutine.
func (m *Machine) Stop() {
	if err := m.Close(); err != nil {
		m.t.Errorf("close %s: %v", m.Config.NodeID, err)
	}
}

// Sever cuts the node off the network as if its process had died, and returns at once. The node must still be stopped.
func (m *Machine) Sever() { m.running.Load().exit() }

// Kill ends a simulated node as kill -9 does. It sends nothing more, and its disk keeps all that it has written.
func (m *Machine) Kill() {
	m.running.Load().exit()
	m.LoseUnsynced(100, rand.New(rand.NewPCG(1, 1)))
	_ = m.Close() // end the leftover goroutines, which write only to the replaced disk
}

// LoseUnsynced replaces the disk by what a power loss would leave of it: all that was synced, and keepPercent of the
// rest.
func (m *Machine) LoseUnsynced(keepPercent int, random *rand.Rand) {
	if v := m.volume.Load(); v != nil {
		// MemFS takes a lock twice to link or reuse a file, and deadlocks if CrashClone runs in between.
		v.mu.Lock()
		defer v.mu.Unlock()
	}
	m.Disk = m.Disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keepPercent, RNG: random})
}
