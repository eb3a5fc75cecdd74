package console

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// chartedCompany has one endpoint, billing, on a node whose shard does not count yet.
type chartedCompany struct {
	*company
	status atomic.Int32 // of the receiver's responses
	delay  atomic.Int64 // before them
}

func startChartedCompany(t *testing.T) *chartedCompany {
	c := &chartedCompany{company: startBareCompany(t, func(cfg *server.Config) {
		cfg.Shards = 1
		cfg.HoldUpgrade = true
	})}
	c.answer(http.StatusOK, 0)
	c.do(func(t *testnode.T) {
		c.machine.Stop()
		c.machine.LowerShardVersion(rules.Version(rules.History) - 1)
		c.machine.Start()
		c.receiver = t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			status := c.status.Load()
			pass(time.Duration(c.delay.Load()))
			w.WriteHeader(int(status))
		})).URL + "/webhooks"
		must(c.customer.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"destination": {"name": "billing", "http": {"url": %q}}}`, c.receiver)))
		must(c.customer.Submit(t.Context(), client.Message{Destination: "billing", IdempotencyKey: "uncounted"}))
	})
	return c
}

func (c *chartedCompany) answer(status int32, delay time.Duration) {
	c.status.Store(status)
	c.delay.Store(int64(delay))
}

// send publishes an event, and leaves time for its first attempt.
func (c *chartedCompany) send(eventType string, status int32, delay time.Duration) {
	c.answer(status, delay)
	c.publish(eventType, "")
	c.skip(delay + time.Second)
}

func (c *chartedCompany) operate(id, parameters string) {
	c.do(func(t *testnode.T) {
		request := parse(&sealanev1.CreateOperationRequest{}, `{"operation_id": %q, "reason": "test", %s}`, id, parameters)
		testwait.Until(t, id+" is completed", func() bool {
			return must(c.customer.Control().CreateOperation(t.Context(), request)).Operation.CompletedAt != nil
		})
	})
}

// upgrade upgrades the node, and makes billing an endpoint of the portal.
func (c *chartedCompany) upgrade(retention time.Duration) {
	c.operate("upgrade", `"upgrade_cluster": {}`)
	c.do(func(t *testnode.T) {
		must(c.customer.Platform().ApplyPlatform(t.Context(), platformOf(c.site.URL)))
		must(c.customer.Streams().ApplyStream(t.Context(), parse(&sealanev1.ApplyStreamRequest{}, `{"stream": {"name": "events"}}`)))
		must(c.customer.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"destination": {"name": "billing", "description": "Billing", "subscribe": {"stream": "events"},
			"http": {"url": %q, "status_rules": {"422": "dead_letter"}},
			"retention": "%.0fs", "idempotency_window": "3600s"}}`, c.receiver, retention.Seconds())))
	})
}

// skipHours goes to the beginning of a later hour. The node is stopped meanwhile, since its timers would cost real time.
func (c *chartedCompany) skipHours(hours time.Duration) {
	var pause time.Duration
	c.do(func(*testnode.T) {
		c.machine.Stop()
		pause = time.Until(time.Now().Truncate(time.Hour).Add(hours * time.Hour))
	})
	c.skip(pause)
	c.do(func(*testnode.T) { c.machine.Start() })
}

// openPage opens billing in the console or in the portal's frame. The tab's clock is the node's.
func (c *chartedCompany) openPage(t *testing.T, page, zone string) *tab {
	var now time.Time
	c.do(func(*testnode.T) { now = time.Now() })
	url, path := c.console, "destinations/billing"
	if page == "portal" {
		url, path = c.site.URL, "endpoints/billing"
	}
	u := browse(t, url)
	must(chromedp.Call(u.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: zone}))
	u.framed = page == "portal"
	u.until(`document.querySelector("nav")`)
	evaluate[float64](u, fmt.Sprintf(`sessionStorage.ahead = %d`, time.Until(now).Milliseconds()))
	u.open(path)
	return u
}

// bar is an expression for a bar of the tries, counted back from the newest.
func bar(back int) string {
	return fmt.Sprintf(`document.querySelector(".bars > :nth-last-child(%d)")`, back+1)
}

