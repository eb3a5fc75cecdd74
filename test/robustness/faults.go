package robustness

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/test/support/testapi"
)

// Faults controls the faults injected into one node of the fault build. It remembers them, so that they can be applied
// again after a restart.
type Faults struct {
	address string
	client  *http.Client

	mu   sync.Mutex
	spec fault.Spec
	held bool // the process is paused and cannot answer

	clockMoved atomic.Bool // now or at any earlier time
}

// NewFaults makes the control of one node.
func NewFaults(s *Site) *Faults {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return s.Dial(ctx, address) }
	return &Faults{address: s.Faults, client: &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// Set changes the faults. If the node is not running, they take effect with Renew.
func (f *Faults) Set(ctx context.Context, change func(*fault.Spec)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.spec)
	if f.spec.Clock != (fault.Wall{}) {
		f.clockMoved.Store(true)
	}
	return f.put(ctx)
}

// Link changes the faults on the connections to one peer address.
func (f *Faults) Link(ctx context.Context, peer string, change func(*fault.Link)) error {
	return f.Set(ctx, func(s *fault.Spec) {
		if s.Links == nil {
			s.Links = map[string]fault.Link{}
		}
		k := s.Links[peer]
		change(&k)
		if s.Links[peer] = k; k == (fault.Link{}) {
			delete(s.Links, peer)
		}
	})
}

// Renew applies the faults again to a restarted node.
func (f *Faults) Renew(ctx context.Context) error { return f.Set(ctx, func(*fault.Spec) {}) }

// Hold defers changes until Release, because the process is about to be paused.
func (f *Faults) Hold() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held = true
}

// Release sends the deferred changes to the resumed process.
func (f *Faults) Release(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held = false
	return f.put(ctx)
}

// Forget drops the faults without telling the node, which is about to be restarted.
func (f *Faults) Forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.spec = fault.Spec{}
}

// putTries is how often a node's endpoint is tried. A paused process or a busy machine may make a call time out.
const putTries = 4

func (f *Faults) put(ctx context.Context) (err error) {
	if f.held {
		return nil
	}
	for range putTries {
		if err = f.putOnce(ctx); err == nil || ctx.Err() != nil {
			return err
		}
	}
	return err
}

func (f *Faults) putOnce(ctx context.Context) error {
	b, err := json.Marshal(f.spec)
	if err != nil {
		return err
	}
	_, err = f.rest().Call(ctx, http.MethodPut, "/", string(b))
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil // the node is down; Renew applies the faults when it is back
	}
	return err
}

func (f *Faults) rest() testapi.REST {
	return testapi.REST{URL: "http://" + f.address, Client: f.client}
}

// Counts returns how often each fault has fired in the current process.
func (f *Faults) Counts(ctx context.Context) (map[string]uint64, error) {
	text, err := f.rest().Call(ctx, http.MethodGet, "/", "")
	if err != nil {
		return nil, err
	}
	var report fault.Report
	if err := json.Unmarshal([]byte(text), &report); err != nil {
		return nil, err
	}
	return report.Counts, nil
}
