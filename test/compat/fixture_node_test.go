package compat

import (
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// prepareNode copies or restores the fixture's data, and returns a machine that opens it.
//
// The data has the date and the ports of its recording: its messages would expire, and its destinations name addresses
// that may be taken. So the node runs in this process, on a clock that goes on from the recording, and reaches its
// destinations through a proxy that knows where they are now.
func (s *session) prepareNode() *testnode.Machine {
	t := s.t
	machine := testnode.OnSockets(t).NewMachine(nodeID, testnode.DefaultSizes)
	cfg := &machine.Config
	cfg.DataDir = filepath.Join(t.TempDir(), nodeID)
	cfg.ClusterKey = s.path("cluster.keys")
	cfg.DrainTimeout = 100 * time.Millisecond
	cfg.MinFreeBytes = 192 << 20
	cfg.CacheBytes = 32 << 20
	now := s.Written
	if s.backup {
		// A backup suspends retention for 100 seconds, and its data keeps that hold. The test need not wait for it.
		now = now.Add(2 * time.Minute)
		s.restore(backup.RestoreOptions{DataDir: cfg.DataDir, NodeID: nodeID, Now: now, Logger: machine.Log})
	} else {
		must(t, os.CopyFS(cfg.DataDir, os.DirFS(s.path("data"))))
	}
	cfg.Seams.Clock = resumedClock{from: now, began: time.Now()}

	routes := map[string]string{s.Receiver: s.receiver.Address()}
	if s.version.Has(rules.Streams) {
		state := t.TempDir()
		must(t, os.CopyFS(state, os.DirFS(s.path("kafka"))))
		s.kafka, routes[s.Kafka] = startKafka(t, state, s.Kafka)
	}
	cfg.EgressProxy = startProxy(t, routes)
	return machine
}

// restore restores the newest point of the fixture's data.
func (s *session) restore(o backup.RestoreOptions) {
	point, err := backup.FindPoint(step(s.t), s.path("data"), backup.Goal{}, nil)
	must(s.t, err)
	restored, err := point.Restore(step(s.t), o)
	must(s.t, err)
	if s.archive && (restored.Replayed == nil || restored.Replayed.Rounds < 2) {
		s.t.Fatalf("the restore has replayed %+v, want several rounds", restored.Replayed)
	}
}

// resumedClock runs at the machine's pace, from another date.
type resumedClock struct{ from, began time.Time }

func (c resumedClock) Read() (time.Duration, policy.Time) {
	passed := time.Since(c.began)
	return passed, policy.Time(c.from.Add(passed).UnixNano())
}

// startProxy returns the URL of an egress proxy that connects each key of routes to its value, and refuses all else.
func startProxy(t *testing.T, routes map[string]string) string {
	proxy := httptest.NewServer(testreceiver.Proxy(func(_ context.Context, address string) (net.Conn, error) {
		target, ok := routes[address]
		if !ok {
			return nil, fmt.Errorf("no route to %s", address)
		}
		return net.Dial("tcp", target)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// startKafka starts a broker on a free port, and returns that address. The broker keeps its state in a directory,
// because a lane refuses a topic whose ID has changed. If advertised is not empty, it tells clients that address.
func startKafka(t *testing.T, state, advertised string) (*kfake.Cluster, string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	address := listener.Addr().String()
	if advertised != "" {
		listener = advertisingListener{listener, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(advertised))}
	}
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.DataDir(state),
		kfake.ListenFn(func(string, string) (net.Listener, error) { return listener, nil }))
	must(t, err)
	t.Cleanup(kafka.Close)
	return kafka, address
}

type advertisingListener struct {
	net.Listener
	advertised net.Addr
}

func (l advertisingListener) Addr() net.Addr { return l.advertised }
