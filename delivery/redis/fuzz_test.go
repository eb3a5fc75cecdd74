package redis

import (
	"testing"

	"github.com/sealane/sealane/delivery"
	"github.com/sealane/sealane/delivery/internal/session"
	"github.com/sealane/sealane/policy"
)

func FuzzReplies(f *testing.F) {
	for _, s := range []string{"added 1-0", "refused OOM", "$-1", "$99999999", "*3", "200 history", "50 history", "200 ?"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if v := verdictOf(text); !policy.LegalOutcome(v.SideEffect, v.Disposition) {
			t.Errorf("verdict %+v", v)
		}
		if absence([]delivery.UnknownAttempt{{Checkpoint: text}}, noHistory, 100).Answer == policy.ProbeAbsent {
			t.Error("absence is proof on a server that reports no history")
		}
		if text != "" {
			if n, ok := replyLimits()([]byte(text)); ok && (n < session.NoBody || n > maxBulkBytes) {
				t.Errorf("a body of %d bytes is allowed", n)
			}
		}
	})
}
