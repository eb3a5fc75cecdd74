package testnode

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testscale"
)

// The jitter of a message's retries is a hash of its ID, which consists of the time and of random bytes. A simulation
// seeds the bytes, and goes on at a round time after its nodes have started. So it has the same jitter in each run, until
// an election or a fault of its own takes a random time.

// seededIDs returns the random bytes of a simulation, or nil from make nightly on, which tries new ones.
func seededIDs(t testing.TB, seed uint64) io.Reader {
	if testscale.InNightly() {
		return nil
	}
	return &lockedReader{source: rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, t.Name(), seed)))}
}

type lockedReader struct {
	mu     sync.Mutex
	source io.Reader
}

func (r *lockedReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.source.Read(p)
}

// alignClock waits for a round time, to hide how long the first elections of a number of nodes have taken.
func (t *T) alignClock(nodes int) {
	step := 2 * time.Second
	if nodes == 1 {
		step = 100 * time.Millisecond
	}
	if t.Network != nil {
		time.Sleep(step - time.Since(epoch)%step)
	}
}
