package console

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

//go:embed testdata/explore.js
var exploreScript string

// everyRole has each role alone, and the combinations that change what a role can do.
func everyRole() []testnode.Principal {
	all := []testnode.Principal{
		{Name: "owner", Namespace: "default", Roles: "admin, submitter, consumer, platform"},
		{Name: "support", Namespace: "default", Roles: "operator"},
		{Name: "blind", Namespace: "default", Roles: "operator"},
	}
	for _, role := range access.RoleNames() {
		all = append(all, testnode.Principal{Name: role, Namespace: "default", Roles: role})
	}
	return all
}

// setPrincipals replaces the node's principals, gives two of them their settings, and waits for the node to know them.
func (n *node) setPrincipals(all []testnode.Principal) {
	n.files.SetPrincipals(all...)
	text := n.files.Read(testnode.PrincipalsFile)
	text = bytes.Replace(text, []byte("name: support,"), []byte("name: support, all_namespaces: true,"), 1)
	text = bytes.Replace(text, []byte("name: blind,"), []byte("name: blind, all_namespaces: true, hide_payloads: true,"), 1)
	n.files.Write(testnode.PrincipalsFile, text)
	blind := must(client.Dial(n.server.GRPCAddr(), client.Options{TLS: trusting(), APIKey: n.keys["blind"].Text, Static: true}))
	defer blind.Close()
	testwait.Until(n.t, "the node has read its principals", func() bool {
		caller, _ := blind.Query().GetCaller(n.t.Context(), &sealanev1.GetCallerRequest{})
		return caller.GetHidePayloads()
	})
}

// populateForRights gives the client's namespace an object in each state that has controls, and returns the addresses
// of its pages.
func (n *node) populateForRights() (addresses []string) {
	ctx := n.t.Context()
	for _, v := range views(n.populate()) {
		addresses = append(addresses, v.path)
	}
	n.endpoint("signed", "", "")
	later := client.Message{Destination: "signed", DeliverAt: time.Now().Add(24 * time.Hour)}
	scheduled := must(n.Submit(ctx, later)).MessageID
	return append(addresses, "messages/"+scheduled+"?scheduled", "trace?event="+n.publishWithKey("k"), "customer", "namespaces")
}

func TestEveryRoleOnEveryPage(t *testing.T) {
	testscale.Nightly(t)
	n := startNode(t, inMemory)
	n.keys["owner"] = n.keys["admin"]
	delete(n.keys, "admin")
	n.setPrincipals(everyRole())
	home := n.Client
	homePages := n.populateForRights()
	n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "signed up"}))
	n.Client = home.In("acme")
	customerPages := n.populateForRights()
	n.Client = home
	n.keys["customer"] = access.Key{Text: must(n.Access().CreateApiKey(t.Context(), &sealanev1.CreateApiKeyRequest{
		Name: "own", Namespace: "acme", Roles: []string{"admin", "submitter"}, Reason: "signed up",
	})).Key}

	u := n.visit("")
	for _, role := range access.RoleNames() {
		changes := u.explore(n, role, "", homePages)
		if acts := slices.Contains([]string{"operator", "admin", "cluster"}, role); acts && changes == 0 {
			t.Errorf("%s was offered no action", role)
		}
	}
	u.explore(n, "customer", "", customerPages)
	for _, key := range []string{"platform", "support", "blind"} {
		u.explore(n, key, "acme", customerPages)
	}

	// What a caller may do changes while its page stays open.
	u.enter(n, "operator", "")
	u.open("dead-letters")
	u.awaitOffer("Replay all", true)
	demoted := everyRole()
	demoted[slices.IndexFunc(demoted, func(p testnode.Principal) bool { return p.Name == "operator" })].Roles = "monitor"
	n.setPrincipals(demoted)
	u.awaitOffer("Destinations", false)
	u.sees("You cannot see this")

	u.enter(n, "owner", "acme")
	u.open("dead-letters")
	u.awaitOffer("Replay all", true)
	n.operate("suspend", `"delete_namespace": {"namespace": "acme"}`)
	u.awaitOffer("Replay all", false)
	u.rows(2)
	u.explore(n, "owner", "acme", customerPages)
	n.operate("delete", `"delete_namespace": {"namespace": "acme", "now": true}`)
	u.awaitOffer("Go to your own namespace", true)
	u.click("Go to your own namespace")
	u.until(`location.search === "" && user.sees("Sign out")`)
}

// explore runs testdata/explore.js with a key, and returns how many changes it has tried. The explorer also presses
// the controls that a width hides, so only a full run repeats it at both widths. The others take them in turn.
func (u *tab) explore(n *node, key, namespace string, addresses []string) (changes int) {
	u.t.Helper()
	for range testscale.Pick(1, 2) {
		width := map[bool]int64{true: 390, false: 1440}[evaluate[int](u, "innerWidth") == 1440]
		u.run(chromedp.EmulateViewport(width, 900))
		u.enter(n, key, namespace)
		u.run(chromedp.Evaluate[chromedp.Void](exploreScript))
		u.until(fmt.Sprintf("explorer.start(%s)", must(json.Marshal(addresses))))
		u.until("explorer.result")
		for _, fault := range evaluate[[]string](u, "explorer.result.faults") {
			u.t.Errorf("%s in %q, %d wide: %s", key, namespace, width, fault)
		}
		if evaluate[int](u, "explorer.result.opened ?? 0") == 0 {
			u.t.Errorf("%s could open no page", key)
		}
		changes += evaluate[int](u, "explorer.result.changes ?? 0")
	}
	return changes
}

func (u *tab) awaitOffer(name string, offered bool) {
	u.t.Helper()
	u.until(fmt.Sprintf("user.refresh() && Boolean(user.control(%q)) === %t", name, offered))
}

// enter loads the console with a key, in a namespace or in the key's own.
func (u *tab) enter(n *node, key, namespace string) {
	u.t.Helper()
	u.until(fmt.Sprintf(`(sessionStorage.setItem("sealane.key", %q), window.left = true)`, n.keys[key].Text))
	u.run(chromedp.Navigate(fmt.Sprintf("https://%s/?namespace=%s", n.server.HTTPAddr(), namespace)))
	u.until(`!window.left && user.sees("Sign out")`)
}

func TestPageWithoutSearch(t *testing.T) {
	u := startNode(t, inMemory).signIn("monitor", "")
	u.sees("Control group")
	u.isNotOffered(searchBox, "Search customers", "Destinations")
	u.checkLayout("without-search")
}

func TestStopIsOfferedToWhoMayCancel(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("later", 0, "")
	later := parse(&sealanev1.SubmitRequest{}, `{"destination": "later", "deliver_at": %q}`,
		time.Now().Add(time.Hour).Format(time.RFC3339))
	batch := slices.Repeat([]*sealanev1.SubmitRequest{later}, 300) // takes five minutes to cancel
	n.ok(n.Delivery().SubmitBatch(t.Context(), &sealanev1.SubmitBatchRequest{Messages: batch}))
	n.operate("slow", `"cancel_messages": {"destination": "later", "rate_per_second": 1}`)
	reader := n.signIn("reader", "operations/slow")
	reader.sees("Cancel messages: later")
	reader.isNotOffered("Stop")
	u := n.signIn("operator", "operations/slow")
	u.click("Stop")
	u.confirm("Stop", "too slow")
	u.until(`user.refresh() && !user.control("Stop")`)
}
