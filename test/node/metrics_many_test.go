package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sealane/sealane/internal/service/streams"
	"github.com/sealane/sealane/test/support/testnode"
)

// Of many subscriptions, a group and a push subscription that lags keep their series, and their values stay current
// while the choice of them is kept.
func TestMetricsChooseAmongSubscriptions(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		b, r := startNode(t), newReceiver(t)
		s := newStreamer(t, b.n)
		for i := range 12 {
			name := fmt.Sprint("a", i)
			s.put("streams/"+name, `{}`)
			s.push(name, r.URL, "", `"stream":"`+name+`"`)
		}
		s.put("streams/zzz", `{}`)
		s.put("subscriptions/zzz-group", `{"stream":"zzz"}`)
		s.push("zzz-push", r.URL, `"lane":{"max_pending":1},`, `"stream":"zzz"`)
		s.operate(`"pause_lane":{"destination":"zzz-push"}`)
		s.fill("zzz", 3)

		start := func(choose func()) { choose() }
		scraper := func() func() string {
			registry := prometheus.NewRegistry()
			registry.MustRegister(&streams.Collector{
				Groups: partsOf(b.n).Groups, Definitions: partsOf(b.n).Definitions, Reader: partsOf(b.n).Reader,
				MaxExported: 2, Go: func(choose func()) { start(choose) }, Running: t.Context(),
			})
			return func() string {
				families, err := registry.Gather()
				s.must(err)
				var lines []string
				for _, f := range families {
					for _, m := range f.GetMetric() {
						switch labels := m.GetLabel(); f.GetName() {
						case "sealane_subscription_lag":
							lines = append(lines, fmt.Sprint(labels[2].GetValue(), "=", m.GetGauge().GetValue()))
						case "sealane_subscriptions_omitted":
							lines = append(lines, fmt.Sprint("omitted=", m.GetGauge().GetValue()))
						}
					}
				}
				slices.Sort(lines)
				return strings.Join(lines, " ")
			}
		}
		var scrape func() string
		s.until("both are chosen", func() bool {
			scrape = scraper()
			return scrape() == "omitted=12 zzz-group=3 zzz-push=2"
		})
		s.publish("zzz", "x")
		s.equal("the next scrape", scrape(), "omitted=12 zzz-group=4 zzz-push=3")

		var unfinished []func()
		start = func(choose func()) { unfinished = append(unfinished, choose) }
		t.Pause(3 * time.Minute)
		s.publish("zzz", "x")
		for range 2 {
			s.equal("a scrape during a long choice", scrape(), "omitted=12 zzz-group=5 zzz-push=4")
		}
		s.equal("the choices that have begun", len(unfinished), 1)

		scrape = scraper()
		s.equal("a scrape during the first choice", scrape(), "")
		unfinished[1]()
		s.equal("a scrape after it", scrape(), "omitted=12 zzz-group=5 zzz-push=4")
	})
}

// A first loss gets a series with its age, although other streams have lost more and other groups lag more.
func TestRecentLossesGetSeries(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		s := newStreamer(t, b.n)
		lose := func(stream string, entries int) {
			s.fill(stream, entries+1)
			s.awaitLength(stream, 1)
		}
		for _, name := range []string{"a", "b", "new"} {
			s.put("streams/"+name, `{"retention_maxlen":1}`)
			s.put("subscriptions/"+name+"-group", `{"stream":"`+name+`"}`)
		}
		s.put("streams/jobs", `{}`)
		s.put("subscriptions/discards", `{"stream":"jobs","enable_dlq":false}`)
		s.put("subscriptions/keeps", `{"stream":"jobs"}`)
		lose("a", 9)
		lose("b", 9)
		t.Pause(time.Hour)
		lose("new", 1)
		s.publish("jobs", "x")
		for _, group := range []string{"discards", "keeps"} {
			s.equal("nack", s.settle(group+":nack", `"permanent":true,`, s.take(group, 1)...), "ok")
		}
		t.Pause(time.Minute)

		registry := prometheus.NewRegistry()
		registry.MustRegister(&streams.Collector{
			Groups: partsOf(b.n).Groups, Definitions: partsOf(b.n).Definitions, Reader: partsOf(b.n).Reader,
			MaxExported: 2, Go: func(choose func()) { choose() }, Running: t.Context(),
		})
		families, err := registry.Gather()
		s.must(err)
		var ages []string
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if strings.HasSuffix(f.GetName(), "_age_seconds") {
					var names []string
					for _, l := range m.GetLabel() {
						names = append(names, l.GetValue())
					}
					ages = append(ages, fmt.Sprintf("%v %.0f min", names, m.GetGauge().GetValue()/60))
				}
			}
		}
		s.equal("the ages", ages, []string{
			"[default a] 61 min", "[default new] 1 min",
			"[default dead_lettered jobs keeps] 1 min", "[default discarded jobs discards] 1 min",
		})
	})
}
