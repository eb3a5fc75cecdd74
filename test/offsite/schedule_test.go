package offsite

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// schedule returns the flags for scheduled backups without the log archive.
func schedule(to, every, keep string) []string {
	return []string{"--backup-to", to, "--backup-every", every, "--backup-keep", keep, "--backup-continuous=false"}
}

// awaitBackup waits until a node has heard of a good backup, after which it takes none that is not due.
func awaitBackup(t *testing.T, n *realnode.Node) {
	t.Helper()
	testwait.Until(t, n.ID+" knows of a backup", func() bool {
		metrics := n.Metrics()
		age, hasAge := metrics["sealane_backup_age_seconds"]
		running, hasRunning := metrics["sealane_backup_running"]
		return hasAge && age >= 0 && !math.IsInf(age, 1) && hasRunning && running == 0
	})
}

// Each node has a directory of its own, so only the cluster can tell a node that no backup is due.
func TestRestartsAndNewLeadersAddNoBackup(t *testing.T) {
	t.Parallel()
	dir, nodes := t.TempDir(), realnode.NewCluster(t, 3)
	for _, n := range nodes {
		n.Flags = append(n.Flags, schedule(filepath.Join(dir, n.ID), "1h", "5")...)
	}
	nodes.Start()
	for _, n := range nodes {
		awaitBackup(t, n)
	}
	for _, n := range nodes {
		n.Stop()
		n.Start()
		awaitBackup(t, n)
	}
	if taken, _ := filepath.Glob(filepath.Join(dir, "*", "*")); len(taken) != 1 {
		t.Errorf("backups: %v, want one", taken)
	}
}

func TestRollingChangeOfLocationTakesABackupAtOnce(t *testing.T) {
	t.Parallel()
	s, dir := &store{t: t}, t.TempDir()
	before, after := filepath.Join(dir, "before"), filepath.Join(dir, "after")
	nodes := realnode.NewCluster(t, 3)
	nodes.Start(schedule(before, "1h", "5")...)
	for _, n := range slices.Backward(nodes) {
		awaitBackup(t, n)
		n.Stop()
		n.Start(schedule(after, "1h", "5")...)
	}
	awaitBackup(t, nodes[0])
	if all := s.list(after, backup.Complete); len(all) != 1 {
		t.Fatalf("the new location has %v, want one backup", all)
	}

	nodes[0].Stop()
	must(t, os.RemoveAll(after))
	nodes[0].Start(schedule(after, "1h", "5")...)
	awaitBackup(t, nodes[0])
	if all := s.list(after, backup.Complete); len(all) != 1 {
		t.Errorf("the emptied location has %v, want one backup", all)
	}
}

// A supervisor restarts a node whose data directory is gone, and so founds an empty cluster.
func TestEmptyClusterDoesNotPassForTheNewestBackup(t *testing.T) {
	t.Parallel()
	s, dir := &store{t: t}, t.TempDir()
	flags := schedule(dir, "1h", "1")
	lost := s.startNode(flags...)
	awaitBackup(t, lost)
	lost.Stop()
	empty := s.startNode(flags...)
	awaitBackup(t, empty)
	empty.Stop()
	all := s.list(dir, backup.Complete)
	if len(all) != 2 || !regexp.MustCompile("other clusters.*"+all[0].Incarnation).MatchString(empty.Output()) {
		t.Fatalf("backups: %v, want two and a warning:\n%s", all, empty.Output())
	}
	restored := realnode.New(t)
	both := "(?s)KiB.*" + path.Base(all[0].Location) + ".*KiB.*" + path.Base(all[1].Location) + ".*2 clusters"
	s.refused(both, nil, "backup", "verify", dir)
	s.refused(both, nil, "backup", "restore", dir, "--data-dir", restored.Dir)

	must(t, os.RemoveAll(all[1].Location))
	s.run("backup", "restore", dir, "--data-dir", restored.Dir, "--node-id", restored.ID)
	restored.Start(flags...)
	s.run("cluster", "resume", "--reason", "test", "--addr", restored.GRPC)
	awaitBackup(t, restored)
	if out := s.run("backup", "verify", dir); !strings.Contains(out, s.list(dir, backup.Complete)[1].ID) {
		t.Errorf("the restored cluster's backup was not chosen:\n%s", out)
	}
}

func TestAnotherNodeStepsIn(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	nodes := realnode.NewCluster(t, 3, schedule(at("prod"), "1s", "1000")...)
	for _, n := range nodes {
		s.attach(n)
	}
	nodes[0].Env = append(nodes[0].Env, "AWS_ACCESS_KEY_ID=OTHER")
	nodes.Start()
	took := func(n *realnode.Node) int { return strings.Count(n.Output(), "a scheduled backup is complete") }
	testwait.Until(t, "n2 steps in for a node with a wrong key", func() bool { return took(nodes[1]) >= 2 })
	nodes[1].Kill()
	before := took(nodes[2])
	testwait.Until(t, "n3 steps in for a node that is down", func() bool { return took(nodes[2]) >= before+2 })

	all := s.list(at("prod"), backup.Complete)
	if len(all) < 4 {
		t.Errorf("%d backups, want at least 4", len(all))
	}
	for i := 1; i < len(all); i++ {
		if gap := all[i].Began.Sub(all[i-1].Began); gap < time.Second {
			t.Errorf("%s began %s after the one before, when it was not due", all[i].Location, gap)
		}
	}
}

