package messages

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestTraceNamesAPushSubscription(t *testing.T) {
	for want, fate := range map[string]*sealanev1.EventFate{
		"direct":                  {Destination: "direct"},
		"group":                   {Subscription: "group"},
		"endpoint":                {Destination: "endpoint", Subscription: "endpoint"},
		"crm (subscription feed)": {Destination: "crm", Subscription: "feed"},
	} {
		if got := receiverOf(fate); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
