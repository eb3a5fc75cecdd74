package offsite

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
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

func awaitArchive(t *testing.T, api testapi.Caller) {
	t.Helper()
	api.AwaitStatus("the archive has a base", func(s *sealanev1.Cluster) bool { return s.RecoveryPoint.GetContinuous() })
}

func TestDestroyedClusterLosesSeconds(t *testing.T) {
	t.Parallel()
	const promise = 10 * time.Second
	leaked, rotated := "whsec_"+strings.Repeat("A", 32), "whsec_"+strings.Repeat("B", 32)
	s, receiver, keys := startStore(t), testreceiver.Start(t, nil), filepath.Join(t.TempDir(), "cluster.keys")
	s.run("secret", "new-key", keys)
	flags := []string{"--backup-to", at("live"), "--cluster-key", keys, "--shards=4"}
	nodes := realnode.NewCluster(t, 3, flags...)
	for _, n := range nodes {
		s.attach(n)
	}
	nodes.Start()
	c := nodes.Dial(client.Options{RetryFor: testwait.Limit})
	api := testapi.New(t, c)
	sign := func(secret string) {
		api.Define(`{"name": "billing", "lane": {"spread": 4}, "http": {"url": %q, "signing": {"standard_webhooks": {"secret": {"value": %q}}}}}`,
			receiver.URL, secret)
	}
	sign(leaked)
	s.run("backup", "create", at("live/by-hand"), "--addr", nodes[1].GRPC) // every backup so far has the leaked secret
	awaitArchive(t, api)
	load := testapi.NewLoad(t, 5*time.Millisecond)
	for range 4 {
		load.Add(c, "billing")
	}
	sign(rotated)
	testwait.Sleep(t.Context(), testscale.Pick(promise+2*time.Second, time.Minute))

	// From here on nothing reaches the bucket, as if the nodes were gone. They are stopped after the load.
	s.inject(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	destroyed := time.Now()
	sent := load.Stop()
	for _, n := range nodes {
		n.Kill()
		must(t, os.RemoveAll(n.Dir))
	}
	s.fault.Store(nil)

	if out := s.run("backup", "list", at("live")); !regexp.MustCompile(`RESTORABLE FROM.*\n20\S+Z +20\S+Z +1-\d+ `).MatchString(out) {
		t.Errorf("the list has no span:\n%s", out)
	}
	if out := s.run("backup", "verify", at("live")); !regexp.MustCompile(`(?s)log archive: \d+ good rounds.*no problems`).MatchString(out) {
		t.Errorf("verify:\n%s", out)
	}
	n := s.attach(realnode.New(t, flags...))
	t.Log(s.run("backup", "restore", at("live"), "--data-dir", n.Dir, "--node-id", n.ID))
	n.Start()
	restored := n.Dial(client.Options{RetryFor: testwait.Limit})
	have := map[string]bool{}
	for m, err := range restored.Messages(t.Context(), &sealanev1.ListMessagesRequest{PageSize: 1000}) {
		must(t, err)
		have[m.Id] = true
	}
	lost := slices.DeleteFunc(slices.Clone(sent), func(m testapi.Sent) bool { return have[m.MessageID] })
	if len(lost) > 0 {
		behind := destroyed.Sub(lost[0].Ended)
		t.Logf("%d of %d messages are lost, the oldest from %s before the end", len(lost), len(sent), behind)
		if behind > promise {
			t.Errorf("a message is lost that was acknowledged %s before the end", behind)
		}
	}
	n.CLI("cluster", "resume", "--reason", "test", "--wait")
	testapi.New(t, restored).Send("billing", "after the restore")
	request := receiver.Await(t, 1, func(r testreceiver.Request) bool { return string(r.Body) == "after the restore" })[0]
	if request.SignedBy(rotated) != nil || request.SignedBy(leaked) == nil {
		t.Errorf("the restored cluster does not sign with the new secret alone: %v", request.Header)
	}
}

// startArchived starts three nodes under a light load, and waits until their archive has a base.
func (s *store) startArchived(prefix string) (realnode.Cluster, testapi.Caller) {
	nodes := realnode.NewCluster(s.t, 3, "--backup-to", at(prefix))
	for _, n := range nodes {
		s.attach(n)
	}
	nodes.Start()
	c := nodes.Dial(client.Options{RetryFor: testwait.Limit})
	api := testapi.New(s.t, c)
	api.Define(`{"name": "billing", "http": {"url": %q}}`, testreceiver.Start(s.t, nil).URL)
	awaitArchive(s.t, api)
	load := testapi.NewLoad(s.t, 200*time.Millisecond)
	load.Add(c, "billing")
	s.t.Cleanup(func() { load.Stop() })
	return nodes, api
}

func writesRound(r *http.Request) bool {
	return r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, ".round")
}

