package history

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/chromium"
)

// stayFor is long enough for a page to refresh itself once.
const stayFor = 4 * time.Second

// pageLists has the routes under each address. The capitals stand for IDs, and for the period of a chart's bar.
var pageLists = []struct{ address, routes string }{
	{"/", `/ /destinations /destinations?show=troubled /destinations/payments /new-destination /messages /dead-letters
		/uncertain /cluster /namespaces /search?q=missing`},
	{"/?namespace=" + largest, `/ /destinations/hook /destinations/hook/edit /messages?state=RETRY_WAIT /messages/MESSAGE
		/dead-letters /streams /streams/events /streams/events/0-2 /subscriptions /subscriptions/hook /operations
		/operations/reset /customer /search?q=EVENT`},
	{"/portal/", `/ /endpoints/hook /endpoints/hook/edit /endpoints/hook?state=pending /endpoints/hook?state=DEAD_LETTERED
		/endpoints/hook?type=rare /endpoints/hook?span=week /endpoints/hook?BAR /endpoints/hook?BAR&failed=true
		/endpoints/hook?BAR&list=waiting /events /events/MESSAGE /types /new`},
}

// pages opens each page of the console and the portal in a browser, and prints what its API calls cost.
func pages(b *testing.B) {
	browser, stop := chromium.Start(b)
	defer stop()
	c := started(b, measured(3))
	calls := &callTimer{b: b, node: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.nodes[0].HTTP})}
	calls.node.ModifyResponse = calls.checkStatus
	calls.node.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {} // the browser has left the page
	proxy := httptest.NewServer(calls)
	defer proxy.Close()
	ids := c.preparePages(browser, proxy.URL)
	c.measure(func() {
		for _, list := range pageLists {
			for route := range strings.FieldsSeq(list.routes) {
				page := list.address + "#" + route
				used := c.meter.measure(func() {
					must(b, chromedp.Do(browser, chromedp.Navigate(proxy.URL+ids.Replace(page))))
					c.idle(stayFor)
					must(b, chromedp.Do(browser, chromedp.Navigate("about:blank")))
				})
				progress("%-55s %5d ms of CPU, %4d MiB read, %s", page, used.cpu.Milliseconds(), used.read/mib, calls.take())
			}
		}
	})
}

// preparePages makes an operation and signs in to the portal. It returns the IDs for the routes.
func (c *cluster) preparePages(browser context.Context, origin string) *strings.Replacer {
	c.run("lane", "reset", "hook", "--namespace", largest, "--reason=benchmark", "--operation-id=reset")
	in := c.client.In(largest)
	link, err := in.Portal().CreatePortalLink(c.ctx, &sealanev1.CreatePortalLinkRequest{})
	must(c.b, err)
	_, token, _ := strings.Cut(link.GetUrl(), "#")
	must(c.b, chromedp.Do(browser, chromedp.Navigate(origin+"/portal/#"+token)))
	list, err := in.Query().ListMessages(c.ctx, &sealanev1.ListMessagesRequest{Destination: "hook", PageSize: 1})
	must(c.b, err)
	hour := list.Messages[0].AcceptedAt.AsTime().Truncate(time.Hour)
	bar := "from=" + hour.Format(time.RFC3339) + "&to=" + hour.Add(time.Hour).Format(time.RFC3339)
	return strings.NewReplacer("MESSAGE", list.Messages[0].Id, "EVENT", list.Messages[0].EventId, "BAR", bar)
}

// callTimer is a proxy that times the API calls of a page.
type callTimer struct {
	b    *testing.B
	node *httputil.ReverseProxy

	mu      sync.Mutex
	count   int
	longest time.Duration
	slowest string
}

func (t *callTimer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	t.node.ServeHTTP(w, r)
	took := time.Since(began)
	if !strings.Contains(r.URL.Path, "/v1/") {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count++
	if took > t.longest {
		t.longest = took
		t.slowest = r.URL.Path
	}
}

// checkStatus allows 404, because a search asks for things that do not exist.
func (t *callTimer) checkStatus(resp *http.Response) error {
	if resp.StatusCode >= http.StatusBadRequest && resp.StatusCode != http.StatusNotFound {
		t.b.Errorf("%s: %s", resp.Request.URL, resp.Status)
	}
	return nil
}

// take describes the calls since the last take.
func (t *callTimer) take() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.count == 0 {
		t.b.Error("a page made no call")
	}
	text := fmt.Sprintf("%2d calls, at most %d ms (%s)", t.count, t.longest.Milliseconds(), t.slowest)
	t.count = 0
	t.longest = 0
	return text
}
