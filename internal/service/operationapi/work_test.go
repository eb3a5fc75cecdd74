package operationapi

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func readReplay(t *testing.T, p *sealanev1.Replay) *workReader {
	t.Helper()
	m := &sealanev1.CreateOperationRequest{Parameters: &sealanev1.CreateOperationRequest_Replay{Replay: p}}
	r, err := newWorkReader(nil, "default", m)
	if err != nil {
		t.Fatal(err)
	}
	r.replay(p)
	return r
}

// What an operation shows of its parameters is what was asked for.
func TestReplayParametersRoundTrip(t *testing.T) {
	for _, version := range []string{"pinned", "latest", "3"} {
		asked := &sealanev1.Replay{
			Filter: &sealanev1.DeadLetterFilter{Destination: "billing"}, Version: version, RatePerSecond: 5, DryRun: true,
		}
		r := readReplay(t, asked)
		if err := r.Err(); err != nil {
			t.Fatal(err)
		}
		var shown sealanev1.Operation
		setWorkParameters(&shown, r.w)
		if !proto.Equal(shown.GetReplay(), asked) {
			t.Errorf("shown %v, asked %v", shown.GetReplay(), asked)
		}
	}
}

func TestReplayNeedsASelection(t *testing.T) {
	r := readReplay(t, &sealanev1.Replay{})
	if err := r.Err(); err == nil || !strings.Contains(err.Error(), "replay.filter") {
		t.Errorf("%v, want an error that names replay.filter", err)
	}
}
