package brokers

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	tonats "github.com/sealane/sealane/internal/delivery/nats"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// natsProgram names the server of the tests that use natsServers. Without it, they run the one that is linked in.
var natsProgram = os.Getenv("SEALANE_TEST_NATS")

// natsServers is one server or a cluster, with the stream ORDERS.
type natsServers struct {
	*natsBroker
	t        *testing.T
	config   jetstream.StreamConfig
	files    []string
	stoppers []func()
}

func startNATSServers(t *testing.T, count int, config jetstream.StreamConfig) *natsServers {
	if count > 1 && natsProgram == "" {
		t.Skip("elections are slow; see make test-servers")
	}
	t.Parallel()
	config.Replicas = count
	c := &natsServers{natsBroker: &natsBroker{}, t: t, config: config, stoppers: make([]func(), count)}
	c.spec = tonats.Spec{Subject: "orders.new", Stream: orders.Name}
	var routes []string
	for range count {
		c.spec.Servers, routes = append(c.spec.Servers, realnode.FreeAddress(t)), append(routes, realnode.FreeAddress(t))
	}
	for i, address := range c.spec.Servers {
		dir := t.TempDir()
		text := fmt.Sprintf("server_name: n%d\nlisten: %q\njetstream { store_dir: %q }\n", i, address, dir)
		if count > 1 {
			text += fmt.Sprintf("cluster { name: test, listen: %q, routes: [\"nats://%s\"] }\n", routes[i], strings.Join(routes, `", "nats://`))
		}
		c.files = append(c.files, filepath.Join(dir, "nats.conf"))
		check(os.WriteFile(c.files[i], []byte(text), 0o600))
		c.start(i)
	}
	urls := "nats://" + strings.Join(c.spec.Servers, ",nats://")
	var conn *nats.Conn
	c.insist("a server greets", func(context.Context) (err error) { // one that is starting may reset a connection
		conn, err = nats.Connect(urls, nats.Timeout(time.Minute), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
		return err
	})
	t.Cleanup(conn.Close)
	c.js = must(jetstream.New(conn))
	c.create(config)
	c.broker = &broker{
		kind: "nats", fields: fmt.Sprintf(`url: %q subject: "orders.new" stream: "ORDERS"`, urls), records: c.consume,
		open: func(n *endpoint.Network) delivery.Target { return tonats.Open(n, c.spec) },
	}
	c.settled()
	return c
}

func (c *natsServers) start(i int) {
	if natsProgram != "" {
		process := realnode.Background(c.t, exec.Command(programs.Find(c.t, natsProgram), "-c", c.files[i]))
		process.Await(c.t, "Server is ready")
		c.stoppers[i] = func() {
			check(process.Signal(syscall.SIGINT))
			<-process.Ended()
		}
		return
	}
	o := must(natsserver.ProcessConfigFile(c.files[i]))
	o.NoSigs = true
	c.stoppers[i] = startLinkedNATS(c.t, o).Shutdown
}

func (c *natsServers) restart(i int) {
	c.stoppers[i]()
	c.start(i)
	c.settled()
}

func (c *natsServers) restartAll() {
	for i := range c.files {
		c.restart(i)
	}
}

// insist repeats a request that an election may swallow.
func (c *natsServers) insist(what string, request func(context.Context) error) {
	c.t.Helper()
	testwait.NoError(c.t, what, func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
		defer cancel()
		return request(ctx)
	})
}

func (c *natsServers) create(config jetstream.StreamConfig) {
	c.insist("the stream is created", func(ctx context.Context) error {
		_, err := c.js.CreateStream(ctx, config)
		return err
	})
}

func (c *natsServers) limitTo(messages int64) {
	c.config.MaxMsgs = messages
	c.insist("the stream is updated", func(ctx context.Context) error {
		_, err := c.js.UpdateStream(ctx, c.config)
		return err
	})
}

// settled waits until the stream has a leader and all replicas are current.
func (c *natsServers) settled() *jetstream.StreamInfo { return c.info(orders.Name) }

func (c *natsServers) info(stream string) (info *jetstream.StreamInfo) {
	c.insist("the stream is available", func(ctx context.Context) error {
		s, err := c.js.Stream(ctx, stream)
		if err != nil {
			return err
		}
		if info = s.CachedInfo(); info.Config.Replicas == 1 {
			return nil
		}
		current := 0
		for _, r := range cmp.Or(info.Cluster, &jetstream.ClusterInfo{}).Replicas {
			if r.Current && info.Cluster.Leader != "" {
				current++
			}
		}
		if current < len(c.files)-1 {
			return fmt.Errorf("%d followers are current", current)
		}
		return nil
	})
	return info
}

func (c *natsServers) stepDown() {
	leader := c.settled().Cluster.Leader
	testwait.Until(c.t, "the stream has another leader", func() bool {
		c.js.Conn().Request("$JS.API.STREAM.LEADER.STEPDOWN."+orders.Name, nil, 2*time.Second)
		return c.settled().Cluster.Leader != leader
	})
}
