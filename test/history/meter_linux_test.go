package history

import (
	"context"
	"sync"
	"time"

	"github.com/sealane/sealane/test/support/realnode"
)

// sampleEvery bounds what a meter misses of a process that ends.
const sampleEvery = 50 * time.Millisecond

// usage is what one or more processes have used.
type usage struct {
	cpu  time.Duration
	read int64 // bytes from files, cached or not, and from sockets
	peak int64 // resident bytes of the largest process
}

// meter follows processes through their restarts.
type meter struct {
	mu        sync.Mutex
	processes []*realnode.Process
}

func (m *meter) watch(p *realnode.Process) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = append(m.processes, p)
}

// sample stores the usage of each running process under its process ID.
func (m *meter) sample(into map[int]usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.processes {
		pid := p.PID()
		if u, err := realnode.UsageOf(pid); err == nil {
			into[pid] = usage{cpu: u.CPU, read: int64(u.Read), peak: int64(u.Peak)}
		}
	}
}

// measure returns what the processes use during some work. A peak counts from the start of its process.
func (m *meter) measure(work func()) (sum usage) {
	before, after := map[int]usage{}, map[int]usage{}
	m.sample(before)
	repeatDuring(work, sampleEvery, func() { m.sample(after) })
	m.sample(after)
	for pid, u := range after {
		sum.cpu += u.cpu - before[pid].cpu
		sum.read += u.read - before[pid].read
		sum.peak = max(sum.peak, u.peak)
	}
	return sum
}

// repeatDuring calls a function at an interval, in another goroutine, until the work ends or fails.
func repeatDuring(work func(), interval time.Duration, repeated func()) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	running.Go(func() {
		ticks := time.Tick(interval)
		for {
			select {
			case <-ticks:
				repeated()
			case <-ctx.Done():
				return
			}
		}
	})
	work()
}
