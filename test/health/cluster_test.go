package health

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/server/secret"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

var three = []string{"n1", "n2", "n3"}

// cluster is three machines, each with a disk, a key file and perhaps a proxy that a test can break.
type cluster struct {
	*testnode.Cluster
	t       *testnode.T
	http    *http.Client
	key     string
	syncs   map[string]*atomic.Int64 // how long a sync of the log takes on each machine
	proxies map[string]*proxy
}

// newCluster returns machines that have not started. With proxied set, each has an egress proxy of its own.
func newCluster(t *testnode.T, size int, proxied bool, change ...func(*server.Config)) *cluster {
	c := &cluster{
		t: t, http: &http.Client{Transport: t.Transport(), Timeout: 10 * time.Second}, key: secret.NewKey(),
		syncs: map[string]*atomic.Int64{}, proxies: map[string]*proxy{},
	}
	c.Cluster = t.NewCluster(size, append([]func(*server.Config){func(cfg *server.Config) { cfg.Shards = 0 }}, change...)...)
	for id, m := range c.Machines {
		m.Config.ClusterKey = filepath.Join(t.TempDir(), "keys")
		c.setKey(id, c.key)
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
	req, err := http.NewRequest(method, "http://"+c.Machines[id].Config.HTTPAddr+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s through %s: %s: %s", method, path, id, resp.Status, b)
	}
	return string(b), err
}

func (c *cluster) status(id string) *sealanev1.Cluster {
	c.t.Helper()
	out := &sealanev1.Cluster{}
	c.t.Must(c.call(id, "GET", "/v1/cluster", "", out))
	return out
}

// names returns the findings of a status as "kind node".
func names(s *sealanev1.Cluster) (out []string) {
	for _, f := range s.GetFindings() {
		out = append(out, strings.TrimSpace(f.GetKind()+" "+f.GetNodeId()))
	}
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
			if s := c.status(id); !slices.Contains(names(s), finding) {
				return fmt.Errorf("%s says %s: %q", id, s.GetHealth(), names(s))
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

// metric sums a series without labels over the running nodes.
func (c *cluster) metric(name string) (sum float64) {
	for id := range c.Nodes() {
		text, err := c.text(id, "GET", "/metrics", "")
		c.t.Must(err)
		_, rest, found := strings.Cut(text, "\n"+name+" ")
		var value float64
		if _, err := fmt.Sscan(rest, &value); err != nil || !found {
			c.t.Fatalf("%s has no %s: %v", id, name, err)
		}
		sum += value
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
	stop    context.CancelFunc
	hangs   atomic.Bool // it takes connections, and reads nothing from new ones
}

func (p *proxy) start() {
	process := p.t.Network.Boot("proxy at " + p.address)
	listener, err := process.Listen(p.address)
	p.t.Must(err)
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = func() {
		cancel()
		process.Kill(false)
		listener.Close()
	}
	p.t.Cleanup(p.stop)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if !p.hangs.Load() {
				go tunnel(ctx, conn, process.Dial)
			}
		}
	}()
}

func tunnel(ctx context.Context, conn net.Conn, dial func(context.Context, string) (net.Conn, error)) {
	defer conn.Close()
	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	if req.Method != http.MethodConnect {
		fmt.Fprint(conn, "HTTP/1.1 405 Method Not Allowed\r\n\r\n")
		return
	}
	far, err := dial(ctx, req.Host)
	if err != nil {
		fmt.Fprint(conn, "HTTP/1.1 502 Bad Gateway\r\n\r\n")
		return
	}
	defer far.Close()
	fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		_, _ = io.Copy(conn, far) // either end may close first
		conn.Close()
	}()
	_, _ = io.Copy(far, conn)
}
