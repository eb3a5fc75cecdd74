package peer

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/test/support/testscale"
)

// Whatever strikes a group, no replica diverges, no read is stale, each acknowledged command is applied once and no
// refused one is. The seed chooses the faults and their times. The goroutines and the frames add their own chance, so a
// failing seed may need several runs.
func TestCommitsUnderRandomFaults(t *testing.T) {
	testscale.Check(t)
	for _, seed := range testscale.Seeds(t, 10, 1500) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				voters := []int{3, 2, 3, 5, 1}[seed%5]
				w := newWorld(t, seed, voters)
				stop := w.write()
				time.Sleep(2 * time.Second)
				for range 30 {
					w.strike()
					longest := []time.Duration{100, 600, 2500}[w.random.IntN(3)] * time.Millisecond
					time.Sleep(w.between(0, longest))
				}
				w.heal()
				w.awaitRecovery()
				stop()
				w.checkStates()
			})
		})
	}
}

// On a busy disk an append waits for two syncs, which is just within the leader's lease. So a heartbeat has no time to
// wait for a second append.
func TestSlowSyncsCauseNoElection(t *testing.T) {
	testscale.Check(t)
	for _, seed := range testscale.Seeds(t, 8, 500) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed, 3)
				stop := w.write()
				time.Sleep(3 * time.Second)
				g := w.leader().running()
				before := g.Status()
				for _, h := range w.hosts {
					h.busy.Store(true)
				}
				w.setSyncs(850 * time.Millisecond)
				time.Sleep(10 * time.Second)
				w.heal()
				w.awaitRecovery()
				if after := g.Status(); !after.LeaderSince.Equal(before.LeaderSince) {
					t.Errorf("the leader of term %d has stepped down; the term is %d", before.Term, after.Term)
				}
				stop()
				w.checkStates()
			})
		})
	}
}

// members returns the hosts that are in the leader's configuration.
func (w *world) members(leader *host) []*host {
	configured := leader.running().Configured()
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !slices.Contains(configured, h.replica) })
}

// awaitRecovery waits until commands are acknowledged again, and every member has what was acknowledged before.
func (w *world) awaitRecovery() {
	const within = 25 * time.Second
	healed := time.Now()
	recovered := func() bool {
		w.mu.Lock()
		ackedAt, index := w.ackedAt, w.newestAck
		w.mu.Unlock()
		leader := w.leader()
		behind := func(h *host) bool { return h.running().Applied()+40 < index }
		return leader != nil && ackedAt.After(healed) && !slices.ContainsFunc(w.members(leader), behind)
	}
	for !recovered() {
		if time.Since(healed) > within {
			w.logStatus()
			w.t.Fatalf("the group has not recovered within %v", within)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (w *world) logStatus() {
	for _, h := range w.hosts {
		w.logf("%s: %+v", h.name, h.running().Status())
	}
}

// checkStates compares the state of each member with what the writers were told.
func (w *world) checkStates() {
	time.Sleep(15 * time.Second) // for delayed frames, and for Raft's longest pause between two appends
	leader := w.leader()
	if leader == nil {
		w.t.Fatal("the healed group has lost its leader")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.members(leader) {
		if applied, want := h.running().Applied(), leader.running().Applied(); applied != want {
			w.logStatus()
			w.t.Fatalf("%s stays at entry %d, and the leader is at %d", h.name, applied, want)
		}
		w.wantApplied(h, w.acknowledged, 1)
		w.wantApplied(h, w.refused, 0)
	}
	w.logf("%d commands were acknowledged, and %d refused", len(w.acknowledged), len(w.refused))
}

func (w *world) wantApplied(h *host, names []string, want uint64) {
	state := h.process.Load().store.State(1)
	for _, name := range names {
		value, ok, err := state.Get([]byte("n/" + name))
		var times uint64
		if ok {
			times = binary.BigEndian.Uint64(value)
		}
		if err != nil || times != want {
			w.t.Fatalf("%s has applied command %s %d times, want %d (error %v)", h.name, name, times, want, err)
		}
	}
}

// elapse lets the fake time of a synctest bubble pass.
func elapse(d time.Duration) { time.Sleep(d) }
