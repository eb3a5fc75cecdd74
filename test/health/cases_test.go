package health

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const day = 24 * time.Hour

func TestHiccupsCauseNoElection(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		l := c.startBalanced()
		l.start(three...)
		before := c.metric("sealane_leader_changes_total")
		for i := range testscale.Pick(3, 20) {
			pause(12*time.Second + time.Duration(i)*37*time.Millisecond)
			for _, id := range three[i%2:] {
				c.syncs[id].Store(int64(1500 * time.Millisecond))
			}
			pause(1500 * time.Millisecond)
			for _, id := range three {
				c.syncs[id].Store(0)
			}
			pause(3 * time.Second)
			between := func(change func(from, to string)) { // as if two nodes were paused
				for _, from := range three {
					for _, to := range others(from) {
						change(from, to)
					}
				}
			}
			between(t.Network.Hold)
			pause(time.Second)
			between(t.Network.Release)
			t.Must(c.healthy())
		}
		l.end()
		if changes := c.metric("sealane_leader_changes_total") - before; changes > 0 {
			t.Errorf("%v changes of leader", changes)
		}
		for _, m := range l.messages {
			t.Must(m.err)
		}
		l.audit(time.Now())
	})
}

// On fake time these are exact: the limits hold for the protocol, whatever the machine.
func TestLeaderIsReplaced(t *testing.T) {
	for name, limit := range map[string]time.Duration{"killed": 2 * time.Second, "silent": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := newCluster(t, 3, false)
				l := c.startBalanced()
				pause(130 * time.Millisecond)
				began := time.Now()
				if name == "killed" {
					c.Machines["n3"].Sever()
				} else {
					cutOff(c, "n3")
				}
				pause(100 * time.Millisecond)
				for shard := range shards {
					for l.submit("n1", shard, 0).err != nil {
						pause(20 * time.Millisecond)
					}
				}
				t.Logf("every shard accepts after %s", time.Since(began))
				if time.Since(began) > limit {
					t.Errorf("the limit is %s", limit)
				}
			})
		})
	}
}

func TestSlowNetwork(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false, func(cfg *server.Config) { cfg.ElectionTimeout = 8 * time.Second })
		l := c.startBalanced()
		before := c.metric("sealane_unplanned_elections_total")
		for _, from := range three {
			for _, to := range others(from) {
				t.Network.Slow(from, to, 300*time.Millisecond, 0)
			}
			t.Network.Sever(from, others(from)[0]) // new connections must be possible too
		}
		pause(5 * time.Second)
		l.start(three...)
		pause(30 * time.Second)
		l.end()
		t.Must(c.healthy())
		for _, m := range l.messages {
			t.Must(m.err)
		}
		l.audit(time.Now())
		if more := c.metric("sealane_unplanned_elections_total") - before; more > 0 {
			t.Errorf("%v elections at a round trip of 600 to 900 ms", more)
		}
	})
}

func TestRestartWithOneWrongClock(t *testing.T) {
	testscale.Nightly(t)
	for _, by := range []time.Duration{40 * day, 2 * time.Hour, -55 * 365 * day} {
		t.Run(by.String(), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := newCluster(t, 3, false)
				l := c.startBalanced()
				for shard := range shards {
					t.Must(l.submit("n2", shard, 90*time.Second).err)
				}
				c.StopAll()
				c.Machines["n1"].Clock.Step(by, 0)
				c.Start("n1", "n2")
				l.start("n2")
				pause(20 * time.Second)
				t.Must(c.finds("clocks_differ", "n2")())
				c.Start("n3")
				c.within(time.Now(), 30*time.Second, "the clock is named", c.finds("clock_wrong n1", three...))
				c.Machines["n1"].Clock.Correct()
				c.within(time.Now(), 2*time.Minute, "healthy", c.healthy)
				c.within(time.Now(), time.Minute, "it leads again", c.balanced)
				pause(5 * time.Second)
				l.end()
				l.audit(time.Now())
			})
		})
	}
}

