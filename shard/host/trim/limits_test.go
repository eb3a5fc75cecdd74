package trim

import (
	"testing"
	"time"

	"github.com/sealane/sealane/shard/record"
)

func TestRetention(t *testing.T) {
	d := &record.Destination{Retention: time.Hour}
	for s, want := range map[record.GenerationState]time.Duration{
		record.StateDelivered: time.Hour, record.StateCancelled: time.Hour, record.StateSuperseded: time.Hour,
		record.StateDeadLettered: record.DefaultDeadLetterRetention, record.StateExpired: record.DefaultDeadLetterRetention,
	} {
		if got := RetentionOf(d, s); got != want {
			t.Errorf("%s is kept %s, want %s", s, got, want)
		}
	}
}