func TestCharts(t *testing.T) {
	c := startChartedCompany(t)
	c.skipHours(1)
	c.upgrade(3 * time.Hour)
	c.skipHours(1)
	c.send("user.created", http.StatusOK, 200*time.Millisecond)
	c.skipHours(4)
	for range 3 {
		c.send("invoice.paid", http.StatusOK, 200*time.Millisecond)
	}
	c.send("invoice.overdue", http.StatusUnprocessableEntity, 200*time.Millisecond)
	c.skipHours(1)
	c.answer(http.StatusOK, 2*time.Second)
	c.operate("recover", `"recover": {"destination": "billing"}`)
	c.skip(3 * time.Minute)

	for _, page := range []string{"console", "portal"} {
		t.Run(page, func(t *testing.T) {
			u := c.openPage(t, page, "Asia/Kolkata")
			u.sees("Nothing is waiting or left to recover", "Last 24 hours: 5 delivered", "Tries 6", "Mean response time 500 ms", "Median up to 250 ms", "95th percentile up to 2.5 s")
			for back, end := range map[int]string{
				1: "4, Succeeded 3, Failed 1", 2: "None", 6: "Partly recorded", 7: "Not recorded",
			} {
				u.until(fmt.Sprintf(`%s.ariaLabel.endsWith(%q)`, bar(back), end))
			}
			u.until(fmt.Sprintf(`getComputedStyle(%s).backgroundImage !== getComputedStyle(%s).backgroundImage`, bar(2), bar(7)))
			if page == "portal" {
				u.seesAnEventOnAPhone("active")
			}
			chooseBars(u, page)
			u.click("Week")
			u.sees("Last 7 days: 5 delivered")
			u.until(`/(12|6):30.*(12|6):30/.test(` + bar(1) + `.ariaLabel)`)
			u.open(evaluate[string](u, `location.hash.slice(2)`) + "&from=x&to=y")
			u.sees("invoice.paid", "invoice.overdue")
		})
	}
}

func chooseBars(u *tab, page string) {
	// The newest hour has only the replay of an older message.
	evaluate[bool](u, bar(0)+`.focus(); true`)
	u.press(kb.Enter)
	u.rows(1)
	u.seesRow("invoice.overdue", "Delivered")
	u.until(`/:30.*:30/.test(document.querySelector(".chosen-bar h2").innerText)`)

	u.press(kb.ArrowLeft + kb.Enter)
	u.rows(4)
	u.sees(": 3 delivered")
	u.checkLayout("charts-" + page)
	u.click("Only unsuccessful attempts")
	u.rows(1)
	u.seesRow("invoice.overdue", "Delivered")

	// Retention has removed this hour's message.
	removed := evaluate[string](u, `document.activeElement.blur(); `+bar(5)+`.ariaLabel`)
	u.click(removed)
	u.sees(": 1 delivered", "with such an attempt is kept")
	u.click(removed)
	u.sees(": 5 delivered")
}

