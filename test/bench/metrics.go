package main

import (
	"context"
	"net/http"
	"strings"

	"github.com/sealane/sealane/test/support/testapi"
)

// readings holds a node's metrics, keyed by series name and labels as the node prints them.
type readings map[string]float64

func plainREST(addr string) testapi.REST {
	return testapi.REST{URL: "http://" + addr, Client: http.DefaultClient}
}

// metrics scrapes a node's metrics.
func metrics(ctx context.Context, addr string) (readings, error) {
	scrape, err := plainREST(addr).Metrics(ctx)
	return readings(scrape), err
}

// sum adds up the series of a family. If a label is given, only series that contain that text count.
func (m readings) sum(family string, label ...string) (sum float64) {
	for series, v := range m {
		rest, ok := strings.CutPrefix(series, family)
		if ok && (rest == "" || rest[0] == '{') && (len(label) == 0 || strings.Contains(rest, label[0])) {
			sum += v
		}
	}
	return sum
}
