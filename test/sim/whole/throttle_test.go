package whole

import (
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// No random receiver throttles one message so often that its ledger leaves attempts out.
func TestOneMessageIsThrottledForLong(t *testing.T) {
	testscale.Check(t)
	const seed, omitted = 1, 5
	p := plan{nodes: 3, shards: 1, workers: 1, registers: 1, volumeBytes: 192 << 20, lasts: 2 * time.Second}
	testnode.SimulateSeeded(t, seed, func(t *testnode.T) {
		r := newRun(t, seed, p)
		r.receivers.throttleThrough = audit.FirstKept + omitted + audit.NewestKept - 1
		r.execute()
		for _, problem := range r.problems {
			t.Error(problem)
		}
		if !t.Failed() && r.report.ledger.Omitted != omitted {
			t.Errorf("the audit met %d omitted attempts, want %d", r.report.ledger.Omitted, omitted)
		}
	})
}
