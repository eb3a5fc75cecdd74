package console

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/newernode"
)

// serveWithNewerAPI returns the URL of today's pages in front of the API of a later release, as behind a load balancer
// during an upgrade.
func serveWithNewerAPI(n *node, newer *newernode.Node) string {
	pages := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: n.server.HTTPAddr()})
	pages.Transport = &http.Transport{TLSClientConfig: trusting(), DisableKeepAlives: true}
	mux := http.NewServeMux()
	mux.Handle("/", pages)
	mux.Handle("/v1/", newer)
	mux.Handle("/portal/v1/", http.StripPrefix("/portal", newer))
	mux.HandleFunc("/v1/caller", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"name": "x", "namespace": "x", "roles": ["admin", "operator", "platform"], "operations": [],
			"calls": ["ApplyDestination", "Cancel", "CreatePortalLink", "DeleteDestination", "FindEvent", "GetDiskUsage",
				"GetMessage", "GetOverview", "ListDestinationSummaries", "ListHistories", "Reschedule", "RotateSecret",
				"SearchNames", "Submit", "UpdateDestination"]}`))
	})
	server := httptest.NewServer(mux)
	n.t.Cleanup(server.Close)
	return server.URL
}

// TestUnknownEnumValues opens every page with an unknown value in every enum. The tab fails the test if a script throws.
func TestUnknownEnumValues(t *testing.T) {
	n, newer := startNode(t, inMemory), newernode.Start(t)
	base := serveWithNewerAPI(n, newer)
	visit := func(u *tab, path string) {
		u.open(path)
		u.until(`!document.querySelector(".loading") && document.querySelector("main").innerText`)
		text := evaluate[string](u, "document.body.innerText")
		if strings.Contains(text, "undefined") || strings.Contains(text, "could not be loaded") {
			t.Errorf("#/%s says:\n%s", path, text)
		}
	}
	const shown = "From a later release"

	u := n.browse(base + "/#/")
	u.sees("Destinations")
	for _, v := range views("x") {
		visit(u, v.path)
	}
	u.open("messages/x")
	u.sees(shown)

	u.open("destinations/x/edit")
	u.until(`user.control("If the outcome is unknown", "label")?.control.selectedOptions[0].text === "` + shown + `"`)
	newer.TakeCalls()
	u.fill("Requests in flight", "7")
	u.click("Save")
	u.sees("Saved x")
	calls := newer.TakeCalls()
	save := slices.IndexFunc(calls, func(c newernode.Call) bool { return c.Method.Name() == "UpdateDestination" })
	if save < 0 || !strings.Contains(calls[save].Request, "max_in_flight") || strings.Contains(calls[save].Request, "uncertain") {
		t.Errorf("the form did not leave the unknown values alone: %v", calls)
	}

	u = n.browse(base + "/portal/#token=x")
	u.sees("This link expires")
	for _, path := range []string{"", "endpoints/x", "endpoints/x/edit", "events/x"} {
		visit(u, path)
	}
	u.sees("Attempt 1: " + strings.ToLower(shown))
}
