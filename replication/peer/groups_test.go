package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/peertest"
	"github.com/sealane/sealane/test/support/testwait"
)

// These tests run real groups, replication.Group over storage, on three networks over loopback TCP.

// tally counts how often each command was applied, in the state.
type tally struct{}

func (tally) Apply(b *storage.Batch, e replication.Entry) ([]any, error) {
	results := make([]any, 0, len(e.Commands))
	for _, command := range e.Commands {
		key := append([]byte("n/"), command[:min(len(command), 32)]...)
		v, ok, err := b.Get(key)
		if err != nil {
			return nil, err
		}
		n := uint64(1)
		if ok {
			n += binary.BigEndian.Uint64(v)
		}
		if err := b.Set(key, binary.BigEndian.AppendUint64(nil, n)); err != nil {
			return nil, err
		}
		results = append(results, n)
	}
	return results, nil
}
func (tally) Committed(uint64) {}
func (tally) Led(uint64)       {}
func (tally) Deposed()         {}
func (tally) Installed(uint64) {}

// trio is three nodes, each with the same groups.
type trio struct {
	t        testing.TB
	nodes    [3]*Network
	stores   [3]*storage.Store
	groups   [3][]*replication.Group
	replicas []string
	adjust   func(*replication.Options)

	mu     sync.Mutex
	faults Intercept
}

func newTrio(t testing.TB, groups int, adjust func(*replication.Options)) *trio {
	t.Helper()
	return newTrioOn(t, groups, adjust, site{})
}

// site says what the nodes of a trio run on.
type site struct {
	realDisk bool
	delay    time.Duration // in each direction; if set, the network is in memory and not loopback
	sync     time.Duration // added to each sync of entries
}

func newTrioOn(t testing.TB, groups int, adjust func(*replication.Options), on site) *trio {
	t.Helper()
	delay := on.delay
	slow := peertest.New()
	c := &trio{t: t, adjust: adjust}
	addresses := map[string]string{}
	var listeners [3]net.Listener
	for i := range c.nodes {
		var l net.Listener
		var err error
		if delay == 0 {
			l, err = net.Listen("tcp", "127.0.0.1:0")
		} else {
			l, err = slow.Listen(c.node(i))
			slow.Delay(c.node(i), c.node((i+1)%3), delay)
			slow.Delay(c.node(i), c.node((i+2)%3), delay)
		}
		must(t, err)
		listeners[i] = l
		addresses[c.node(i)] = l.Addr().String()
		c.replicas = append(c.replicas, replication.ReplicaID(c.node(i), [16]byte{byte(i + 1)}))
	}
	for i := range c.nodes {
		var dial func(context.Context, string) (net.Conn, error)
		if delay > 0 {
			dial = slow.Dialer(c.node(i))
		}
		n, err := New(Options{
			Dial: dial, Node: c.node(i), Replica: c.replicas[i], Boot: uint64(i + 1), Listener: listeners[i], Logger: quiet(), Intercept: c.intercept,
			Resolve: func(node string) (string, bool) { a, ok := addresses[node]; return a, ok },
		})
		must(t, err)
		c.nodes[i] = n
		if c.stores[i], err = storage.Open(on.storeOptions(t)); err != nil {
			t.Fatal(err)
		}
		for g := range groups {
			c.groups[i] = append(c.groups[i], c.open(i, uint32(g+1)))
		}
	}
	t.Cleanup(c.close)
	return c
}

func (s site) storeOptions(t testing.TB) storage.Options {
	o := storage.Options{Dir: "data", FS: vfs.NewMem(), Logger: quiet(), CacheBytes: 8 << 20,
		OnFatal: func(err error) { t.Errorf("storage: %v", err) }}
	if s.realDisk {
		o.Dir = t.TempDir()
		o.FS = vfs.Default
	}
	if s.sync > 0 {
		o.BeforeEntrySync = func() { time.Sleep(s.sync) }
	}
	return o
}

func (c *trio) node(i int) string { return fmt.Sprintf("n%d", i+1) }

func (c *trio) open(i int, group uint32) *replication.Group {
	c.t.Helper()
	o := replication.Options{
		Store: c.stores[i], Group: group, NodeID: c.node(i), ReplicaID: c.replicas[i], BootID: uint64(i + 1), Machine: tally{},
		Stamp: func() int64 { return time.Now().UnixNano() }, Bootstrap: c.replicas, Transport: c.nodes[i].Transport(group), Logger: quiet(),
	}
	if c.adjust != nil {
		c.adjust(&o)
	}
	g, err := replication.NewGroup(o)
	must(c.t, err)
	return g
}

