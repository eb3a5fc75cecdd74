package newfields

import (
	"slices"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestPaths(t *testing.T) {
	withHeaders := &sealanev1.SubmitRequest{Headers: map[string]string{"a": "b"}}
	for _, c := range []struct {
		request any
		want    []string
	}{
		{"not a message", nil},
		{(*sealanev1.SubmitRequest)(nil), nil},
		{&sealanev1.SubmitBatchRequest{Messages: []*sealanev1.SubmitRequest{{}, withHeaders, withHeaders}},
			[]string{"messages.headers"}},
		{&sealanev1.ApplyDestinationRequest{Destination: &sealanev1.Destination{
			Retry:   &sealanev1.RetryPolicy{Preset: sealanev1.RetryPreset_standard},
			Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: "http://a", Method: "PUT"}},
		}}, []string{"http.method", "retry.preset"}},
	} {
		if got := After(7, c.request); !slices.Equal(got, c.want) {
			t.Errorf("%v: %q, want %q", c.request, got, c.want)
		}
		if got := After(8, c.request); got != nil {
			t.Errorf("%v: %q are said to be newer than version 8", c.request, got)
		}
	}
}

func TestOrdinarySubmitAllocatesNothing(t *testing.T) {
	request := &sealanev1.SubmitRequest{Destination: "d", Payload: []byte("p"), Attributes: map[string]string{"a": "b"}}
	if n := testing.AllocsPerRun(10, func() { After(7, request) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
