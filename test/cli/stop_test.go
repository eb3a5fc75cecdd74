package cli

import (
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// stopRun is three nodes with the log archive and otherwise default settings, under a load with slow requests.
type stopRun struct {
	t        *testing.T
	nodes    realnode.Cluster
	location string
	flags    []string
	receiver *testreceiver.Slow
	load     *testapi.Load
}

func startStopRun(t *testing.T, longest time.Duration) *stopRun {
	r := &stopRun{t: t, location: t.TempDir(), receiver: testreceiver.NewSlow(longest)}
	keys := filepath.Join(t.TempDir(), "cluster.keys")
	realnode.Run(t, realnode.Command(t, "secret", "new-key", keys))
	r.flags = []string{"--shards=16", "--cluster-key", keys, "--backup-to", r.location, "--backup-continuous"}
	server := httptest.NewServer(r.receiver)
	t.Cleanup(server.Close)
	r.nodes = realnode.StartCluster(t, 3, r.flags...)
	api := r.api()
	api.Define(`{"name": "slow", "lane": {"spread": 6}, "http": {"url": %q}}`, server.URL)
	api.AwaitStatus("the archive has a base", func(s *sealanev1.Cluster) bool { return s.RecoveryPoint.GetContinuous() })
	r.load = testapi.NewLoad(t, 100*time.Millisecond)
	r.load.MayFail = true
	for _, n := range r.nodes {
		r.load.Add(n.Dial(client.Options{Static: true, RetryFor: time.Second}), "slow")
	}
	r.receiver.Await(t, 20, testreceiver.Any)
	return r
}

func (r *stopRun) api() testapi.Caller {
	return testapi.New(r.t, r.nodes.Dial(client.Options{RetryFor: testwait.Limit}))
}

// stop sends SIGTERM to some nodes, with a pause between them, and waits until all have exited.
func (r *stopRun) stop(apart time.Duration, nodes ...*realnode.Node) {
	var exits sync.WaitGroup
	for i, n := range nodes {
		if i > 0 {
			testwait.Sleep(r.t.Context(), apart)
		}
		began := time.Now()
		check(r.t, n.Signal(syscall.SIGTERM))
		exits.Go(func() {
			if err := n.AwaitEnd(testwait.Context(r.t, time.Minute)); err != nil {
				r.t.Errorf("%s has not stopped in the time that the service files allow: %v", n.ID, err)
			}
			r.t.Logf("%s stopped in %s", n.ID, time.Since(began).Round(10*time.Millisecond))
		})
	}
	exits.Wait()
}

// audit checks the archive of the stopped cluster, and then its ledger after a restart.
func (r *stopRun) audit() {
	t := r.t
	sent := r.load.Stop()
	r.receiver.Hurry()
	restored := realnode.New(t, r.flags...)
	realnode.Run(t, realnode.Command(t, "backup", "restore", r.location, "--data-dir", restored.Dir, "--node-id", restored.ID))
	restored.Start()
	have := map[string]bool{}
	all := &sealanev1.ListMessagesRequest{PageSize: 1000}
	for m, err := range restored.Dial(client.Options{RetryFor: testwait.Limit}).Messages(t.Context(), all) {
		check(t, err)
		have[m.Id] = true
	}
	restored.Stop()
	if lost := slices.DeleteFunc(slices.Clone(sent), func(m testapi.Sent) bool { return have[m.MessageID] }); len(lost) > 0 {
		t.Errorf("the archive lacks %d of %d acknowledged messages", len(lost), len(sent))
	}

	r.nodes.Start()
	if unknown := r.api().AwaitSettled(sent); unknown > 0 {
		t.Errorf("%d of %d messages have an UNKNOWN attempt", unknown, len(sent))
	}
	// No request is in flight now, so no node may wait.
	for _, n := range r.nodes {
		r.stop(0, n)
		if strings.Contains(n.Output(), "waiting for requests") {
			t.Errorf("an idle node has waited:\n%s", n.Output())
		}
	}
}

// The archive's writer, n1, stops last.
func TestStopOfAllNodes(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	r := startStopRun(t, 3*time.Second)
	for _, n := range slices.Backward(r.nodes) {
		r.stop(0, n)
	}
	r.audit()
}

// The requests take up to 13 s of their timeout of 15 s.
func TestStopInEveryOrder(t *testing.T) {
	testscale.Nightly(t)
	cases := map[string]func(*stopRun){
		"together": func(r *stopRun) { r.stop(0, r.nodes...) },
		"rolling restart": func(r *stopRun) {
			for _, n := range r.nodes {
				r.stop(0, n)
				n.Start()
				r.api().AwaitStatus("the cluster is healthy", testapi.Healthy)
			}
			r.stop(0, r.nodes...)
		},
	}
	for _, order := range []string{"123", "132", "213", "231", "312", "321"} {
		ordered := func(r *stopRun) (nodes []*realnode.Node) {
			for _, digit := range order {
				nodes = append(nodes, r.nodes[digit-'1'])
			}
			return nodes
		}
		cases[order+" overlapping"] = func(r *stopRun) { r.stop(1500*time.Millisecond, ordered(r)...) }
		cases[order+" in turn"] = func(r *stopRun) {
			for _, n := range ordered(r) {
				r.stop(0, n)
			}
		}
	}
	// The cases mostly wait, so more of them run at once than t.Parallel would allow on a small machine.
	slots := make(chan struct{}, 4)
	var running sync.WaitGroup
	for name, stop := range cases {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) {
				r := startStopRun(t, 13*time.Second)
				stop(r)
				r.audit()
			})
		})
	}
	running.Wait()
}
