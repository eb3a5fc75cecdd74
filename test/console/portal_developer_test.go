package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testchat"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func (n *node) changePlatform(change func(*sealanev1.Platform)) {
	p := must(n.Platform().GetPlatform(n.t.Context(), &sealanev1.GetPlatformRequest{})).Platform
	change(p)
	n.ok(n.Platform().ApplyPlatform(n.t.Context(), &sealanev1.ApplyPlatformRequest{Platform: p}))
}

func TestCopyAsCurlIsSignedAndSendsNothing(t *testing.T) {
	curl := programs.Find(t, "curl")
	u := startTracker(t, "")
	const example = `{"title": "It's $HOME, and @here"}`
	u.n.changePlatform(func(p *sealanev1.Platform) { p.EventTypes[3].Example = example })
	u.run(chromedp.Reload())
	u.begin()
	u.fill("URL", u.n.receiver.URL)
	u.click("Add")
	verifier := u.secret("curl-secret")

	local := testreceiver.New(nil)
	handler := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { local.Record(r) }))
	defer handler.Close()
	u.click("Copy as curl")
	u.fill("Your handler's URL", handler.URL)
	u.fill("Event type", "task.done")
	u.sees(handler.URL, "Sealane-Attr-Event-Type: task.done")
	u.checkPortal("curl")
	command := evaluate[string](u.tab, `document.querySelector("dialog .command code").textContent`)
	realnode.Run(t, exec.Command("sh", "-c", curl+command[len("curl"):]+" --noproxy '*'"))
	if got := local.Last(); string(got.Body) != example || verifier.Verify(got.Body, got.Header) != nil {
		t.Errorf("the handler got %q with %v", got.Body, got.Header)
	}
	if sent := u.n.record.Count(); sent > 0 {
		t.Errorf("the endpoint got %d requests", sent)
	}
}

func TestAChannelShowsItsTextAndBecomesAWebhook(t *testing.T) {
	u := startTracker(t, "")
	slack := testchat.Start(t, "slack")
	u.begin()
	u.fill("Send to", "slack")
	u.fill("URL", slack.URL)
	u.click("Add")
	name := u.shownEndpoint().Name
	id := u.n.messageOf(u.n.publishTask("task.done", "WEB", "Fix the login"))
	u.n.await("DELIVERED", id)
	u.n.changePlatform(func(p *sealanev1.Platform) { p.EventTypes[3].Text = "Finished: {{.title}}" })
	u.open("events/" + id)
	u.sees(slack.Await(t, 1)[0].Text, "Text for the channel")

	slack.Set(testchat.Archived)
	u.open("events/" + u.n.messageOf(u.n.publishTask("task.done", "WEB", "Draw an icon")))
	u.seesSoon("The Slack channel is archived")

	u.open("endpoints/" + name + "/edit")
	u.fill("URL", u.n.receiver.URL)
	u.fill("Send to", "http")
	u.click("Save")
	u.sees("rotate to get the secret")
	u.click("Rotate")
	u.sees("shown only once")
	verifier := must(webhooks.NewWebhook(evaluate[string](u.tab, `document.querySelector("dialog code").innerText`)))
	u.click("Done")
	u.test("Attempt 1: delivered")
	if got := u.n.record.Last(); verifier.Verify(got.Body, got.Header) != nil {
		t.Errorf("the secret that was shown does not verify %v", got.Header)
	}
}

func TestPortalSavesTheVersionThatItShowedAndTellsOfItsDeprecation(t *testing.T) {
	u := startTracker(t, `"task.created.v2"`)
	u.begin()
	u.fill("URL", u.n.receiver.URL)
	u.offers("Version of task.created", "task.created.v2", "task.created.v2", "task.created.v3")
	u.n.changePlatform(func(p *sealanev1.Platform) {
		p.EndpointDefaults.Subscribe.OptIn = []string{"task.created.v3"}
		p.EventTypes[1].Deprecated = true
	})
	u.add("overtaken")
	if got := u.shownEndpoint().GetSubscribe().GetOptIn(); !slices.Equal(got, []string{"task.created.v2"}) {
		t.Errorf("opt_in is %q", got)
	}
	u.run(chromedp.Reload())
	u.sees("gets task.created.v2, which the provider has deprecated")
}

func TestAnExpiredLinkLeadsBackToItsProvider(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.ok(n.Platform().ApplyPlatform(t.Context(), parse(&sealanev1.ApplyPlatformRequest{},
		`{"platform": {"portal": {"name": "Lemon"}}}`)))
	const back = "https://lemon.example/settings"
	link := must(n.Portal().CreatePortalLink(t.Context(), parse(&sealanev1.CreatePortalLinkRequest{},
		`{"ttl": "1s", "return_url": %q}`, back)))
	u := n.browse(link.Url)
	u.seesSoon("This link has expired", "Lemon webhooks")
	u.until(fmt.Sprintf(`user.control("Back to Lemon")?.href === %q`, back))
}
