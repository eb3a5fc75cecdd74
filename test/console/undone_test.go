package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// restoreToBefore returns a node that was restored from the log archive to the point between two sets of changes. The
// principal owner has every role.
func restoreToBefore(t *testing.T, kept, undone func(*node)) *node {
	browser(t)
	sockets := testnode.OnSockets(t)
	n := &node{t: t, files: sockets.NewCredentials(
		testnode.Principal{Name: "owner", Namespace: "default", Roles: "admin, submitter, platform, cluster"},
		testnode.Principal{Name: "monitor", Namespace: "default", Roles: "monitor"})}
	n.keys = n.files.Keys
	n.files.Write(trust.TrustedFile, authority.PEM)
	n.files.Install(nodeCert)
	n.startReceiver(sockets)
	clusterKey, location := sockets.WithClusterKey(), sockets.NewLocation()
	start := func(m *testnode.Machine) {
		n.server = m.Start()
		options := client.Options{TLS: trusting(), APIKey: n.keys["owner"].Text, Static: true, RetryFor: deadline}
		n.Client = sockets.Client(n.server.GRPCAddr(), options)
	}
	archived := func() time.Time {
		since := time.Now()
		testwait.Until(t, "the archive has everything", func() bool {
			point := must(n.Cluster().GetCluster(t.Context(), &sealanev1.GetClusterRequest{})).Cluster.RecoveryPoint
			return time.Since(since) > 2*time.Second && point.GetContinuous() && point.Age.AsDuration() == 0
		})
		return time.Now()
	}

	original := sockets.NewMachine("original", testnode.DefaultSizes, n.files.Configure, clusterKey, testnode.Persistent,
		location.Continuous, func(cfg *server.Config) { cfg.Shards = 1 })
	start(original)
	kept(n)
	goal := backup.Goal{Until: archived()}
	undone(n)
	archived()
	original.Stop()
	restored, _ := sockets.RestoreTo(location.Path, goal, "restored", testnode.DefaultSizes, n.files.Configure, clusterKey)
	start(restored)
	return n
}

func TestRepeatUndoneChanges(t *testing.T) {
	create := func(n *node, name string) {
		n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: name, Reason: markup}))
	}
	n := restoreToBefore(t, func(n *node) {
		create(n, "acme")
	}, func(n *node) {
		const deletion = `{"operation_id": "oops", "reason": %q, "delete_namespace": {"namespace": "acme", "now": true}}`
		n.ok(n.Control().CreateOperation(t.Context(), parse(&sealanev1.CreateOperationRequest{}, deletion, markup)))
		for i := range 60 {
			create(n, fmt.Sprint("c", i+2))
		}
	})

	u := n.signIn("monitor", "cluster")
	u.sees("Changes undone")
	u.isNotOffered("Repeat the changes")
	u.finish()

	u = n.signIn("owner", "destinations")
	u.click("Review the undone changes")
	u.sees("Waiting: 61 of 61 changes")
	u.step("seesRow", "1", "owner", "Deletion", "acme", "Waiting")
	u.isNotOffered("Resume the cluster")
	for _, number := range []string{"1", "3", "4"} {
		u.click("Select " + number)
	}
	u.checkLayout("undone-changes")
	u.click("Next")
	u.sees("c61")
	u.click("Select this page")
	u.click("Select 61")
	u.sees("Ticked: 13")
	u.click("Repeat the changes")
	u.until(`user.control("Leave out").control.value === "1,3-4,51-60"`)
	u.fill("Leave out", "1,99")
	u.fill("Reason", "without the mistakes")
	u.click("Repeat the changes")
	u.sees("names 99, and the restore has undone no such change")
	u.checkLayout("repeat-changes")

	// Somebody has taken a name during the pause, so the creation with that name cannot be repeated.
	create(n, "c61")
	u.fill("Leave out", "1,3-4,51-60")
	u.confirm("Repeat the changes", "without the mistakes")
	u.step("seesSoon", "Waiting: 1 of 61 changes", "cannot be repeated", `the name "c61" still belongs`, "Ticked: 0")
	u.step("seesRow", "c60", "Left out")
	u.until(`user.control("Select 60").disabled`)
	u.isNotOffered("Resume the cluster")
	u.checkLayout("stopped-repeat")
	u.click("Select 61")
	u.click("Repeat the changes")
	u.confirm("Repeat the changes", "it exists")

	u.click("First page")
	u.step("seesRow", "c2", "Repeated")
	u.step("seesRow", "acme", "Left out")
	u.click("Resume the cluster")
	u.confirm("Resume the cluster", "all is repeated")
	u.until(`user.refresh() && !user.sees("Undone changes")`)
	u.open("namespaces")
	u.sees("acme", "c2")
}

// The node is a stand-in, because real changes in this number would take minutes.
func TestManyUndoneChangesAreReadByThePage(t *testing.T) {
	browser(t)
	var pages atomic.Int64
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: testnode.OnSockets(t).StartNode().HTTPAddr()}))
	mux.HandleFunc("/v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"health": "PAUSED", "paused": true, "findings": [], "missing_reports": [], "shards": [], "nodes": [],
			"restored": {"changes": "100000", "changes_waiting": "99999", "changes_unknown": [%q]}}`, "a gap "+markup)
	})
	mux.HandleFunc("/v1/cluster/undone-changes", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("page_token") != "" {
			pages.Add(1)
		}
		fmt.Fprintf(w, `{"next_page_token": "more", "changes": [{"number": "1", "actor": %q, "kind": "change",
			"namespace": "acme", "description": %q, "state": "NEEDLESS", "detail": %q}]}`, "by "+markup, "of "+markup, "why "+markup)
	})
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)
	u := browse(t, proxy.URL+"/#/cluster")
	u.sees("Waiting: 99,999 of 100,000 changes", "A gap "+markup, "by "+markup, "of "+markup, "why "+markup, "Next")
	u.checkLayout("many-undone-changes")
	if n := pages.Load(); n > 0 {
		t.Errorf("%d further pages were read", n)
	}
}
