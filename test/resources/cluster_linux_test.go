package resources

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	mib      = 1 << 20
	deadline = 20 * time.Minute
	// name is that of the destination, the stream and the subscription.
	name = "load"
)

var must = testcheck.NoError

// cluster is a set of nodes and a receiver. All calls go to the entry node.
type cluster struct {
	t      testing.TB
	ctx    context.Context
	nodes  realnode.Cluster
	entry  *realnode.Node // nil if the node is simulated
	client *client.Client
	url    string // of the REST API
	http   *http.Client

	receiver  *testreceiver.Receiver
	seen      map[string]bool // by accept alone
	delivered atomic.Int64    // without duplicates
	payloads  atomic.Int64    // handed out by nextPayload
}

// startCluster passes only addresses, the memory limit and the given flags. The limit 0 is the default.
func startCluster(t testing.TB, dir string, nodes, limit int, flags ...string) *cluster {
	lifetime := deadline
	if _, ok := t.(*testing.B); ok {
		lifetime = 2 * time.Hour // signing up the customers alone takes longer than a test may
	}
	ctx := testwait.Context(t, lifetime)
	c := &cluster{t: t, ctx: ctx, http: httpClient}
	c.startReceiver()
	c.nodes = realnode.NewCluster(t, nodes)
	for _, n := range c.nodes {
		n.Dir = filepath.Join(dir, n.ID)
		n.Flags = []string{c.nodes.Founders(), "--allow-loopback-destinations", fmt.Sprint("--memory-limit=", limit)}
		n.Flags = append(n.Flags, flags...)
		t.Cleanup(func() {
			if !n.Running() {
				t.Errorf("%s has ended: %v", n.ID, n.Why())
			}
		})
	}
	c.nodes.Start()
	c.enterAt(c.nodes[0])
	return c
}

func (c *cluster) enterAt(n *realnode.Node) { c.dial(n, deadline) }

func (c *cluster) dial(n *realnode.Node, retryFor time.Duration) {
	c.entry = n
	c.url = "http://" + n.HTTP
	c.client = n.Dial(client.Options{RetryFor: retryFor, Static: true})
}

func (c *cluster) startReceiver() {
	c.seen = map[string]bool{}
	c.receiver = testreceiver.Start(c.t, c.accept)
	c.receiver.Keep(testreceiver.Nothing)
}

// accept is the receiver's script while it is up.
func (c *cluster) accept(q testreceiver.Request) int {
	c.seen[q.Header.Get("Webhook-Id")+q.Query] = true
	c.delivered.Store(int64(len(c.seen)))
	return http.StatusOK
}

// until repeats a step until it succeeds. Its limit is the cluster's, because a load at full scale takes minutes.
func (c *cluster) until(step func() error) {
	c.t.Helper()
	must(c.t, testwait.Poll(c.ctx, func() error {
		err := step()
		if err != nil && c.entry != nil && !c.entry.Running() {
			c.t.Fatal(err)
		}
		return err
	}))
}

// define creates the destination and the stream, spread over the given number of shards.
func (c *cluster) define(spread uint32) {
	c.until(func() error {
		_, err := c.client.Destinations().ApplyDestination(c.ctx, &sealanev1.ApplyDestinationRequest{
			Name: name, Destination: &sealanev1.Destination{
				Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: c.receiver.URL}},
				Lane:    &sealanev1.LaneLimits{Spread: spread, MaxInFlight: 256},
			},
		})
		if err == nil {
			_, err = c.client.Streams().ApplyStream(c.ctx, &sealanev1.ApplyStreamRequest{
				Name: name, Stream: &sealanev1.Stream{Partitions: spread},
			})
		}
		return err
	})
}

// timed returns how long something took, for the test's log.
func (c *cluster) timed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began).Round(time.Millisecond)
}

func (c *cluster) awaitDelivered(want int) {
	c.t.Helper()
	c.until(func() error {
		if got := c.delivered.Load(); got < int64(want) {
			return fmt.Errorf("%d of %d messages were delivered", got, want)
		}
		return nil
	})
}

// checkPeak compares the highest resident memory of each running node with a bound.
func (c *cluster) checkPeak(bound int) {
	c.t.Helper()
	var peaks []int
	for _, n := range c.nodes {
		peak := n.Usage(c.t).Peak
		if peaks = append(peaks, peak/mib); peak >= bound {
			c.t.Errorf("%s reached %d MiB, want less than %d", n.ID, peak/mib, bound/mib)
		}
	}
	c.t.Logf("peak resident MiB: %v", peaks)
}
