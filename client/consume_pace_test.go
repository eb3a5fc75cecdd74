package client

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/test/support/testwait"
)

func TestIdleWorkersShareSlowJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeSubscription{kind: typeGroup, entries: 20}
		c := s.client(t)
		ctx := testwait.Context(t, time.Minute)
		var workers sync.WaitGroup
		var handled [4]int
		for i := range handled {
			workers.Go(func() {
				time.Sleep(time.Duration(i) * 20 * time.Millisecond) // the first has time to take all
				err := c.Consume(ctx, "s", func(context.Context, *Delivery) error {
					handled[i]++
					time.Sleep(300 * time.Millisecond)
					return nil
				}, quiet)
				if err != nil {
					t.Error(err)
				}
			})
		}
		workers.Wait()
		if handled != [4]int{5, 5, 5, 5} || s.settled["nack"] != 0 {
			t.Errorf("the workers handled %v, and settled %v", handled, s.settled)
		}
	})
}

func TestReadsFollowTheHandlers(t *testing.T) {
	for name, c := range map[string]struct {
		source  string
		took    time.Duration
		option  ConsumeOption
		largest uint32
	}{
		"fast":                       {"built-in", 0, quiet, maxGrownBatch},
		"2 ms":                       {"built-in", 2 * time.Millisecond, quiet, 25},
		"slow":                       {"built-in", time.Second, quiet, 1},
		"messages_per_tick is given": {"explicit", 0, quiet, 10},
		"the batch size is given":    {"built-in", 0, WithBatchSize(40), 40},
		"the prefetch is given":      {"built-in", time.Second, WithPrefetch(20), 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeSubscription{kind: typeGroup, entries: 2000, source: c.source}
			err := s.runFor(t, 10*time.Second, func(context.Context, *Delivery) error {
				time.Sleep(c.took)
				return nil
			}, c.option)
			var largest uint32
			for _, r := range s.sent {
				largest = max(largest, r.GetCount())
			}
			if err != nil || largest != c.largest {
				t.Errorf("%s: %v; the largest read asked for %d, want %d", name, err, largest, c.largest)
			}
		})
	}
}

func TestStalledWorkerGivesItsQueueBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeSubscription{kind: typeGroup, entries: 5000, source: "built-in"}
		handled := 0
		err := s.runFor(t, time.Second+stallAfter, func(context.Context, *Delivery) error {
			if handled++; handled < 1000 {
				return nil
			}
			time.Sleep(stallAfter + prefetchFor)
			s.mu.Lock()
			defer s.mu.Unlock()
			if held := s.taken - s.settled["ack"] - s.settled["nack"]; held != 1 || s.settled["nack"] == 0 {
				t.Errorf("it holds %d leases during call %d, and settled %v", held, handled, s.settled)
			}
			return nil
		})
		if err != nil || handled != 1001 {
			t.Errorf("%v after %d calls", err, handled)
		}
	})
}
