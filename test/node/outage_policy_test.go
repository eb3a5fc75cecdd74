package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

// withFields adds the members of a JSON object to a definition.
func withFields(t *testnode.T, members string) func(*sealanev1.Destination) {
	t.Helper()
	fields := &sealanev1.Destination{}
	t.Must(protojson.Unmarshal([]byte("{"+members+"}"), fields))
	return func(d *sealanev1.Destination) { proto.Merge(d, fields) }
}

const atLeastOnceFields = `"uncertainty": {"on_uncertain": "retry", "accept_duplicates": true}`

func TestOutageDefaultsSurviveGetAndApply(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		const twoDays = 51*time.Hour + 42*time.Minute + 36*time.Second
		for _, c := range []struct {
			fields       string
			span         time.Duration
			serverErrors bool
			warnings     []string
		}{
			{``, twoDays, true, nil},
			{`"retry": {}`, twoDays, true, nil},
			{atLeastOnceFields, twoDays, true, nil},
			{`"circuit": {"on_server_errors": false, "max_open_for": "5s"}`, twoDays, false, nil},
			{`"circuit": {"open_for": "30s"}`, twoDays, true, nil},
			{`"retry": {"jitter": "full"}`, twoDays, true, nil},
			{`"retry": {"lifetime": "604800s"}`, twoDays, true, nil},
			{`"retry": {"max_attempts": 15}`, twoDays + 20*time.Hour, true, []string{"retry.lifetime"}},
			{`"retry": {"max_attempts": 3}`, 6 * time.Second, true, []string{"retry"}},
			{`"retry": {"preset": "standard", "lifetime": "1000s"}`, 756 * time.Second, true, nil},
			{`"retry": {"initial_backoff": "1s"}`, 2047 * time.Second, true, nil},
			{`"retry": {"initial_backoff": "0s"}`, 0, true, []string{"retry"}},
			{`"retry": {"max_backoff": "3600s"}`, 5*time.Hour + 42*time.Minute + 36*time.Second, true, nil},
			{`"retry": {"max_backoff": "60s", "schedule": ["3600s"]}`, 11 * time.Hour, true, nil},
			{`"retry": {"max_attempts": 2, "schedule": ["3600s", "7200s"]}`, time.Hour, true, []string{"retry.max_attempts"}},
		} {
			applied, err := b.destination.ApplyDestination(t.Context(), definition("out", "https://127.0.0.1/", withFields(t, c.fields)))
			if err != nil {
				t.Fatalf("%s: %v", c.fields, err)
			}
			about := func(warning, field string) bool { return strings.HasPrefix(warning, field+": ") }
			if applied.GetRetrySpan().AsDuration() != c.span || !slices.EqualFunc(applied.GetWarnings(), c.warnings, about) {
				t.Errorf("%s: %v", c.fields, applied)
			}
			got, err := b.destination.GetDestination(t.Context(), &sealanev1.GetDestinationRequest{Name: "out"})
			d := got.GetDestination()
			if err != nil || d.GetRetrySpan().AsDuration() != c.span || d.GetCircuit().GetOnServerErrors() != c.serverErrors ||
				(d.GetCircuit().GetOpenFor() != nil) != strings.Contains(c.fields, `"open_for"`) {
				t.Errorf("%s: %v, %v", c.fields, d, err)
			}
			again, err := b.destination.ApplyDestination(t.Context(), &sealanev1.ApplyDestinationRequest{Destination: d})
			if err != nil || !again.GetUnchanged() {
				t.Errorf("%s: applied again: %v, %v", c.fields, again, err)
			}
		}
	})
}