func TestSingleNodeAfterAGap(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 1, false)
		c.StartAll()
		l := newLoad(c)
		var timers []*message
		for shard := range 8 {
			timers = append(timers, l.submit("n1", shard, day))
		}
		for shard := range 8 { // these pass their deadlines in the step, and must not hold up the others
			body := fmt.Sprintf(`{"destination":%q,"payload":"eA==","deliver_at":%q,"expire_at":%q}`, l.destinations[shard],
				time.Now().Add(time.Hour).Format(time.RFC3339), time.Now().Add(2*time.Hour).Format(time.RFC3339))
			t.Must(c.call("n1", "POST", "/v1/messages", body, nil))
		}
		c.Machines["n1"].Clock.Step(2*day, 0)
		c.within(time.Now(), 2*time.Minute, "the timers fire", func() error {
			if i := slices.IndexFunc(timers, func(m *message) bool { return len(l.arrivals(m)) == 0 }); i >= 0 {
				return fmt.Errorf("%s waits", timers[i].payload)
			}
			return nil
		})
		pause(10 * time.Minute)
		c.Restart("n1") // a restart does not end the hold
		pause(10 * time.Minute)
		if s := c.status("n1"); l.kept() != unread || s.GetHealth() != sealanev1.ClusterHealth_HEALTHY || !slices.Equal(testapi.Findings(s), []string{"removal_held n1"}) {
			t.Errorf("%d entries are kept, and it is %s: %q", l.kept(), s.GetHealth(), testapi.Findings(s))
		}
		if expired, err := c.text("n1", "GET", "/v1/messages?state=EXPIRED", ""); err != nil || strings.Contains(expired, "msg_") {
			t.Errorf("during the hold: %v %s", err, expired)
		}
		pause(7 * time.Minute)
		t.Must(c.healthy())
		if kept := l.kept(); kept > 0 {
			t.Errorf("%d entries have outlived their retention", kept)
		}
	})
}

// A clock that is corrected during the hold must cost nothing, however long the repair takes.
func TestSingleNodeBootsAhead(t *testing.T) {
	testscale.Nightly(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 1, false)
		c.StartAll()
		l := newLoad(c)
		c.StopAll()
		c.Machines["n1"].Clock.Step(40*day, 0)
		c.StartAll()
		pause(5 * time.Minute)
		c.Machines["n1"].Clock.Correct()
		pause(20 * time.Minute)
		if s := c.status("n1"); l.kept() != unread || !slices.Equal(testapi.Findings(s), []string{"log_time_ahead"}) {
			t.Errorf("%d entries are kept; %q", l.kept(), testapi.Findings(s))
		}
		t.Must(c.call("n1", "POST", "/v1/operations", `{"operation_id":"reset","reason":"test","reset_clock":{}}`, nil))
		c.within(time.Now(), time.Minute, "healthy", c.healthy)
		for shard := range shards {
			t.Must(l.submit("n1", shard, 5*time.Second).err)
		}
		l.audit(time.Now())
	})
}

func TestFrozenDisk(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		l := c.startBalanced()
		l.start("n1", "n2")
		began := time.Now()
		c.syncs["n3"].Store(int64(time.Hour))
		c.within(began, 5*time.Second, "it is not ready", func() error {
			if err := c.call("n3", "GET", "/readyz", "", nil); err == nil {
				return fmt.Errorf("it is")
			}
			return nil
		})
		c.within(began, 10*time.Second, "the fault is named", c.finds("disk_frozen n3", "n1", "n2"))
		pause(time.Until(began.Add(12 * time.Second)))
		c.syncs["n3"].Store(0)
		c.within(time.Now(), 2*time.Minute, "healthy", c.healthy)
		l.end()
		if after := l.acceptedAgain(began); after > 15*time.Second {
			t.Errorf("submits were impaired for %s", after)
		}
		l.audit(began)
	})
}

// What is equally wrong everywhere, or wrong outside the cluster, moves no leadership and blames no node.
func TestNoNodeIsAtFault(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		l := c.startBalanced()
		l.start(three...)
		before := c.metric("sealane_leader_changes_total")
		expect := func(what string, want ...string) {
			t.Helper()
			pause(40 * time.Second)
			if got := testapi.Findings(c.status("n1")); !slices.Equal(got, want) {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
		}
		for _, id := range three {
			c.syncs[id].Store(int64(500 * time.Millisecond))
		}
		expect("slow disks", "all_disks_slow")
		for _, id := range three {
			c.syncs[id].Store(0)
			t.Network.Firewall(id, testnode.ClientHost, true)
		}
		expect("no receiver answers")
		t.Network.Heal()
		for _, id := range three {
			t.Must(os.Remove(c.Machines[id].Config.ClusterKey))
		}
		expect("no keys", "cluster_key_missing", "file_refused n1", "file_refused n2", "file_refused n3")
		if changes := c.metric("sealane_leader_changes_total") - before; changes > 0 {
			t.Errorf("%v changes of leader", changes)
		}
	})
}

