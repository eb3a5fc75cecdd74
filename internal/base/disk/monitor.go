package disk

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/storage"
)

const (
	// Free space is normally checked every checkEvery. After it has shrunk to within closeBytes of the reserve, it is
	// checked every closeCheckEvery for the next closeFor, because a fast disk can cross a whole level between two
	// normal checks.
	checkEvery      = 250 * time.Millisecond
	closeCheckEvery = 25 * time.Millisecond
	closeFor        = 2 * time.Second
	closeBytes      = 256 << 20
)

// Monitor watches the free space of the data directory.
type Monitor struct {
	cfg   *config.Config
	log   *slog.Logger
	proc  *process.Process
	store *storage.Store

	Volume  Volume        // the size of the volume when the node started
	MinFree uint64        // min-free-bytes, as in effect
	Changed chan struct{} // signalled when the disk level changes; capacity 1

	level                atomic.Uint32
	free, total, backlog atomic.Uint64
	growth               atomic.Uint64 // see SetGrowth
	shrank               time.Time     // when the free space last fell near the reserve; used only by check

	intake intake

	mu      sync.Mutex
	trend   trend
	refused []string
}

// Status is what a Monitor knows at one moment.
type Status struct {
	Level       Level
	Total, Free uint64
	Backlog     uint64 // estimated bytes that delivering the accepted messages will still write
	Reserve     uint64 // what must be free for new work, Backlog included
	Needed      uint64 // the size that the volume needs for the expected growth; 0 if none is expected
	Shrinking   bool
	FullIn      time.Duration // if Shrinking: estimated time until only the reserve is left
	Refused     []string      // the namespaces that are refused to leave room for the others, while Level is OK
}

// NewMonitor returns a monitor that reports enough space until Watch is called.
func NewMonitor(proc *process.Process, store *storage.Store) *Monitor {
	v := VolumeOf(proc.Config)
	return &Monitor{
		cfg: proc.Config, log: proc.Log, proc: proc, store: store,
		Volume: v, MinFree: uint64(v.minFree(proc.Config)), Changed: make(chan struct{}, 1),
	}
}

// Watching reports whether the node has a disk and is configured to watch it.
func (m *Monitor) Watching() bool { return !m.cfg.InMemory && m.cfg.MinFreeBytes != 0 }

// Level returns the current disk level. It is cheap enough to call for every proposal.
func (m *Monitor) Level() Level { return Level(m.level.Load()) }

// Status returns the newest measurements.
func (m *Monitor) Status() Status {
	s := Status{Level: m.Level(), Total: m.total.Load(), Free: m.free.Load(), Backlog: m.backlog.Load()}
	s.Reserve = m.MinFree + s.Backlog
	if growth := m.growth.Load(); growth > 0 {
		s.Needed = s.Total - min(s.Total, s.Free) + growth + s.Reserve
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.Level == OK {
		s.Refused = m.refused
	}
	s.FullIn, s.Shrinking = m.trend.timeToUse(s.Free - min(s.Free, s.Reserve))
	return s
}

// Describe returns a text with the free space and the space that should be free, for errors and reports.
func (s Status) Describe() string {
	if s.Backlog < 1<<20 {
		return fmt.Sprintf("%d MiB free, min-free-bytes is %d MiB", s.Free>>20, (s.Reserve-s.Backlog)>>20)
	}
	return fmt.Sprintf("%d MiB free, min-free-bytes is %d MiB, and draining the backlog will write %d MiB",
		s.Free>>20, (s.Reserve-s.Backlog)>>20, s.Backlog>>20)
}

// MaxBacklog bounds what is reserved for the backlog. The estimate ignores filters, compression and retention, and a
// few forgotten consumer groups must not keep a node from using most of its disk.
func (m *Monitor) MaxBacklog() uint64 { return m.total.Load() / 2 }

// SetBacklog says how many bytes it will take to drain the backlog. New work is refused that much earlier.
func (m *Monitor) SetBacklog(bytes uint64) { m.backlog.Store(min(bytes, m.MaxBacklog())) }

// SetGrowth says how many bytes the stored data is expected to add.
func (m *Monitor) SetGrowth(bytes uint64) { m.growth.Store(bytes) }

// SetRefused records and logs the sorted names of the namespaces that are refused to leave room for the others.
func (m *Monitor) SetRefused(namespaces []string) {
	m.mu.Lock()
	before := m.refused
	m.refused = namespaces
	m.mu.Unlock()
	if slices.Equal(before, namespaces) {
		return
	}
	// A refused namespace waits for space, so deleted data must return it as quickly as on a low disk.
	m.store.ReclaimUrgently(len(namespaces) > 0 || m.Level() > OK)
	m.log.Warn("the namespaces that are refused for lack of disk space have changed", "namespaces", namespaces)
}

// SetLevel changes the disk level, logs the change and signals Changed. A monitor that is Watching calls it after each
// check.
func (m *Monitor) SetLevel(level Level) {
	before := Level(m.level.Swap(uint32(level)))
	if before == level {
		return
	}
	s := m.Status()
	m.store.ReclaimUrgently(level > OK || len(s.Refused) > 0)
	wait.Signal(m.Changed)
	log := m.log.With("disk_level", level.String(), "free_bytes", s.Free, "min_free_bytes", m.MinFree,
		"backlog_bytes", s.Backlog, "data_dir", m.cfg.DataDir)
	switch {
	case level > before:
		log.Error("disk is nearly full; `sealane cluster disk` shows what uses it")
	case level == OK:
		log.Info("disk has space again")
	default:
		log.Info("disk has more space, but is still nearly full")
	}
}

// Watch measures once, and then in the background until the context ends.
func (m *Monitor) Watch(ctx context.Context) {
	if !m.Watching() {
		return
	}
	m.total.Store(uint64(m.Volume))
	pause := m.check()
	m.proc.Background.Go(func() {
		for sampled := time.Now(); wait.Pause(ctx, pause) == nil; {
			pause = m.check()
			if time.Since(sampled) >= sampleEvery {
				sampled = time.Now()
				m.sample()
			}
		}
	})
}

// check measures the free space and sets the level. It returns the time until the next check.
func (m *Monitor) check() time.Duration {
	free, err := m.store.FreeBytes()
	if err != nil {
		m.log.Warn("free disk space cannot be read", "error", err)
		return sampleEvery
	}
	before, backlog := m.free.Swap(free), m.backlog.Load()
	// A snapshot transfer keeps obsolete files from being deleted. The store interrupts the transfer if those take more
	// than the space that is still free above the reserve.
	m.store.LimitPinned(free - min(free, m.MinFree+backlog))
	m.SetLevel(nextLevel(m.Level(), free, m.MinFree, backlog))
	if free < before && free < m.MinFree+backlog+closeBytes {
		m.shrank = time.Now()
	}
	if time.Since(m.shrank) < closeFor {
		return closeCheckEvery
	}
	return checkEvery
}

// sample adds the current free space to the trend. It starts a new trend if the volume was resized.
func (m *Monitor) sample() {
	total := uint64(VolumeOf(m.cfg))
	before := m.total.Swap(total)
	m.mu.Lock()
	defer m.mu.Unlock()
	if max(total, before)-min(total, before) > before/16 { // tolerate small changes, as pooled file systems report
		m.trend = nil
	}
	m.trend.add(m.free.Load())
}
