package robustness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testwait"
)

// watch is what Readers and Registers have in common: workers that read on random members, and what they have found.
type watch struct {
	reader  audit.Reader
	workers sync.WaitGroup

	mu         sync.Mutex
	violations []string
}

func (w *watch) begin(c *Cluster) {
	w.reader.Timeout = 3 * time.Second
	w.reader.Pick = func(random *rand.Rand) (audit.Node, bool) {
		m := c.Pick(random)
		if m == nil {
			return audit.Node{}, false
		}
		return audit.Node{ID: m.ID, Query: m.Query(), Delivery: m.Delivery()}, true
	}
	w.reader.Problem = func(format string, args ...any) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.violations = append(w.violations, fmt.Sprintf(format, args...))
	}
}

// Wait waits for the workers, and for the checks in progress.
func (w *watch) Wait() { w.workers.Wait() }

// Violations returns the incorrect reads.
func (w *watch) Violations() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.violations)
}

func (w *watch) String() string { return w.reader.String() }

// Readers read accepted messages on random nodes, at their position or linearizably: each must be found, and none may go
// back.
type Readers struct {
	Cluster *Cluster
	Load    *Load
	Seed    uint64
	Workers int

	watch
}

// Run reads until the context ends.
func (r *Readers) Run(ctx context.Context) {
	r.begin(r.Cluster)
	for w := range r.Workers {
		random := rand.New(rand.NewPCG(r.Seed, uint64(w)+5000))
		r.workers.Go(func() {
			for testwait.Sleep(ctx, time.Duration(random.IntN(20))*time.Millisecond) {
				if s, ok := r.Load.Recent(random); ok {
					r.reader.Read(ctx, random, s)
				}
			}
		})
	}
}
