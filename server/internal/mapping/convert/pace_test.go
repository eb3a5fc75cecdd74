package convert

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/policy"
)

func TestManualQuotesTheDefaultPace(t *testing.T) {
	d := catalog.Destination{}.WithOutageDefaults(catalog.Given{})
	for _, page := range []string{"reference/webhooks.md", "guides/customers.md"} {
		text, err := os.ReadFile("../../../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		if want := retryPace(&d); !strings.Contains(strings.ReplaceAll(string(text), "\n> ", " "), want) {
			t.Errorf("%s does not quote this: %s", page, want)
		}
	}
}

func TestPaceOfOtherPolicies(t *testing.T) {
	for want, retry := range map[string]policy.Retry{
		"A failed delivery is not retried. If the receiver refuses everything, a delivery is retried at least every 10m " +
			"until it expires after 72h. A 429 sets its own pace.": {MaxAttempts: 1},
		"A failed delivery gets 3 attempts over about 3s. If the receiver refuses everything, a delivery is retried at " +
			"least every 10m until it expires after 1h. A 429 sets its own pace.": {MaxAttempts: 3, Lifetime: time.Hour},
		"A failed delivery gets 3 attempts over about 6s, with waits of 1s, 5s. If the receiver refuses everything, " +
			"retries continue at this pace, and a last one comes before the delivery expires after 72h. A 429 sets its " +
			"own pace.": {MaxAttempts: 3, Preset: policy.PresetStandard},
	} {
		d := catalog.Destination{Retry: retry}.WithOutageDefaults(catalog.Given{Retry: true})
		if got := retryPace(&d); got != want {
			t.Errorf("%+v:\n got %s\nwant %s", retry, got, want)
		}
	}
}
