package convert

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
)

func TestManualQuotesTheDefaultPace(t *testing.T) {
	for page, uncertainty := range map[string]policy.Uncertainty{
		"reference/webhooks.md": {},
		"guides/support.md":     {OnUncertain: policy.UncertainRetry, AcceptDuplicates: true},
	} {
		text, err := os.ReadFile("../../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		d := catalog.Destination{Uncertainty: uncertainty}.WithReceiverDefaults()
		if want := retryPace(&d); !strings.Contains(strings.ReplaceAll(string(text), "\n> ", " "), want) {
			t.Errorf("%s does not quote this: %s", page, want)
		}
	}
}

func TestPaceOfOtherPolicies(t *testing.T) {
	dedup := policy.Uncertainty{OnUncertain: policy.UncertainRetry, MaxRetries: 2, ReceiverDedupWindow: time.Hour}
	for _, c := range []struct {
		retry       policy.Retry
		uncertainty policy.Uncertainty
		want        []string
	}{
		{retry: policy.Retry{MaxAttempts: 1}, want: []string{"gets one attempt.", "waits for an operator."}},
		{
			retry: policy.Retry{MaxAttempts: 3, Lifetime: time.Hour}, uncertainty: dedup,
			want: []string{"3 attempts over about 3s.", "waited for 1h", "at most 2 retries"},
		},
		{
			retry: policy.Retry{MaxAttempts: 3, Preset: policy.PresetStandard},
			want:  []string{"3 attempts over about 6s, with waits of 1s, 5s.", "waited for 3 days"},
		},
	} {
		d := catalog.Destination{Retry: c.retry, Uncertainty: c.uncertainty}.WithDefaults()
		got := retryPace(&d)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("want %q in: %s", want, got)
			}
		}
	}
}