func TestWrongBucketIsReportedAndRetried(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	n := s.startNode(schedule("s3://later", "1s", "1")...)
	n.Await(t, "NoSuchBucket")
	metrics := n.Metrics()
	if age := metrics["sealane_backup_age_seconds"]; !math.IsInf(age, 1) || metrics["sealane_backup_failures_total"] < 1 {
		t.Errorf("the age is %v, or no failure was counted", age)
	}
	must(t, s.makeBucket("later"))
	awaitBackup(t, n)
}

func TestKilledUploadIsNoBackupAndIsRemoved(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	n := s.startNode()
	fill(t, n)
	s.run("backup", "create", at("prod/by-hand"), "--addr", n.GRPC)
	s.put("prod/scheduled-20200101T000000.000Z-0123456789abcdef/MANIFEST.new", []byte("of another cluster"))
	s.put("prod/notes.txt", []byte("of somebody else"))
	foreign := s.keys("prod/")
	n.Stop()
	n.Start(schedule(at("prod"), "1h", "1")...)
	awaitBackup(t, n)
	good := s.list(at("prod"), backup.Complete)[1]
	n.Stop()

	stalled := s.stallSecondPart()
	n.Start(schedule(at("prod"), "1s", "1")...)
	testwait.Until(t, "the upload stalls", stalled.Load)
	n.Kill()
	complete, unfinished := s.list(at("prod"), backup.Complete), s.list(at("prod"), backup.Unfinished)
	if len(complete) != 2 || complete[1] != good || len(unfinished) != 2 || s.uploads() != 1 {
		t.Fatalf("after the kill: %v, %v, %d uploads", complete, unfinished, s.uploads())
	}
	if out := s.run("backup", "verify", at("prod")); !strings.Contains(out, good.ID) {
		t.Errorf("the newest backup is not %s:\n%s", good.ID, out)
	}
	rehearsal := s.checkRestore(at("prod"), schedule(at("prod"), "1s", "1")...)

	n.Start(schedule(at("prod"), "1s", "1")...)
	n.Await(t, "an old backup was removed")
	n.Stop()
	rehearsal.Stop()
	complete = s.list(at("prod"), backup.Complete)
	newest := complete[len(complete)-1]
	if newest.Incarnation != good.Incarnation || strings.Contains(rehearsal.Output(), "a scheduled backup begins") {
		t.Errorf("a restored cluster took a backup before it was resumed")
	}
	keys := s.keys("prod/")
	for _, key := range keys {
		if in := at(path.Dir(key)); in == good.Location || in == unfinished[1].Location {
			t.Errorf("%s is left", key)
		}
	}
	for _, key := range foreign {
		if !slices.Contains(keys, key) {
			t.Errorf("%s was removed", key)
		}
	}
	if s.uploads() != 0 {
		t.Errorf("%d uploads are left", s.uploads())
	}
}

// A versioned bucket goes on listing the folder of a removed backup, which holds delete markers.
func TestRemovedBackupsCostNothing(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	var mu sync.Mutex
	removed := map[string]bool{} // the folders whose manifest was deleted
	var backups []int            // the number of requests since the last backup, for each
	requests := 0
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		mu.Lock()
		defer mu.Unlock()
		key, prefix := strings.TrimPrefix(r.URL.Path, "/"+bucket+"/"), r.URL.Query().Get("prefix")
		requests++
		if path.Base(key) == backup.ManifestName && r.Method == http.MethodPut {
			backups = append(backups, requests)
			requests = 0
		}
		if path.Base(key) == backup.ManifestName && r.Method == http.MethodDelete {
			removed[path.Dir(key)+"/"] = true
		}
		if prefix != "versioned/" {
			server.ServeHTTP(w, r)
			return
		}
		listing, markers := httptest.NewRecorder(), ""
		r.Header.Del("Accept-Encoding")
		server.ServeHTTP(listing, r)
		for folder := range removed {
			if !strings.Contains(listing.Body.String(), path.Base(folder)) {
				markers += "<CommonPrefixes><Prefix>" + folder + "</Prefix></CommonPrefixes>"
			}
		}
		const end = "</ListBucketResult>"
		fmt.Fprint(w, strings.Replace(listing.Body.String(), end, markers+end, 1))
	})
	n := s.startNode(schedule(at("versioned"), "1s", "1")...)
	testwait.Until(t, "twelve backups", func() bool { return strings.Count(n.Output(), "a scheduled backup is complete") >= 12 })
	n.Stop()
	mu.Lock()
	defer mu.Unlock()
	if len(removed) < 10 || backups[11] > backups[3] {
		t.Errorf("%d backups were removed, with these requests for each new one: %v", len(removed), backups)
	}
}

func TestInvitedNodesTakeOverTheBackups(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	dir := t.TempDir()
	site := realnode.InitCluster(t, 3, "--set", "backup-to="+dir, "--set", "backup-keep=3", "--set", "shards=2")
	settings, err := os.ReadFile(site.Nodes[2].Config)
	must(t, err)
	if !regexp.MustCompile(`backup-keep: "3"\nbackup-to: ` + regexp.QuoteMeta(dir)).Match(settings) {
		t.Errorf("the settings of n3:\n%s", settings)
	}
	site.Nodes[0].Kill()
	written := regexp.MustCompile(`recovery point: .*log archive, round \S+ by node n[23]`)
	testwait.Until(t, "another node writes the archive", func() bool {
		status, _ := site.Command("cluster", "status").Output() // the exit code only says that n1 is down
		return written.Match(status)
	})

	without := site.Add(site.Binary)
	site.Init(without, "--set", "backup-to=")
	if settings, _ := os.ReadFile(without.Config); strings.Contains(string(settings), "backup-keep") {
		t.Errorf("the settings of a node that takes no backups:\n%s", settings)
	}
}
