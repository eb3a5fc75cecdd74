package whole

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/sealane/sealane/test/support/audit"
)

func (r *Run) newReader() *audit.Reader {
	pickNode := func(random *rand.Rand) (audit.Node, bool) {
		id := pick(random, r.cluster.up())
		if id == "" {
			return audit.Node{}, false
		}
		d := r.cluster.door(id)
		return audit.Node{ID: id, Query: d.query(), Delivery: d.delivery()}, true
	}
	return &audit.Reader{Pick: pickNode, Problem: r.problem, Timeout: 3 * time.Second}
}

// useRegisters starts workers that each use one register after another, which keeps each history short. The returned
// function waits for the last ones to be judged, after the load has been stopped.
func (l *load) useRegisters() (wait func()) {
	ctx, cancel := context.WithCancel(context.Background())
	use := audit.Register{Workers: 3, Pause: 150 * time.Millisecond, Operations: 80, Open: 6}
	var workers sync.WaitGroup
	for w := range l.run.plan.registers {
		random := rand.New(rand.NewPCG(l.run.seed, 1000+uint64(w)))
		workers.Go(func() {
			for n := 0; !isClosed(l.stop); n++ {
				far := time.Now().Add(100 * time.Hour).Truncate(time.Second)
				s := audit.Submitted{Key: fmt.Sprintf("register-%d-%d", w, n), Destination: spare, DeliverAt: far}
				if s, ok := l.submitOnce(s); ok {
					l.run.reader.Exercise(ctx, random, s, use)
				}
				l.pause(100 * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		workers.Wait()
	}
}
