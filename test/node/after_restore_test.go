package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

func withOneShard(cfg *server.Config) { cfg.Shards = 1 }

// backUpUnread backs up and stops a cluster whose streams have written limits, and entries that nobody has read.
func backUpUnread(t *testnode.T, c *trio, url string) (dir string) {
	s := c.through()
	for _, name := range []string{"jobs", "pushed", "unwanted"} {
		s.put("streams/"+name, `{"retention_max_age": "600s"}`)
	}
	s.put("streams/capped", `{"retention_maxlen": 2}`)
	s.put("subscriptions/workers", `{"stream": "jobs"}`)
	s.put("subscriptions/capped", `{"stream": "capped"}`)
	s.push("hook", url, "", `"stream": "pushed"`)
	s.fill("jobs", 3)
	s.fill("unwanted", 3)
	dir = t.Backup(s.node().cluster)
	c.StopAll()
	return dir
}

func TestResumeSparesUnreadEntriesForADay(t *testing.T) {
	for name, version := range map[string]uint32{"newest": newestVersion, "held at 14": 14} {
		t.Run(name, func(t *testing.T) {
			testscale.Check(t)
			t.Parallel()
			testnode.Simulate(t, func(t *testnode.T) {
				held := func(cfg *server.Config) { cfg.HoldUpgrade = version < newestVersion }
				r := newReceiver(t)
				dir := backUpUnread(t, startCluster(t, 1, withOneShard, held), r.URL)
				m, _ := t.Restore(dir, "new", held)
				s := newStreamer(t, m.Start())
				startAfter := func(d time.Duration) {
					pass(d)
					s = newStreamer(t, m.Start())
					pass(16 * time.Minute) // after a long stop, a single node distrusts its clock for a while
				}
				s.publish("pushed", "before the resume")
				s.fill("capped", 5)
				m.Stop()
				startAfter(2 * oneDay) // the day counts from the resume, and not from the restore
				s.operate(`"resume_cluster": {}`)
				s.awaitLength("unwanted", 0)
				s.arrives(r, "/hook", "before the resume")
				s.awaitLength("pushed", 0)
				wantSpared := func(when string) {
					expect(s, "the old entries "+when, s.stream("jobs").GetLength(), 3)
					expect(s, "the entries over the length "+when, s.stream("capped").GetLength(), 5)
				}
				pass(10 * time.Second)
				wantSpared("after the resume")
				expect(s, "the apply version", rest(s, &sealanev1.Cluster{}, "GET cluster", "").ApplyVersion, version)

				m.Stop()
				startAfter(23*time.Hour + 42*time.Minute)
				wantSpared("after a restart")
				expect(s, "the deliveries", len(s.take("workers", 1)), 1)
				pass(3 * time.Minute)
				expect(s, "the old entries after a day", s.stream("jobs").GetLength(), 0)
				expect(s, "the entries over the length after a day", s.stream("capped").GetLength(), 2)
			})
		})
	}
}

func TestNodeThatMissedTheResumeSparesUnreadEntries(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		old := startCluster(t, 1, func(cfg *server.Config) { cfg.Shards = 3 })
		s := old.through()
		s.put("streams/jobs", `{"retention_max_age": "600s", "partitions": 3}`)
		s.put("streams/unwanted", `{"retention_max_age": "1s", "partitions": 3}`)
		s.put("subscriptions/workers", `{"stream": "jobs"}`)
		s.fill("jobs", 30)
		dir := t.Backup(s.node().cluster)
		old.StopAll()
		pass(time.Hour)
		m, _ := t.Restore(dir, "n1")
		c := &trio{t.NewCluster(0), t}
		c.Machines["n1"] = m
		c.Start("n1")
		c.Join("n2", "n1")
		c.Join("n3", "n1")
		c.until(t.Context(), "n1", "all voters", replicated(3))
		c.Stop("n3")
		c.through("n1").operate(`"resume_cluster": {}`)
		c.Start("n3")
		s = c.through("n3")
		s.until("n3 leads a shard", func() bool {
			return slices.ContainsFunc(partsOf(c.Node("n3")).Groups.Shards(), func(sh *group.Shard) bool { return sh.Ref.Leads() })
		})
		s.fill("unwanted", 30)
		s.awaitLength("unwanted", 0) // so every leader trims
		pass(10 * time.Second)
		expect(s, "the old entries", s.stream("jobs").GetLength(), 30)
	})
}

// Every cluster starts on day 0, has its restored point on day 1, is restored on day 3, and is resumed on day 5.
func TestUsageAfterARestore(t *testing.T) {
	for _, kind := range []string{"backup", "newest point", "earlier point"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			testnode.Simulate(t, func(t *testnode.T) {
				at, url := t.NewLocation(), newReceiver(t).URL
				c := &archived{trio: startCluster(t, 1, withOneShard, at.Continuous), Location: at, t: t}
				s := c.through()
				busy := s.signUp("busy", url, "")
				s.signUp("idle", url, "")
				s.sendPairs(1, busy...)
				s = c.restartAfter(oneDay)
				s.sendPairs(2, busy...)
				c.awaitArchive("n1")
				from, goal := at.Path, backup.Goal{}
				switch kind {
				case "backup":
					from = t.Backup(s.node().cluster)
				case "earlier point":
					goal.Until = time.Now()
				}
				if kind != "newest point" {
					s = c.restartAfter(oneDay)
					s.sendPairs(4, busy...)
					s.sendPairs(1, s.signUp("later", url, "")...)
					c.awaitArchive("n1")
				}
				c.StopAll()
				pass(oneDay)
				if kind == "newest point" {
					pass(oneDay)
				}

				m, _ := t.RestoreTo(from, goal, "new")
				restartOnTheNextDay := func() {
					m.Stop()
					pass(oneDay)
					s = newStreamer(t, m.Start())
				}
				s = newStreamer(t, m.Start())
				want := map[string]string{
					"busy": "COMPLETE:1 PARTIAL:2 UNKNOWN:0 PARTIAL:0 COMPLETE:1 COMPLETE:3",
					"idle": "COMPLETE:0 PARTIAL:0 UNKNOWN:0 PARTIAL:0 COMPLETE:0 COMPLETE:0",
					"new":  "COMPLETE:0 COMPLETE:0 COMPLETE:0 COMPLETE:0 COMPLETE:0 COMPLETE:0",
				}
				if kind == "earlier point" {
					s.operate(`"repeat_changes": {}`)
					want["later"] = "COMPLETE:0 COMPLETE:0 PARTIAL:0 PARTIAL:0 COMPLETE:0 COMPLETE:0"
				}
				s.signUp("new", url, "")
				restartOnTheNextDay()
				s.publish("events", "{}", busy...)
				restartOnTheNextDay()
				s.operate(`"resume_cluster": {}`)
				s.sendPairs(3, busy...)

				const list = "GET histories?all_namespaces=true"
				have := map[string]string{}
				for _, h := range rest(s, &sealanev1.ListHistoriesResponse{}, list, "").Histories {
					var days []string
					for _, day := range h.Periods[len(h.Periods)-6:] {
						days = append(days, fmt.Sprint(day.Coverage, ":", day.GetUsage().GetPublished()))
					}
					have[h.Namespace] = strings.Join(days, " ")
				}
				delete(have, "default")
				s.equal("the coverage and the events of each day", have, want)
			})
		})
	}
}