// moveTo changes the URL of billing.
func (c *chartedCompany) moveTo(url string) {
	c.do(func(t *testnode.T) {
		must(c.customer.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"destination": {"name": "billing", "subscribe": {"stream": "events"}, "http": {"url": %q}}}`, url)))
	})
}

func TestChartsOfRefusedConnections(t *testing.T) {
	c := startChartedCompany(t)
	c.upgrade(24 * time.Hour)
	c.skipHours(1)
	c.send("slow.before", http.StatusOK, 11*time.Second)
	c.skipHours(1)
	c.send("prompt.before", http.StatusOK, 0)
	var closed string
	c.do(func(t *testnode.T) { closed = "http://" + t.FreeAddress() })
	c.moveTo(closed)
	c.send("invoice.overdue", http.StatusOK, 0)
	c.skipHours(1) // this hour has neither an attempt nor a new event
	c.skip(time.Minute)
	c.skipHours(1)
	c.send("user.created", http.StatusOK, 0)

	t.Run("during the outage", func(t *testing.T) {
		u := c.openPage(t, "portal", "UTC")
		u.until(bar(1))
		u.click(evaluate[string](u, bar(1)+".ariaLabel"))
		u.rows(1)
		u.seesRow("invoice.overdue", "Waiting", "refused the connection")
		u.run(chromedp.EmulateViewport(390, 664))
		u.until(`innerWidth === 390 && document.querySelector("td a").getClientRects().length === 1`)
	})
	c.moveTo(c.receiver)
	c.operate("recover", `"recover": {"destination": "billing"}`)
	c.skip(time.Minute)

	for _, page := range []string{"console", "portal"} {
		t.Run(page, func(t *testing.T) {
			u := c.openPage(t, page, "UTC")
			u.until(`/: (\d+), Failed connections \1$/.test(` + bar(1) + `?.ariaLabel)`)
			u.until(bar(1) + `.querySelector(".unreached").offsetHeight > 0`)
			u.click(evaluate[string](u, bar(1)+".ariaLabel"))
			u.sees(": 0 delivered", "waited without an attempt")
			u.rows(1)
			u.seesRow("invoice.overdue", "Delivered")
			u.checkLayout("refused-" + page)

			// The outage began in this hour, after one success.
			u.click(evaluate[string](u, bar(2)+".ariaLabel"))
			failures := evaluate[int](u, `Number(`+bar(2)+`.ariaLabel.match(/Failed connections (\d+)/)[1])`)
			u.sees(fmt.Sprint("Tries ", 1+failures), "prompt.before")
			u.click("Only unsuccessful attempts")
			u.sees("There were none in this period", "waited without an attempt")
			u.click("Waited")
			u.rows(1)
			u.seesRow("invoice.overdue")
		})
	}
}

// A few failed connections can stand for many lost events.
func TestChartCountsExpiredEvents(t *testing.T) {
	c := startChartedCompany(t)
	c.upgrade(24 * time.Hour)
	c.skipHours(1)
	const half = 10
	for range half {
		c.send("invoice.paid", http.StatusOK, 0)
	}
	c.do(func(t *testnode.T) {
		must(c.customer.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"destination": {"name": "billing", "subscribe": {"stream": "events"}, "http": {"url": %q},
			"retry": {"preset": "standard", "lifetime": "5s"}}}`, "http://"+t.FreeAddress())))
	})
	for range half {
		c.publish("invoice.overdue", "")
	}
	c.skip(time.Minute)
	c.openPage(t, "portal", "UTC").sees("10 events failed or expired", ": 10 delivered")
}

// TestChartsOfAWeek makes the manual's pictures. The week has an upgrade, idle hours, an outage and a slow receiver.
func TestChartsOfAWeek(t *testing.T) {
	if *screenshots == "" {
		t.Skip("it needs -screenshots")
	}
	c := startChartedCompany(t)
	c.upgrade(7 * 24 * time.Hour)
	random := rand.New(rand.NewPCG(1, 1))
	types := []string{"invoice.paid", "invoice.paid", "invoice.overdue", "user.created"}
	for ago := 155; ago >= 0; ago-- {
		c.skipHours(1)
		if ago%24 >= 11 && ago%24 < 14 {
			continue
		}
		for range 4 + random.IntN(6) {
			status := int32(http.StatusOK)
			delay := time.Duration(60+random.IntN(140)) * time.Millisecond
			switch {
			case ago >= 75 && ago < 80, random.IntN(120) == 0:
				status = http.StatusUnprocessableEntity
			case ago >= 4 && ago < 8:
				delay *= 4
				if random.IntN(4) == 0 {
					status = http.StatusServiceUnavailable
				}
			}
			c.send(types[random.IntN(len(types))], status, delay)
		}
	}
	for _, page := range []string{"console", "portal"} {
		u := c.openPage(t, page, "UTC")
		u.sees("Last 24 hours", "invoice.paid")
		u.checkLayout(page + "-day")
		u.click("Week")
		u.sees("Last 7 days", "Not recorded")
		u.checkLayout(page + "-week")
		u.savePictures(page+"-manual", chromedp.CaptureScreenshot())
		u.click(evaluate[string](u, bar(13)+".ariaLabel"))
		u.sees("Attempted", "invoice.paid")
		u.checkLayout(page + "-bar")
	}
}