// Each of two customers admits one node. The others reach a third receiver, so they are sound.
func TestReceiversCannotSteer(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		l := c.startBalanced()
		for i, admitted := range []string{"n1", "n2"} {
			host, address := fmt.Sprint("customer", i), t.FreeAddress()
			listener, err := t.Network.Boot(host).Listen(address)
			t.Must(err)
			receiver := &http.Server{Handler: http.NotFoundHandler()}
			go receiver.Serve(listener)
			t.Cleanup(func() { receiver.Close() })
			for _, id := range others(admitted) {
				t.Network.Firewall(id, host, true)
			}
			if i == 1 {
				address = strings.Replace(address, "127.0.0.1", "localhost", 1)
			}
			for shard := 1 + i; shard < shards; shard += 2 {
				t.Must(c.call("n1", "PUT", "/v1/destinations/"+l.destinations[shard], `{"http":{"url":"http://`+address+`/"}}`, nil))
			}
		}
		before := c.metric("sealane_leader_changes_total")
		l.start(three...)
		pause(2 * time.Minute)
		t.Must(c.healthy())
		if changes := c.metric("sealane_leader_changes_total") - before; changes > 0 {
			t.Errorf("%v changes of leader", changes)
		}
		if lanes, err := c.text("n1", "GET", "/v1/lanes", ""); !strings.Contains(lanes, "another node can connect") {
			t.Errorf("no lane says that another node can connect: %v %.2000s", err, lanes)
		}
	})
}

func TestFounderWithAnotherKey(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		c.setKey("n3", secret.NewKey())
		l := c.startBalanced()
		err := c.call("n3", "PUT", "/v1/destinations/x", `{"http":{"url":"http://localhost/","signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`, nil)
		if !strings.Contains(fmt.Sprint(err), "which nodes n1, n2 do not have") {
			t.Errorf("a secret was stored under the odd key: %v", err)
		}
		began := time.Now()
		for shard := range shards {
			t.Must(l.submit("n3", shard, 0).err)
		}
		if longest, _ := l.audit(began); longest > time.Minute {
			t.Errorf("a message waited for %s", longest)
		}
		// The messages can arrive within the second that n3's finding needs to reach the other nodes.
		c.within(time.Now(), 2*time.Second, "the node is named", c.finds("secret_missing n3", three...))
	})
}

func TestRollingRestartBlamesNoNode(t *testing.T) {
	testscale.Nightly(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		c.startBalanced().start("n1")
		for _, id := range []string{"n2", "n3"} {
			c.Stop(id)
			pause(time.Second) // a status is reused for half a second
			await := func() {}
			for second := range 40 {
				if second == 20 {
					await = c.Begin(id)
				}
				s := c.status("n1")
				if slices.ContainsFunc(s.GetFindings(), func(f *sealanev1.Finding) bool { return f.GetNodeId() != "" }) {
					t.Fatalf("%d s after the stop of %s: %v", second, id, s.GetFindings())
				}
				if second < 20 && s.GetHealth() != sealanev1.ClusterHealth_DEGRADED {
					t.Fatalf("%s without %s", s.GetHealth(), id)
				}
				pause(time.Second)
			}
			await()
			t.Must(c.healthy())
		}
		c.Stop("n3")
		c.within(time.Now(), 150*time.Second, "a node that stays away is named", c.finds("node_unreachable n3", "n1", "n2"))
		c.Stop("n2")
		c.within(time.Now(), 10*time.Second, "the last node names itself", c.finds("no_majority n1", "n1"))
		pause(5 * time.Second)
		if s := c.status("n1"); len(s.GetFindings()) != 1 || !slices.Equal(s.GetMissingReports(), []string{"n2", "n3"}) || c.call("n1", "GET", "/readyz", "", nil) == nil {
			t.Errorf("in a minority: %v", s)
		}
	})
}

