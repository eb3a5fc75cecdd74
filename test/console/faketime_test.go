package console

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
)

// simulation lets a real browser use a node that runs on fake time. Fake time stands still while anything in the
// simulation waits for the outside, so one goroutine there takes turns: it starts what has come in, and sleeps for a
// step. Channels that cross the border are made outside.
type simulation struct {
	jobs  chan func(*testnode.T)
	skips chan time.Duration
}

const simulationStep = 5 * time.Millisecond

// simulate begins at the real time, so that the browser's clock agrees with the node's.
func simulate(t *testing.T) *simulation {
	s := &simulation{jobs: make(chan func(*testnode.T)), skips: make(chan time.Duration)}
	now, steps := time.Now(), time.NewTicker(simulationStep)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		testnode.Simulate(t, func(t *testnode.T) {
			pass(time.Until(now))
			var running sync.WaitGroup
			defer running.Wait()
			for {
				select {
				case <-stop:
					return
				case job := <-s.jobs:
					running.Go(func() { job(t) })
				case d := <-s.skips:
					pass(d)
				case <-steps.C:
					pass(simulationStep)
				}
			}
		})
	}()
	t.Cleanup(func() {
		close(stop)
		<-stopped
		steps.Stop()
	})
	return s
}

// pass lets fake time go by. It is called only inside the simulation.
func pass(d time.Duration) { <-time.After(d) }

// skip lets fake time pass at once.
func (s *simulation) skip(d time.Duration) {
	s.skips <- d
	s.do(func(*testnode.T) {}) // it begins once the time has passed
}

// do runs a function inside the simulation, and waits for it.
func (s *simulation) do(job func(*testnode.T)) {
	done := make(chan struct{})
	s.jobs <- func(t *testnode.T) {
		defer close(done)
		job(t)
	}
	<-done
}

// forward passes a request to a URL inside the simulation.
func (s *simulation) forward(w http.ResponseWriter, r *http.Request, url string) {
	body, _ := io.ReadAll(r.Body) // the browser may have left
	answer := httptest.NewRecorder()
	s.do(func(t *testnode.T) {
		inner := must(http.NewRequest(r.Method, url, bytes.NewReader(body)))
		inner.Header, inner.Close = r.Header, true
		resp, err := t.Transport().RoundTrip(inner)
		if err != nil {
			http.Error(answer, err.Error(), http.StatusBadGateway)
			return
		}
		defer resp.Body.Close()
		maps.Copy(answer.Header(), resp.Header)
		answer.WriteHeader(resp.StatusCode)
		_, _ = io.Copy(answer, resp.Body) // a short body shows in the browser
	})
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	_, _ = answer.Body.WriteTo(w)
}
