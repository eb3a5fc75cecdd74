package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/peertest"
	"github.com/sealane/sealane/test/support/storagetest"
)

// world is one group on fake time, whose hosts can lose power. It keeps a record of what was applied and acknowledged.
type world struct {
	t        *testing.T
	random   *rand.Rand // only for the test's own goroutine
	net      *peertest.Net
	hosts    []*host
	founders []string
	boots    uint64
	began    time.Time
	mangling atomic.Bool
	pending  sync.WaitGroup // proposals, reads, and processes that are shutting down

	// trap, if set, makes the leader cut the power of all hosts as it applies an entry, and receives that entry.
	trap atomic.Pointer[chan trappedEntry]

	mu           sync.Mutex
	chain        map[uint64]uint64 // by index, a hash of all entries up to that index
	proposed     int
	acknowledged []string
	refused      []string // definitely not accepted
	newestAck    uint64
	ackedAt      time.Time
}

// host is a machine with its disk. It runs one process at a time.
type host struct {
	name, replica string
	disk          *storagetest.Disk
	syncTime      atomic.Int64
	busy          atomic.Bool // other groups write to its disk all the time
	losesAnswers  atomic.Bool
	process       atomic.Pointer[process] // nil while the host is off
}

// process is the state machine of a host from one start to the next power cut.
type process struct {
	tally
	*host
	w         *world
	boot      uint64
	net       *Network
	store     *storage.Store
	transport *Transport
	group     atomic.Pointer[replication.Group]
	dead      atomic.Bool // its goroutines may still run, but nothing that they do counts
	buggy     atomic.Bool // it cannot apply commands
}

type trappedEntry struct {
	index, term uint64
	leader      *host
	voters      []string
}

// newWorld starts the voters, and one more host that can become a member.
func newWorld(t *testing.T, seed uint64, voters int) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 7)), net: peertest.New(), began: time.Now()}
	w.chain = map[uint64]uint64{}
	for i := range voters + 1 {
		h := &host{name: fmt.Sprint("n", i+1), disk: storagetest.NewDisk(t, seed)}
		h.replica = replication.ReplicaID(h.name, [16]byte{byte(i + 1)})
		h.syncTime.Store(int64(syncTime))
		h.busy.Store(w.random.IntN(2) == 0)
		h.disk.Change = func(o *storage.Options) { o.BeforeEntrySync = h.awaitSync }
		w.hosts = append(w.hosts, h)
		if i < voters {
			w.founders = append(w.founders, h.replica)
		}
	}
	for _, from := range w.hosts {
		for _, to := range w.hosts {
			w.net.Delay(from.name, to.name, w.between(8*time.Millisecond, 33*time.Millisecond))
		}
	}
	for _, h := range w.hosts {
		w.start(h)
	}
	t.Cleanup(func() {
		w.cutPower(0, w.hosts...)
		w.pending.Wait()
		elapse(time.Minute) // for the timers of delayed frames
	})
	return w
}

func (w *world) logf(format string, args ...any) {
	w.t.Logf("%8.3f %s", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
}

func (w *world) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.random.Int64N(int64(most-least)))
}

// awaitSync takes the host's time for a sync. On a busy disk it first waits for the rest of another group's sync.
func (h *host) awaitSync() {
	d := time.Duration(h.syncTime.Load())
	if h.busy.Load() {
		d += rand.N(d)
	}
	elapse(d)
}

// running returns the host's replica, or nil if it has none that runs.
func (h *host) running() *replication.Group {
	if p := h.process.Load(); p != nil && !p.dead.Load() {
		return p.group.Load()
	}
	return nil
}

func (w *world) start(h *host) {
	w.boots++
	p := &process{host: h, w: w, boot: w.boots, store: h.disk.MustOpen()}
	listener, err := w.net.Listen(h.name)
	must(w.t, err)
	p.net, err = New(Options{
		Node: h.name, Replica: h.replica, Boot: p.boot, Listener: listener, Dial: w.net.Dialer(h.name), Logger: quiet(),
		Resolve:   func(node string) (string, bool) { return node, true },
		Intercept: p.intercept,
	})
	must(w.t, err)
	p.openGroup()
	h.process.Store(p)
}

