package relay

import (
	"testing"
	"time"

	"github.com/sealane/sealane/internal/algorithm/fair"
)

func TestShareOutlastsAShardThatHangs(t *testing.T) {
	const whole = 2 * fair.Share
	var s share
	now := time.Unix(1, 0)
	want := func(when string, available int) {
		t.Helper()
		if got := s.available(now); got != available {
			t.Fatalf("%s: room for %d, want %d", when, got, available)
		}
	}
	s.addShard(0)
	s.addShard(63)
	want("at first", whole)
	hanging := s.take(whole, now)
	want("with all sent", 0)
	now = now.Add(fair.Wait)
	want("after the wait", whole)
	prompt := s.take(10, now)
	s.release(whole, hanging)
	want("after a late answer", whole-10)
	s.release(10, prompt)
	want("after a prompt one", whole)
}
