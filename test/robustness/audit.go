package robustness

import (
	"context"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// Audit reads the ledger of all messages, page by page, and compares it with the submitters' results and the receiver's
// requests. The cluster must be idle. It may come from a backup, and its clocks may have been moved.
func Audit(ctx context.Context, query sealanev1.QueryServiceClient, submitted []audit.Submitted, seen []Seen) (*audit.Report, error) {
	record := audit.Record{Submitted: submitted, Requests: requestsOf(seen), ClockFaults: true, Restored: true}
	return audit.Run(ctx, record, query)
}

// audit is Audit with the further evidence that a run has.
func (r *Run) audit(ctx context.Context) (report *audit.Report, err error) {
	record := audit.Record{
		Submitted: r.Submitted(), Requests: requestsOf(r.Receiver.Requests()),
		ClockFaults: r.hadClockFaults(), Derived: r.derived,
	}
	if r.subscribers != nil {
		if record.Stream, err = r.subscribers.Record(ctx); err != nil {
			return nil, err
		}
	}
	return audit.Run(ctx, record, r.Admin.Query())
}

func (c *Cluster) hadClockFaults() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.all, func(m *Member) bool { return m.Faults.clockMoved.Load() })
}

func requestsOf(seen []Seen) []audit.Request {
	requests := make([]audit.Request, len(seen))
	for i, s := range seen {
		q := testreceiver.Request{ID: s.WebhookID, Attempt: s.Attempt, Hash: s.Body, At: s.At, Answer: s.Answer}
		q.Generation = s.Generation
		requests[i] = audit.RequestOf(q)
	}
	slices.SortStableFunc(requests, func(x, y audit.Request) int { return x.At.Compare(y.At) })
	return requests
}
