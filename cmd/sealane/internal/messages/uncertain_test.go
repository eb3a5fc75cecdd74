package messages

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// The next automatic step is also reported while a probe is in flight.
func TestByItself(t *testing.T) {
	soon := timestamppb.New(time.Unix(0, 0))
	for want, p := range map[string]*sealanev1.ProbeReport{
		"waits for you": nil, "being asked now": {}, "asked 1970-01-01T00:00:00.000Z": {NextAt: soon},
		"asked again 1970-01-01T00:00:00.000Z": {AskedAt: soon, NextAt: soon},
	} {
		if got := automaticNextStep(&sealanev1.UncertainAttempt{LastProbe: p}); got != want {
			t.Errorf("%v: %q, want %q", p, got, want)
		}
	}
}
