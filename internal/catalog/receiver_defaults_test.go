package catalog_test

import (
	"reflect"
	"testing"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
)

// The outage scenarios in shard/host run with these values.
func TestReceiverDefaults(t *testing.T) {
	retry, circuit := policy.StandardRetry(), policy.DefaultCircuit()
	circuit.Adaptive = true
	check := func(d catalog.Destination, u policy.Uncertainty) {
		t.Helper()
		if d = d.WithReceiverDefaults(); !reflect.DeepEqual(d.Retry, retry) || d.Circuit != circuit || d.Uncertainty != u {
			t.Errorf("got %+v\nwant %+v, %+v, %+v", d, retry, circuit, u)
		}
	}
	check(catalog.Destination{}, policy.Uncertainty{})

	u := policy.Uncertainty{OnUncertain: policy.UncertainRetry, AcceptDuplicates: true}
	atLeastOnce := catalog.Destination{Uncertainty: u}
	u.MaxRetries = 11
	check(atLeastOnce, u)

	retry.MaxAttempts = 3
	check(catalog.Destination{Retry: policy.Retry{MaxAttempts: 3}}, policy.Uncertainty{})
}
