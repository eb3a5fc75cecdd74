package node

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestSummariesByName(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		node := t.StartNode()
		api := testapi.New(t, testapi.Direct{Conn: t.Conn(node.GRPCAddr())})
		for _, name := range []string{"Richards", "enrich", "ostrich", "other", "rich"} {
			api.Apply(testapi.Webhook(name, "http://127.0.0.1/"))
		}
		for filters, want := range map[string][]string{
			`"name_contains": "RICH"`:                         {"Richards", "enrich", "ostrich", "rich"},
			`"name_contains": "rich", "name_prefix": "o"`:     {"ostrich"},
			`"names": ["rich", "none", "enrich", "Richards"]`: {"Richards", "enrich", "rich"},
			`"names": ["rich", "other", "rich"]`:              {"other", "rich"},
			`"names": ["Rich"]`:                               nil,
		} {
			var got []string
			request := testapi.Parse(&sealanev1.ListDestinationSummariesRequest{}, `{"page_size": 2, %s}`, filters)
			for more := true; more; more = request.PageToken != "" {
				page, err := api.Query().ListDestinationSummaries(t.Context(), request)
				t.Must(err)
				for _, d := range page.Destinations {
					got = append(got, d.Name)
				}
				request.PageToken = page.NextPageToken
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", filters, got, want)
			}
		}
		for _, query := range []string{"name_contains=%00", "names=a%00", strings.Repeat("names=a&", 101)} {
			response, err := t.REST(node.HTTPAddr()).Do(t.Context(), "GET", "/v1/destinationSummaries?"+query, nil)
			t.Must(err)
			if response.Status != http.StatusBadRequest {
				t.Errorf("%.20s: status %d", query, response.Status)
			}
		}
	})
}