func (p *process) intercept(_, _ string, class Class) Verdict {
	if p.dead.Load() || class == ClassAnswer && p.losesAnswers.Load() {
		return Verdict{Drop: true}
	}
	if !p.w.mangling.Load() {
		return Verdict{}
	}
	switch n := rand.IntN(100); {
	case n < 2:
		return Verdict{Drop: true}
	case n < 7:
		return Verdict{Copies: 1}
	case n < 13:
		return Verdict{Delay: rand.N(60 * time.Millisecond)}
	case n < 14 && class != ClassSnapshot:
		return Verdict{Delay: rand.N(6 * time.Second)}
	}
	return Verdict{}
}

func (p *process) openGroup() {
	p.transport = p.net.Transport(1)
	o := replication.Options{
		Store: p.store, Group: 1, NodeID: p.name, ReplicaID: p.replica, BootID: p.boot, Machine: p,
		Transport: p.transport, Logger: quiet(), SnapshotEntries: 100, TrailingEntries: 32,
		Stamp:       func() int64 { return time.Now().UnixNano() },
		Watched:     func() bool { return false },
		Framed:      true,
		LastIndexes: p.w.lastIndexes,
		OnFailure: func(err error) {
			if _, planted := errors.AsType[*bug.Entry](err); !planted && !p.dead.Load() {
				p.w.t.Errorf("%s has failed: %v", p.name, err)
			}
		},
	}
	if slices.Contains(p.w.founders, p.replica) {
		o.Bootstrap = p.w.founders
	}
	g, err := replication.NewGroup(o)
	if err != nil {
		p.w.t.Fatalf("%s does not start: %v", p.name, err)
	}
	p.group.Store(g)
}

func (p *process) closeGroup() {
	// Close waits for the entries in flight until its deadline, and those never end while the followers are full. A Raft
	// that does not stop afterwards fails the test as a leaked goroutine.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := p.group.Swap(nil).Close(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		p.w.t.Errorf("close the group of %s: %v", p.name, err)
	}
	if err := p.transport.Close(); err != nil && !p.dead.Load() {
		p.w.t.Errorf("close the transport of %s: %v", p.name, err)
	}
}

func (p *process) reopenGroup() {
	p.closeGroup()
	p.buggy.Store(false)
	p.openGroup()
}

func (w *world) lastIndexes(context.Context) map[string]uint64 {
	indexes := map[string]uint64{}
	for _, h := range w.hosts {
		if g := h.running(); g != nil {
			indexes[h.replica] = g.Status().LastIndex
		}
	}
	return indexes
}

// losePower is the instant of a power cut. The disks keep a share of what was not synced.
func losePower(keepPercent int, hosts []*host) {
	var struck []*host
	for _, h := range hosts {
		if p := h.process.Load(); p != nil && !p.dead.Swap(true) {
			struck = append(struck, h)
		}
	}
	for _, h := range struck {
		h.disk.Crash(keepPercent)
	}
}

// cutPower turns hosts off. Their processes are shut down afterwards, and write only to the replaced disks.
func (w *world) cutPower(keepPercent int, hosts ...*host) {
	losePower(keepPercent, hosts)
	for _, h := range hosts {
		p := h.process.Swap(nil)
		if p == nil {
			continue
		}
		for _, other := range w.hosts {
			w.net.Break(h.name, other.name)
		}
		disconnected := make(chan struct{})
		w.pending.Go(func() {
			p.closeGroup()
			<-disconnected
			_ = p.store.Close() // its disk is gone
		})
		_ = p.net.Close() // its connections are broken
		close(disconnected)
	}
}

