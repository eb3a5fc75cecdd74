package peer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/test/support/testscale"
)

// These tests run one group on fake time, with a distance between its nodes, so that several entries are in flight.

const (
	roundTrip = 24 * time.Millisecond
	syncTime  = 2 * time.Millisecond
	pace      = 5 * time.Millisecond // between two commands
)

func newDistantTrio(t *testing.T) *trio {
	allowSpare := func(o *replication.Options) { o.Watched = func() bool { return false } }
	return newTrioOn(t, 1, allowSpare, site{delay: roundTrip / 2, sync: syncTime})
}

// pacedWrites proposes commands without waiting for their results, and checks each that is acknowledged.
type pacedWrites struct {
	*trio
	proposed int
	pending  sync.WaitGroup

	mu           sync.Mutex
	acknowledged []string
	indexes      map[string]uint64
	took         []time.Duration
}

func (c *trio) pacedWrites() *pacedWrites { return &pacedWrites{trio: c, indexes: map[string]uint64{}} }

// run proposes a command at each tick, to each replica that takes itself for the leader.
func (w *pacedWrites) run(lasts time.Duration) {
	for range lasts / pace {
		w.propose(nil)
		time.Sleep(pace)
	}
}

func (w *pacedWrites) propose(payload []byte) {
	for i := range w.nodes {
		w.proposed++
		name := fmt.Sprintf("%032d", w.proposed)
		began := time.Now()
		done := func(_ any, index uint64, err error) {
			defer w.pending.Done()
			if err == nil {
				w.acknowledge(i, name, index, time.Since(began))
			}
		}
		w.pending.Add(1)
		if w.groups[i][0].Propose(w.t.Context(), replication.Client, append([]byte(name), payload...), done) != nil {
			w.pending.Done()
		}
	}
}

func (w *pacedWrites) acknowledge(leader int, name string, index uint64, took time.Duration) {
	term := w.termAt(leader, index)
	if w.termAt((leader+1)%3, index) != term && w.termAt((leader+2)%3, index) != term {
		w.t.Errorf("entry %d is acknowledged, and no follower has it", index)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acknowledged = append(w.acknowledged, name)
	w.indexes[name] = index
	w.took = append(w.took, took)
}

// termAt returns the term of an entry in a node's log, or 0 if the log lacks the entry.
func (w *pacedWrites) termAt(node int, index uint64) uint64 {
	log, err := w.stores[node].RaftLog(1)
	var e raft.Log
	if err != nil || log.GetLog(index, &e) != nil {
		return 0
	}
	return e.Term
}

// finish checks that every replica has applied each acknowledged command once, and that the log has them in the order
// of their proposal. It returns the time within which nine tenths of the last 100 were acknowledged.
func (w *pacedWrites) finish() time.Duration {
	w.pending.Wait()
	slices.Sort(w.acknowledged)
	var last uint64
	for _, name := range w.acknowledged {
		if w.indexes[name] < last {
			w.t.Fatalf("command %s is in entry %d, and an earlier one in entry %d", name, w.indexes[name], last)
		}
		last = w.indexes[name]
	}
	w.same(0, w.leader(0), w.acknowledged)
	newest := w.took[len(w.took)-100:]
	slices.Sort(newest)
	return newest[90]
}

func (w *pacedWrites) wantOneRoundTrip() {
	w.t.Helper()
	if took := w.finish(); took != roundTrip+syncTime {
		w.t.Errorf("a commit takes %v, want one round trip and one sync, %v", took, roundTrip+syncTime)
	}
}

func TestCommitTakesOneRoundTripAndOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDistantTrio(t)
		c.leader(0)
		w := c.pacedWrites()
		w.run(2 * time.Second)
		w.wantOneRoundTrip()
	})
}

// After any of these faults no follower is wedged or different, and commits are as quick as before.
func TestEntriesInFlightUnderFaults(t *testing.T) {
	faults := []func(w *pacedWrites, random *rand.Rand){
		(*pacedWrites).mangleFrames, (*pacedWrites).fillFollowers, (*pacedWrites).isolateOne,
		(*pacedWrites).restartOne, (*pacedWrites).transfer, (*pacedWrites).writeLarge,
	}
	for _, seed := range testscale.Seeds(t, 2, 100) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 1))
				w := newDistantTrio(t).pacedWrites()
				for _, i := range random.Perm(len(faults)) {
					w.leader(0)
					w.run(500 * time.Millisecond)
					faults[i](w, random)
					w.fault(nil)
				}
				w.run(6 * time.Second)
				w.wantOneRoundTrip()
			})
		})
	}
}

// mangleFrames loses, repeats and reorders appends and answers.
func (w *pacedWrites) mangleFrames(random *rand.Rand) {
	w.fault(func(string, string, Class) Verdict {
		switch n := random.IntN(100); {
		case n < 1:
			return Verdict{Drop: true}
		case n < 6:
			return Verdict{Copies: 1}
		case n < 12:
			return Verdict{Delay: time.Duration(random.Int64N(int64(2 * roundTrip)))}
		}
		return Verdict{}
	})
	w.run(3 * time.Second)
}

// fillFollowers lets one replica after the other run out of space, until nothing can be committed.
func (w *pacedWrites) fillFollowers(random *rand.Rand) {
	for _, refuse := range []bool{true, false} {
		for _, i := range random.Perm(3) {
			w.groups[i][0].RefuseEntries(refuse)
			w.run(300 * time.Millisecond)
		}
	}
}

func (w *pacedWrites) isolateOne(random *rand.Rand) {
	w.isolate(random.IntN(3))
	w.run(time.Duration(random.IntN(4000)) * time.Millisecond)
}

func (w *pacedWrites) restartOne(random *rand.Rand) {
	i := random.IntN(3)
	must(w.t, w.groups[i][0].Close(w.t.Context()))
	w.nodes[i].mu.Lock()
	transport := w.nodes[i].groups[1]
	w.nodes[i].mu.Unlock()
	must(w.t, transport.Close())
	w.groups[i][0] = w.open(i, 1)
}

func (w *pacedWrites) transfer(*rand.Rand) {
	_ = w.groups[w.leader(0)][0].TransferLeadership(w.t.Context()) // an earlier fault may make it fail
}

// writeLarge mixes in entries that are too large to go ahead, and that together make Raft's append be cut.
func (w *pacedWrites) writeLarge(random *rand.Rand) {
	payload := make([]byte, maxAppendBytes*2/3)
	for i := range payload {
		payload[i] = byte(random.Uint32())
	}
	for range 3 {
		w.propose(payload)
		w.run(pace)
	}
}