// The writer's request hangs until another node has written two rounds, and is then retried.
func TestFormerWriterOverwritesNoRound(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	nodes, _ := s.startArchived("hung")
	var writes atomic.Int32
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		// Whichever server this is, it has no conditional writes. Removing the header would break the signature.
		if r.Header.Get("If-None-Match") != "" {
			writeError(w, http.StatusNotImplemented, "NotImplemented")
			return
		}
		if !writesRound(r) || writes.Add(1) > 1 {
			server.ServeHTTP(w, r)
			return
		}
		for writes.Load() < 3 && t.Context().Err() == nil {
			testwait.Sleep(t.Context(), 100*time.Millisecond)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	testwait.Until(t, "two further rounds are written", func() bool { return writes.Load() >= 5 })
	s.run("backup", "verify", at("hung"))
	for _, n := range nodes {
		if strings.Contains(n.AllOutput(), "has a gap") {
			t.Errorf("the chain was broken:\n%s", n.AllOutput())
		}
	}
}

// Each request takes longer than the other nodes wait for a writer.
func TestSlowBucketKeepsItsWriter(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	s := startStore(t)
	_, api := s.startArchived("slow")
	_, writer, _ := strings.Cut(api.Status().RecoveryPoint.Detail, "by node ")
	var writes atomic.Int32
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		testwait.Sleep(r.Context(), 11*time.Second)
		server.ServeHTTP(w, r)
		if writesRound(r) {
			writes.Add(1)
		}
	})
	for round := range int32(2) {
		testwait.Until(t, "a round is written", func() bool { return writes.Load() > round })
	}
	if detail := api.Status().RecoveryPoint.Detail; !strings.HasSuffix(detail, "by node "+writer) {
		t.Errorf("node %s was the writer, and now: %s", writer, detail)
	}
	s.fault.Store(nil)
}

// Backups follow each other quickly here, so that rounds expire and listings begin at the floor.
func TestRoundsExpireInABucket(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	n := s.startNode(append(schedule(at("short"), "4s", "2"), "--backup-continuous")...)
	api := testapi.New(t, n.Dial(client.Options{RetryFor: testwait.Limit}))
	awaitArchive(t, api)
	fill(t, n) // its entries take more than one round
	testwait.Until(t, "the first rounds expire", func() bool {
		keys := fmt.Sprint(s.keys("short/"))
		return strings.Contains(keys, "/0.floor") && !strings.Contains(keys, "0000000001.round")
	})
	n.Stop()
	n.Start(append(schedule(at("short"), "1h", "2"), "--backup-continuous")...)
	awaitArchive(t, api)
	n.Stop()
	if strings.Contains(n.AllOutput(), "has a gap") {
		t.Errorf("the chain was broken:\n%s", n.AllOutput())
	}
	if out := s.run("backup", "drill", at("short"), "--scratch-dir", t.TempDir()); !strings.Contains(out, "no problems found") {
		t.Errorf("drill:\n%s", out)
	}
	s.checkRestore(at("short"))
	s.refused(`until is "14:05", want a time like`, nil, "backup", "verify", at("short"), "--until", "14:05")
	s.refused("until.* empty", nil, "backup", "verify", at("short"), "--until=")
	s.refused("exclude each other", nil, "backup", "verify", at("short"), "--until=1-1", "--before-operation=x")
}

func TestRestartsKeepTheAgeOfTheRecoveryPoint(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	nodes, api := s.startArchived("read-only")
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPut {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		server.ServeHTTP(w, r)
	})
	outage := 10 * time.Second
	if testscale.Full() {
		outage = 70 * time.Second
	}
	testwait.Sleep(t.Context(), outage)
	api.Send("billing", "in no round")
	before := api.Status().RecoveryPoint.Age.AsDuration()
	var restarted time.Time
	for i, n := range nodes {
		n.Stop()
		if i == 0 {
			restarted = time.Now()
		}
		n.Start()
	}
	// A node that counted from its own start would never report this age.
	api.AwaitStatus("the true age", func(now *sealanev1.Cluster) bool {
		age := now.RecoveryPoint.GetAge().AsDuration()
		return now.RecoveryPoint.GetContinuous() && age > time.Since(restarted)+before-2*time.Second
	})
	if outage > time.Minute {
		api.AwaitStatus("the finding", func(now *sealanev1.Cluster) bool {
			return slices.Contains(testapi.Findings(now), "archive_behind")
		})
	}
	s.fault.Store(nil)
}
