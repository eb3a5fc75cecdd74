package testreceiver

import (
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/test/support/testwait"
)

// Slow is a handler that records each request, and accepts it after a pause. Half of the pauses are the longest, and
// the others are random.
type Slow struct {
	*Receiver
	longest atomic.Int64
}

// NewSlow returns a Slow with the given longest pause.
func NewSlow(longest time.Duration) *Slow {
	s := &Slow{Receiver: New(nil)}
	s.longest.Store(int64(longest))
	return s
}

// Hurry makes later requests get their answer at once.
func (s *Slow) Hurry() { s.longest.Store(0) }

func (s *Slow) ServeHTTP(_ http.ResponseWriter, req *http.Request) {
	s.Record(req)
	longest := s.longest.Load()
	testwait.Sleep(req.Context(), time.Duration(min(rand.N(2*longest+1), longest)))
}