func (c *trio) close() {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	for i := range c.nodes {
		for _, g := range c.groups[i] {
			if err := g.Close(ctx); err != nil {
				c.t.Errorf("close a group of %s: %v", c.node(i), err)
			}
		}
	}
	for i := range c.nodes {
		if err := errors.Join(c.nodes[i].Close(), c.stores[i].Close()); err != nil {
			c.t.Errorf("close %s: %v", c.node(i), err)
		}
	}
}

// intercept is the fault hook of all three.
func (c *trio) intercept(from, to string, class Class) Verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.faults == nil {
		return Verdict{}
	}
	return c.faults(from, to, class)
}

func (c *trio) fault(i Intercept) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = i
}

// isolate drops everything between one node and the others.
func (c *trio) isolate(i int) {
	node := c.node(i)
	c.fault(func(from, to string, _ Class) Verdict { return Verdict{Drop: from == node || to == node} })
}

func (c *trio) leader(g int, not ...int) int {
	c.t.Helper()
	found := -1
	testwait.Until(c.t, "a leader", func() bool {
		for i := range c.nodes {
			if !slices.Contains(not, i) && c.groups[i][g].Status().Ready {
				found = i
				return true
			}
		}
		return false
	})
	return found
}

func (c *trio) write(i, g int, command string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	if _, _, err := c.groups[i][g].Do(ctx, replication.Client, []byte(command)); err != nil {
		c.t.Fatalf("write %q at %s: %v", command, c.node(i), err)
	}
}

// same waits until all replicas have what the leader has applied and checks that each command was applied once.
func (c *trio) same(g, leader int, commands []string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	_, barrierErr := c.groups[leader][g].ReadIndex(ctx)
	must(c.t, barrierErr)
	target := c.groups[leader][g].Applied()
	for i := range c.nodes {
		if err := c.groups[i][g].WaitApplied(ctx, target); err != nil {
			c.t.Fatalf("%s at %d, leader at %d: %v", c.node(i), c.groups[i][g].Applied(), target, err)
		}
		for _, command := range commands {
			v, ok, err := c.stores[i].State(uint32(g + 1)).Get(append([]byte("n/"), command...))
			if err != nil || !ok || binary.BigEndian.Uint64(v) != 1 {
				c.t.Fatalf("%s: %q counts %v (%v), want 1", c.node(i), command, v, err)
			}
		}
	}
}

func TestGroupsOverLoopback(t *testing.T) {
	c := newTrio(t, 2, nil)
	var commands []string
	for g := range 2 {
		old := c.leader(g)
		for i := range 200 {
			command := fmt.Sprintf("a%d-%d", g, i)
			c.write(old, g, command)
			commands = append(commands, command)
		}
		c.same(g, old, commands)
		commands = commands[:0]
	}

	old := c.leader(0)
	c.isolate(old)
	fresh := c.leader(0, old)
	for i := range 50 {
		command := fmt.Sprintf("b%d", i)
		c.write(fresh, 0, command)
		commands = append(commands, command)
	}
	c.fault(nil)
	healed := time.Now()
	fresh = c.leader(0)
	c.same(0, fresh, commands)
	t.Logf("the isolated replica had everything %v after the partition ended", time.Since(healed))

	target := (fresh + 1) % 3
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	testwait.Until(t, "a transfer", func() bool {
		if c.groups[target][0].Status().Ready {
			return true
		}
		_ = c.groups[c.leader(0)][0].TransferLeadershipTo(ctx, c.replicas[target]) // tried again
		return false
	})
	c.write(target, 0, "last")
	c.same(0, target, append(commands, "last"))
}

// Large entries are cut into several appends. This test uses fake time and an in-memory network, because on a busy
// machine copying them can take longer than the leader's lease.
func TestLargeEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrioOn(t, 1, nil, site{delay: time.Millisecond})
		leader := c.leader(0)
		var names []string
		var wg sync.WaitGroup
		for i := range 6 {
			name := fmt.Sprintf("large-%026d", i)
			names = append(names, name)
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), deadline)
				defer cancel()
				command := append([]byte(name), make([]byte, maxAppendBytes/3)...)
				if _, _, err := c.groups[leader][0].Do(ctx, replication.Client, command); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		wg.Wait()
		c.same(0, leader, names)
	})
}
