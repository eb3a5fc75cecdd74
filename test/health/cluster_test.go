package health

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

var three = []string{"n1", "n2", "n3"}

// cluster is three machines, each with a disk, a key file and perhaps a proxy that a test can break.
type cluster struct {
	*testnode.Cluster
	t       *testnode.T
	rest    map[string]testapi.REST
	key     string
	syncs   map[string]*atomic.Int64 // how long a sync of the log takes on each machine
	proxies map[string]*proxy
}

// newCluster returns machines that have not started. With proxied set, each has an egress proxy of its own.
func newCluster(t *testnode.T, size int, proxied bool, change ...func(*server.Config)) *cluster {
	c := &cluster{
		t: t, rest: map[string]testapi.REST{}, key: secret.NewKey(),
		syncs: map[string]*atomic.Int64{}, proxies: map[string]*proxy{},
	}
	c.Cluster = t.NewCluster(size, append([]func(*server.Config){testnode.DefaultShards}, change...)...)
	for id, m := range c.Machines {
		m.Config.ClusterKey = filepath.Join(t.TempDir(), "keys")
		c.setKey(id, c.key)
		c.rest[id] = t.REST(m.Config.HTTPAddr)
		c.rest[id].Client.Timeout = 10 * time.Second
		c.syncs[id] = &atomic.Int64{}
		m.Config.Seams.AfterLogSync = slowSyncs(c.syncs[id])
		if proxied {
			c.proxies[id] = &proxy{t: t, address: t.FreeAddress()}
			c.proxies[id].start()
			m.Config.EgressProxy = "http://" + c.proxies[id].address
		}
	}
	t.Cleanup(func() {
		for id := range c.Machines {
			c.syncs[id].Store(0)
		}
		t.Network.Heal()
	})
	return c
}

func (c *cluster) setKey(id, key string) {
	c.t.Must(os.WriteFile(c.Machines[id].Config.ClusterKey, []byte(key), 0o600))
}

func others(id string) []string {
	return slices.DeleteFunc(slices.Clone(three), func(o string) bool { return o == id })
}

// call makes a REST call through a node, and fills out from its response unless out is nil.
func (c *cluster) call(id, method, path, body string, out proto.Message) error {
	text, err := c.text(id, method, path, body)
	if err != nil || out == nil {
		return err
	}
	return protojson.Unmarshal([]byte(text), out)
}

func (c *cluster) text(id, method, path, body string) (string, error) {
	return c.rest[id].Call(context.Background(), method, path, body)
}

func (c *cluster) status(id string) *sealanev1.Cluster {
	c.t.Helper()
	out := &sealanev1.Cluster{}
	c.t.Must(c.call(id, "GET", "/v1/cluster", "", out))
	return out
}

// within polls once a second, and fails the test unless something holds within a limit from a moment. It returns how
// long that took.
func (c *cluster) within(since time.Time, limit time.Duration, what string, check func() error) time.Duration {
	c.t.Helper()
	for {
		err := check()
		took := time.Since(since)
		if err == nil && took <= limit {
			return took
		}
		if took > limit {
			c.t.Fatalf("%s, not within %s: %v", what, limit, err)
		}
		pause(time.Second)
	}
}

func pause(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// finds checks that the status through each of some nodes has a finding.
func (c *cluster) finds(finding string, through ...string) func() error {
	return func() error {
		for _, id := range through {
			if s := c.status(id); !slices.Contains(testapi.Findings(s), finding) {
				return fmt.Errorf("%s says %s: %q", id, s.GetHealth(), testapi.Findings(s))
			}
		}
		return nil
	}
}

// healthy checks that every running node is ready and knows no finding.
func (c *cluster) healthy() error {
	for id := range c.Nodes() {
		if s := c.status(id); s.GetHealth() != sealanev1.ClusterHealth_HEALTHY || len(s.GetFindings()) > 0 {
			return fmt.Errorf("%s says %s: %v", id, s.GetHealth(), s.GetFindings())
		}
		if err := c.call(id, "GET", "/readyz", "", nil); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) leads(through, id string) uint32 {
	for _, n := range c.status(through).GetNodes() {
		if n.GetId() == id {
			return n.GetLeading()
		}
	}
	return 0
}

// balanced checks that each of three nodes leads its share of the shards.
func (c *cluster) balanced() error {
	for _, n := range c.status("n1").GetNodes() {
		if n.GetLeading() < 5 {
			return fmt.Errorf("%s leads %d shards", n.GetId(), n.GetLeading())
		}
	}
	return nil
}

// metric sums a series over the running nodes.
func (c *cluster) metric(name string) float64 {
	sum, found := c.Metrics()[name]
	if !found {
		c.t.Fatalf("no node has the metric %s", name)
	}
	return sum
}

// slowSyncs returns the wait of a write for its disk. As in Pebble, one sync runs at a time, and covers the writes that
// came before it began. A change of the delay also applies to the sync that is running.
func slowSyncs(delay *atomic.Int64) func() {
	var begun atomic.Int64
	turn := make(chan struct{}, 1) // a wait for a mutex would stop fake time
	return func() {
		needed := begun.Load() + 1
		turn <- struct{}{}
		defer func() { <-turn }()
		if begun.Load() >= needed {
			return
		}
		begun.Add(1)
		for began := time.Now(); time.Since(began) < time.Duration(delay.Load()); {
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// proxy is an egress proxy that can be stopped and started at one address.
type proxy struct {
	t       *testnode.T
	address string
	stop    func()
	hangs   atomic.Bool // it takes connections, and answers no new request
}

func (p *proxy) start() {
	process := p.t.Network.Boot("proxy at " + p.address)
	listener, err := process.Listen(p.address)
	p.t.Must(err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.hangs.Load() {
			<-r.Context().Done()
			panic(http.ErrAbortHandler)
		}
		testreceiver.Proxy(process.Dial).ServeHTTP(w, r)
	})}
	server.DisableGeneralOptionsHandler = true // net/http would answer a node's probe while the proxy hangs
	p.stop = func() {
		process.Kill(false)
		server.Close()
	}
	p.t.Cleanup(p.stop)
	go server.Serve(listener)
}
