package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

func TestFindingsOfAStoppedNode(t *testing.T) {
	testscale.Nightly(t)
	browser(t)
	nodes := testnode.OnSockets(t)
	cluster := nodes.StartCluster(3, nodes.NewLocation().Continuous)
	u := (&node{t: t}).browse("http://" + cluster.Node("n1").HTTPAddr() + "/#/cluster")
	u.sees("Healthy", "Recovery point", "would lose less than a second. Log archive, round 1-")

	cluster.Stop("n3")
	u.sees("Degraded", "Problem", "Voters missing", "No report from n3")
	u.until(`document.querySelector(".finding code")?.innerText.startsWith("sealane ")`)
	u.checkLayout("stopped-node-cluster")
	u.open("")
	u.sees("The cluster is degraded", "Voters missing", "No report from n3")
	u.checkLayout("stopped-node-overview")

	cluster.Start("n3")
	u.sees("Healthy", "No messages yet")

	u.open("cluster")
	u.sees("Healthy", "Recovery point")
	other := cluster.Node("n2").HTTPAddr()
	cluster.Stop("n1")
	u.sees("Unknown", "The other nodes are at", other)
	u.lacks("Healthy")
}

// The pages show what the node reports, and judge nothing themselves: node n1 is unreachable in every response.
func TestFindingsAreShownAsReported(t *testing.T) {
	browser(t)
	var report atomic.Value
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: testnode.OnSockets(t).StartNode().HTTPAddr()}))
	mux.HandleFunc("/v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{%s "answered_by": "n1", "replication_factor": 3, "apply_version": 9, "shards": [],
			"nodes": [{"id": "n1", "state": "ACTIVE", "leading": 0, "zone": %q}]}`, report.Load(), markup)
	})
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)
	warning := fmt.Sprintf(`{"kind": "new_kind", "severity": "WARNING", "node_id": "", "shards": [1, 2], "control_group": true,
		"cause": %q, "next_step": %q}`, "cause "+markup, "run `"+markup+"`")
	texts := []string{"New kind: control group, shard 1, shard 2", "Cause " + markup + ".", "Run " + markup + "."}

	for _, c := range []struct {
		name, report      string
		both              []string
		overview, cluster string
	}{
		{
			name:   "warnings",
			report: fmt.Sprintf(`"health": "HEALTHY", "missing_reports": ["n2"], "findings": [%s, %[1]s, %[1]s, %[1]s],`, warning),
			both:   append(texts, "Healthy, 4 warnings", "No report from n2"), overview: "1 more finding", cluster: "Warning",
		},
		{
			name: "no-role", report: `"health": "UNAVAILABLE", "findings": [], "missing_reports": ["n2", "n3"],`,
			both: []string{"No report from n2, n3"}, overview: "The cluster is unavailable", cluster: "needs the monitor or cluster role",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			report.Store(c.report)
			u := (&node{t: t}).browse(proxy.URL + "/#/")
			u.sees(append(c.both, c.overview)...)
			u.checkLayout(c.name + "-overview")
			u.open("cluster")
			u.sees(append(c.both, c.cluster, "Zone "+markup)...)
			u.checkLayout(c.name + "-cluster")
		})
	}

	const degraded = `"health": "DEGRADED", "missing_reports": [], `
	t.Run("advised-action", func(t *testing.T) {
		report.Store(degraded + `"findings": [{"kind": "log_time_ahead", "shards": [], "cause": "ahead", "next_step": "reset it"}],`)
		u := browse(t, proxy.URL+"/#/cluster")
		u.click("Reset the clock")
		u.fill("Reason", "as advised")
		u.click("Reset the clock")
		u.click("View the operation")
		u.seesSoon("Reset clock", "Not ahead")
	})

	for _, kind := range []string{"replica_quarantined", "replica_stopped"} {
		t.Run(kind, func(t *testing.T) {
			report.Store(degraded + fmt.Sprintf(`"findings": [{"kind": %q, "shards": [], "cause": "a bug",
				"next_step": "repair it", "action": "repair_replicas"}],`, kind))
			u := browse(t, proxy.URL+"/#/cluster")
			u.click("Repair replicas")
			u.fill("Reason", "as advised")
			u.click("Repair replicas")
			u.sees("Completed", "replicas agree")
		})
	}
}

func TestOldBacklogsNeedAttention(t *testing.T) {
	browser(t)
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: testnode.OnSockets(t).StartNode().HTTPAddr()}))
	mux.HandleFunc("/v1/overview", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"totals": {}, "troubled_lanes": [], "most_dead_letters": [], "activity": [], "step": "10s",
			"stops": [], "unreadable_shards": [], "old_backlogs": [{"kind": "unread_entries", "name": "audit", "count": "12",
			"bytes": "2048", "since": "2020-01-01T00:00:00Z", "next_step": %q}]}`, "run `sealane subscription seek audit`")
	})
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)
	u := (&node{t: t}).browse(proxy.URL + "/#/")
	u.sees("audit has old unread entries", "12 take 2 KiB", "sealane subscription seek audit")
	u.checkLayout("old-backlog-overview")
	u = (&node{t: t}).browse(proxy.URL + "/?namespace=default#/")
	u.sees("sealane subscription seek audit --namespace default")
}
