package node

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestReferenceOfMetrics(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		registry, descriptions := partsOf(startCluster(t, 1).Node("n1")).Metrics.Registry, make(chan *prometheus.Desc)
		go func() {
			registry.Describe(descriptions)
			outboxrelay.NewMetrics().Describe(descriptions)
			close(descriptions)
		}()
		described := regexp.MustCompile(`fqName: "sealane_(\w+)", help: ("(?:[^"\\]|\\.)*").*variableLabels: \{(.*)\}\}$`)
		var rows [][]string
		for d := range descriptions {
			if m := described.FindStringSubmatch(d.String()); m != nil {
				help, _ := strconv.Unquote(m[2])
				rows = append(rows, []string{"`" + m[1] + "`", strings.ReplaceAll(m[3], ",", ", "), help})
			}
		}
		slices.SortFunc(rows, slices.Compare)
		var p doctest.Page
		p.Text("# Metrics")
		p.Text("Each name begins with `sealane_`. [Monitoring](../operating/monitoring.md) says how to scrape and aggregate them.")
		p.Table("Metric", "Labels", "Meaning")
		for _, row := range rows {
			p.Row(row...)
		}
		p.Check(t, "../../docs/reference/metrics.md")
	})
}