// One list is behind the status, the metric and the notifications, and a warning leaves the cluster healthy.
func TestFailingBackupsAreAWarning(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		blocked := filepath.Join(t.TempDir(), "backups")
		t.Must(os.WriteFile(blocked, nil, 0o600))
		c := newCluster(t, 3, false, func(cfg *server.Config) { cfg.Shards = 2 })
		c.Machines["n2"].Config.BackupTo, c.Machines["n2"].Config.BackupEvery = blocked, time.Minute
		c.Machines["n2"].Config.BackupContinuousOff = true
		c.StartAll()
		t.Must(c.call("n1", "PUT", "/v1/streams/alerts", `{"notifications":"cluster"}`, nil))
		pause(3 * time.Minute)
		if s := c.status("n3"); s.GetHealth() != sealanev1.ClusterHealth_HEALTHY || !slices.Equal(testapi.Findings(s), []string{"backup_failed n2", "backup_overdue"}) {
			t.Errorf("%s: %q", s.GetHealth(), testapi.Findings(s))
		}
		if text, _ := c.text("n1", "GET", "/metrics", ""); !strings.Contains(text, `sealane_finding{kind="backup_failed",node="n2",severity="warning"} 1`) {
			t.Error("the metric lacks the finding")
		}
		t.Must(os.Remove(blocked))
		c.within(time.Now(), 2*time.Minute, "the warnings end", c.healthy)
		pause(10 * time.Second)
		entries := &sealanev1.ListEntriesResponse{}
		t.Must(c.call("n3", "GET", "/v1/streams/alerts/entries", "", entries))
		var counts []int
		for _, e := range entries.GetEntries() {
			whole := &sealanev1.GetEntryResponse{}
			t.Must(c.call("n3", "GET", "/v1/streams/alerts/entries/"+e.GetEntryId(), "", whole))
			_, err := client.ParseNotification(whole.GetEntry().GetPayload())
			t.Must(err)
			findings, err := client.ParseFindings(whole.GetEntry().GetPayload())
			t.Must(err)
			counts = append(counts, len(findings))
		}
		if len(counts) < 3 || counts[0] != 1 || counts[1] != 2 || counts[len(counts)-1] != 0 {
			t.Errorf("the notifications list %v findings", counts)
		}
	})
}

func TestLosingAZone(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 6, false)
		for i := range 6 {
			c.Machines[fmt.Sprint("n", i+1)].Config.Zone = fmt.Sprint("zone-", i/2)
		}
		c.StartAll()
		c.within(time.Now(), 30*time.Second, "the voters are not spread yet", c.finds("zone_holds_majority", "n1"))
		c.within(time.Now(), 3*time.Minute, "they are spread, and at rest", func() error {
			if text, _ := c.text("n1", "GET", "/v1/cluster", ""); strings.Contains(text, "ADDING") || strings.Contains(text, "REMOVING") {
				return fmt.Errorf("replicas are on the move")
			}
			return c.healthy()
		})
		l := newLoad(c)
		c.Machines["n5"].Sever()
		c.Machines["n6"].Sever()
		pause(10 * time.Second)
		for shard := range shards {
			id := fmt.Sprint("n", shard%4+1)
			t.Must(l.submit(id, shard, 0).err)
			t.Must(c.call(id, "GET", "/readyz", "", nil))
		}
		c.within(time.Now(), 10*time.Second, "the nodes are named", c.finds("node_unreachable n5", "n1", "n4"))
		l.audit(time.Now())
	})
}

func TestIgnoredSettingIsAWarning(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 1, false)
		c.StartAll()
		c.StopAll()
		cfg := &c.Machines["n1"].Config
		cfg.InitialCluster = []string{"n1=" + cfg.PeerAddr, "n2=" + t.FreeAddress(), "n3=" + t.FreeAddress()}
		c.StartAll()
		c.within(time.Now(), 30*time.Second, "it says so", c.finds("setting_ignored n1", "n1"))
	})
}

// All receivers have one host here, so only the proxy's own silence can tell that the node is at fault.
func TestProxyThatHangs(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, true)
		l := c.startBalanced()
		first := &sealanev1.Destination{}
		t.Must(c.call("n1", "GET", "/v1/destinations/"+l.destinations[0], "", first))
		for _, name := range l.destinations {
			t.Must(c.call("n1", "PUT", "/v1/destinations/"+name, fmt.Sprintf(`{"http":{"url":%q}}`, first.GetHttp().GetUrl()), nil))
		}
		began := time.Now()
		c.proxies["n2"].hangs.Store(true)
		l.start("n1", "n3")
		c.within(began, 30*time.Second, "the node is named", c.finds("egress_down n2", three...))
		pause(40 * time.Second)
		c.proxies["n2"].hangs.Store(false)
		c.within(time.Now(), time.Minute, "healthy", c.healthy)
		l.end()
		if longest, _ := l.audit(began); longest > time.Minute {
			t.Errorf("a message waited for %s", longest)
		}
	})
}

func TestNodeThatKeepsDroppingOutRests(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		c.startBalanced()
		var waits []time.Duration
		for range 3 {
			repair := cutOff(c, "n3")
			pause(5 * time.Second)
			repair()
			pause(time.Second)
			waits = append(waits, c.within(time.Now(), 2*time.Minute, "it leads again", c.balanced))
		}
		if waits[0] > 10*time.Second || waits[1] < 15*time.Second || waits[2] < 30*time.Second {
			t.Errorf("it led again after %v", waits)
		}
	})
}
