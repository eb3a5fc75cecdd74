package driver

import (
	"fmt"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/service/portal"
	"github.com/sealane/sealane/test/model"
	"github.com/sealane/sealane/test/support/testscale"
)

// sample has stories that simulated nodes can play. Together they end with a number other than zero in each column.
var sample = []string{
	"each-count-differs", "an-event-expires-during-a-groups-outage", "waiting-includes-the-stream",
	"a-cancelled-replay-lifts-no-expiry",
}

// TestPages requires that the console and the portal show the model's numbers at the end of a story.
func TestPages(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	b := startBrowser(t)
	nonzero := map[string]bool{}
	for _, name := range sample {
		t.Run(name, func(t *testing.T) {
			s := readStory(t, "testdata/stories/"+name+".yaml")
			watch := func(p *play) { p.atEnd = func() { p.readPages(b, nonzero) } }
			if failed := simulate(t, s, knownFaults(), watch); failed != nil {
				t.Errorf("%s%s", s[:failed.steps], failed.text)
			}
		})
	}
	for column, seen := range nonzero {
		if !seen {
			t.Errorf("no story has a number in %s", column)
		}
	}
}

// readPages compares each customer's pages with the model, and notes which columns had a number other than zero.
func (p *play) readPages(b *browser, nonzero map[string]bool) {
	nodes := p.cluster.(*simulated)
	transport := nodes.t.Transport()
	transport.TLSClientConfig = nodes.nodes.Credentials.TLS()
	follower := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: nodes.nodes.Node("n2").HTTPAddr()})
	follower.Transport = transport
	_, key := nodes.conn(0)
	show := func(path, key string) table {
		shown, err := b.show(follower, visit{path, key, now()})
		if err != nil {
			p.fail("%s: %v", path, err)
		}
		return shown
	}
	for _, c := range model.ByName(p.world().Customers) {
		pages := map[string]table{}
		for _, name := range []string{"destinations", "subscriptions", "customer"} {
			pages[name] = show("/?namespace="+c.Name+"#/"+name, key)
		}
		pages["customer"] = addMonths(pages["customer"])
		if link, err := ask[*sealanev1.CreatePortalLinkResponse](p.platform(0, c.Name), obj{}); err == nil {
			pages["portal"] = show(portal.Path+"#token="+link.Token, "")
		}
		var differences []string
		for cell, want := range numbers(p.world(), c) {
			if page, offered := pages[cell.page]; offered {
				column := cell.page + ", " + cell.column
				nonzero[column] = nonzero[column] || want > 0
				if got := page[cell.row][cell.column]; got != strconv.Itoa(want) {
					differences = append(differences, fmt.Sprintf("%s: %+v is %q, want %d", c.Name, cell, got, want))
				}
			}
		}
		if len(differences) > 0 {
			p.fail("%s", strings.Join(differences, "\n"))
		}
	}
}

type cell struct{ page, row, column string }

// numbers returns what a customer's pages must show.
func numbers(w *model.World, c *model.Customer) map[cell]int {
	want := map[cell]int{
		{"customer", "usage", "Published"}: c.Usage.Published,
		{"customer", "usage", "Submitted"}: c.Usage.Accepted,
		{"customer", "usage", "Delivered"}: c.Usage.Delivered,
	}
	for _, t := range c.Targets {
		if t.Deleted || t.Kind == model.Reader {
			continue
		}
		counts := w.Counts(c, t)
		if t.Kind.Webhook() {
			want[cell{"destinations", t.Name, "Waiting"}] = counts.Waiting
			want[cell{"destinations", t.Name, "Uncertain"}] = counts.Uncertain
			want[cell{"destinations", t.Name, "Dead letters"}] = counts.DeadLetters
			want[cell{"destinations", t.Name, "Delivered"}] = counts.Delivered
		}
		if t.Kind != model.Destination {
			want[cell{"subscriptions", t.Name, "Waiting"}] = counts.Waiting
			want[cell{"subscriptions", t.Name, "Dead letters"}] = counts.DeadLetters
		}
		if t.Kind == model.Endpoint {
			want[cell{"portal", t.Name, "Waiting"}] = counts.Waiting
			want[cell{"portal", t.Name, "Failed"}] = counts.Failed
		}
	}
	return want
}

// addMonths adds up the rows of a customer's usage, because the model counts from the beginning of the story.
func addMonths(page table) table {
	sum := map[string]string{}
	for _, column := range []string{"Published", "Submitted", "Delivered"} {
		total := 0
		for row, cells := range page {
			if strings.Contains(row, "month") {
				n, _ := strconv.Atoi(cells[column]) // a cell without a number makes the sum wrong
				total += n
			}
		}
		sum[column] = strconv.Itoa(total)
	}
	return table{"usage": sum}
}
