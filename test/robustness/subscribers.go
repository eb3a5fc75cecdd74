package robustness

import (
	"context"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/internal/streamload"
)

// subscriptionStall is how long a subscription may stand still once the faults have stopped.
const subscriptionStall = time.Minute

// Subscribe adds a load on a stream to the run. Finish audits it.
func (r *Run) Subscribe(ctx context.Context, o streamload.Options) (err error) {
	dial := func() (*client.Client, error) { return r.Client(client.Options{}) }
	if r.subscribers, err = streamload.Start(ctx, o, r.Admin, dial); err == nil {
		r.stop = append(r.stop, r.subscribers.Quiet)
	}
	return err
}

// auditWithSubscribers reads the ledger once for both audits.
func (r *Run) auditWithSubscribers(ctx context.Context, e *Ending) error {
	entries, err := r.subscribers.Audit(ctx)
	if err != nil {
		return err
	}
	if e.Audit, err = auditLedger(ctx, r.Admin.Query(), r.Submitted(), r.Receiver.Requests(), entries); err == nil {
		e.subscribers = entries.Report()
	}
	return err
}