// Apply counts the commands, and compares a hash of the log so far with that of the first replica that got here.
func (p *process) Apply(b *storage.Batch, e replication.Entry) ([]any, error) {
	if p.buggy.Load() && len(e.Commands) > 0 {
		return nil, &bug.Entry{Index: e.Index, Err: errors.New("planted")}
	}
	before, _, err := b.Get([]byte("chain"))
	if err != nil {
		return nil, err
	}
	hash := fnv.New64a()
	fmt.Fprint(hash, before, e.Index, e.Term)
	for _, command := range e.Commands {
		hash.Write(command[:nameBytes])
	}
	if err := b.Set([]byte("chain"), binary.BigEndian.AppendUint64(nil, hash.Sum64())); err != nil {
		return nil, err
	}
	if !p.dead.Load() {
		p.w.compare(p.host, e.Index, hash.Sum64())
		p.springTrap(e)
	}
	return p.tally.Apply(b, e)
}

func (w *world) compare(h *host, index, hash uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if earlier, ok := w.chain[index]; ok && earlier != hash {
		w.t.Errorf("%s has diverged at entry %d", h.name, index)
	}
	w.chain[index] = hash
}

func (p *process) springTrap(e replication.Entry) {
	g := p.group.Load()
	if g == nil || p.w.trap.Load() == nil {
		return
	}
	// During a change of members, the voters that committed the entry may not be the present ones.
	if s := g.Status(); !s.Ready || s.Term != e.Term || s.Changing {
		return
	}
	if sprung := p.w.trap.Swap(nil); sprung != nil {
		losePower(0, p.w.hosts)
		*sprung <- trappedEntry{index: e.Index, term: e.Term, leader: p.host, voters: g.Voters()}
	}
}

// leader returns the ready leader with the highest term, or nil.
func (w *world) leader() (leader *host) {
	var term uint64
	for _, h := range w.hosts {
		if g := h.running(); g != nil {
			if s := g.Status(); s.Ready && s.Term >= term {
				leader = h
				term = s.Term
			}
		}
	}
	return leader
}

// nameBytes is the length of the name with which a command begins.
const nameBytes = 32

// propose gives a new command to each replica that takes itself for the leader, and now and then reads from it.
func (w *world) propose(payloadBytes int) {
	for _, h := range w.hosts {
		p, g := h.process.Load(), h.running()
		if p == nil || g == nil || !g.Status().Ready {
			continue
		}
		w.mu.Lock()
		w.proposed++
		name := fmt.Sprintf("%0*d", nameBytes, w.proposed)
		newestAck := w.newestAck
		w.mu.Unlock()

		w.pending.Add(1)
		done := func(_ any, index uint64, err error) {
			defer w.pending.Done()
			if !p.dead.Load() {
				w.record(name, index, err)
			}
		}
		command := append([]byte(name), make([]byte, payloadBytes)...)
		if err := g.Propose(context.Background(), replication.Client, command, done); err != nil {
			done(nil, 0, err)
		}
		if rand.IntN(40) == 0 {
			w.pending.Go(func() { p.read(g, newestAck) })
		}
	}
}

func (w *world) record(name string, index uint64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.acknowledged = append(w.acknowledged, name)
		w.newestAck = max(w.newestAck, index)
		w.ackedAt = time.Now()
	} else if replication.NotAccepted(err) {
		w.refused = append(w.refused, name)
	}
}

// read checks that a linearizable read covers an entry that was acknowledged before the read began.
func (p *process) read(g *replication.Group, acknowledged uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if index, err := g.ReadIndex(ctx); err == nil && index < acknowledged && !p.dead.Load() {
		p.w.t.Errorf("%s reads at entry %d after entry %d was acknowledged", p.name, index, acknowledged)
	}
}

// write proposes about 80 commands a second, until stop is called.
func (w *world) write() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for ctx.Err() == nil {
			w.propose(0)
			elapse(rand.N(24 * time.Millisecond))
		}
	})
	stop = func() {
		cancel()
		writing.Wait()
	}
	w.t.Cleanup(stop)
	return stop
}
