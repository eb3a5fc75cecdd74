package replication

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/storage"
)

// delayExports occupies all of a store's exports for a minute, each as soon as it is free.
func delayExports(t *testing.T, store *storage.Store) {
	for range storage.MaxExports {
		go func() {
			e, err := store.Export(t.Context(), 1, nil)
			if err == nil {
				<-time.After(time.Minute)
				err = e.Close()
			}
			if err != nil {
				t.Error(err)
			}
		}()
	}
}

func TestResendPausesOnlyAfterRepeatedFailures(t *testing.T) {
	for _, tc := range []struct {
		name     string
		failures int64
		refused  bool // the receiver reads the state to its end, and does not install it
		pauses   bool
	}{
		{"broken off once", 1, false, false},
		{"broken off twice", 2, false, true},
		{"refused once", 1, true, false},
		{"refused twice", 2, true, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, sends := installCluster(t, 3)
				defer c.close(t)
				leader, away, acked := leaveBehind(t, c, 10, 200)
				var tries atomic.Int64
				sent := make(chan time.Time, 10)
				change := func(size int64, data io.Reader) io.Reader {
					try := tries.Add(1)
					if try < tc.failures {
						delayExports(t, c.replicas[leader].store)
					} else {
						sent <- time.Now()
					}
					if try > tc.failures {
						return data
					}
					return &broken{Reader: data, left: size / 2, flip: tc.refused}
				}
				sends[leader].change.Store(&change)
				delayExports(t, c.replicas[leader].store)
				synctest.Wait()
				c.connect(away)

				failed := <-sent
				if pause := (<-sent).Sub(failed); (pause > 30*time.Second) != tc.pauses {
					t.Errorf("the state was sent again after %s; want a pause: %v", pause, tc.pauses)
				}
				c.same(t, leader, acked)
			})
		})
	}
}

func TestResendPausesGrowAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p resendPauses
		fail := func(export, want time.Duration) {
			t.Helper()
			p.record("full", export, false)
			if got, other := p.remaining("full"), p.remaining("other"); got != want || other != 0 {
				t.Fatalf("the replica waits %s and another %s, want %s and 0s", got, other, want)
			}
		}
		for _, seconds := range []time.Duration{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 10} {
			fail(time.Second, seconds*time.Second)
		}
		fail(time.Hour, 2*time.Minute)

		p.record("full", time.Second, true)
		fail(time.Second, 0)

		<-time.After(time.Hour)
		if left := p.remaining("full"); left != 0 {
			t.Fatalf("the replica waits %s after an hour", left)
		}
		fail(time.Second, 0)
	})
}
