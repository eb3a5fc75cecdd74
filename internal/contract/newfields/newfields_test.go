package newfields

import (
	"slices"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// listOnly replaces the list for one test. The real one changes with every release, and is empty right after one.
func listOnly(t *testing.T, names ...string) {
	listed := added
	t.Cleanup(func() {
		added = listed
		watched.Clear()
	})
	added = map[string]bool{}
	for _, name := range names {
		added[name] = true
	}
	watched.Clear()
}

func TestPaths(t *testing.T) {
	listOnly(t, "SubmitRequest.namespace", "ApplyEndpointDefaults.force", "HttpTarget.format", "WhenFull.trim_settled")
	elsewhere := &sealanev1.SubmitRequest{Namespace: new("acme")}
	for _, c := range []struct {
		request any
		want    []string
	}{
		{"not a message", nil},
		{(*sealanev1.SubmitRequest)(nil), nil},
		{&sealanev1.SubmitRequest{Headers: map[string]string{"a": "b"}}, nil},
		{&sealanev1.SubmitBatchRequest{Messages: []*sealanev1.SubmitRequest{{}, elsewhere, elsewhere}},
			[]string{"messages.namespace"}},
		{&sealanev1.CreateOperationRequest{Parameters: &sealanev1.CreateOperationRequest_ApplyEndpointDefaults{
			ApplyEndpointDefaults: &sealanev1.ApplyEndpointDefaults{Force: true},
		}}, []string{"apply_endpoint_defaults.force"}},
		{&sealanev1.ApplyDestinationRequest{Destination: &sealanev1.Destination{
			Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Format: "slack"}},
		}}, []string{"http.format"}},
		{&sealanev1.Stream{WhenFull: sealanev1.WhenFull_refuse}, nil},
		{&sealanev1.Stream{WhenFull: sealanev1.WhenFull_trim_settled}, []string{"when_full=trim_settled"}},
	} {
		if got := In(c.request); !slices.Equal(got, c.want) {
			t.Errorf("%v: %q, want %q", c.request, got, c.want)
		}
	}
}

func TestOrdinarySubmitAllocatesNothing(t *testing.T) {
	listOnly(t, "SubmitRequest.namespace")
	request := &sealanev1.SubmitRequest{Destination: "d", Payload: []byte("p"), Attributes: map[string]string{"a": "b"}}
	if n := testing.AllocsPerRun(10, func() { In(request) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
