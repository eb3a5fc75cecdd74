package whole

import (
	"context"
	"fmt"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testapi"
)

// visitFalseDate moves all clocks beyond the retention of usage, submits there, and resets the cluster's time. No usage
// may be lost, or stay in the future. It comes after the audit, because retention removes the ledger meanwhile.
func (r *Run) visitFalseDate() {
	const ahead = 2 * record.UsageKept
	const within = 5 * stamp.WallStable
	accepted := func(around time.Time) uint64 { return r.usage(around).GetAccepted() }
	want := accepted(time.Now())
	for _, id := range r.cluster.all() {
		r.cluster.clockOf(id).Step(ahead, 0)
	}
	r.awaitWithin("a submit counts on the false date", within, 5*time.Second, func(ctx context.Context) error {
		request := &sealanev1.SubmitRequest{Destination: r.widest, IdempotencyKey: fmt.Sprint("ahead-", want)}
		if _, err := r.load.client.Delivery().Submit(ctx, request); err != nil {
			return err
		}
		want++
		if accepted(time.Now().Add(ahead)) == 0 {
			return fmt.Errorf("none of %d does", want)
		}
		return nil
	})
	for _, id := range r.cluster.all() {
		r.cluster.clockOf(id).Correct()
	}
	time.Sleep(5 * time.Second) // the nodes compare their clocks again
	reset := testapi.Request("reset-clock", `"reset_clock": {}`)
	r.awaitWithin("reset the clock", within, 2*time.Second, func(context.Context) error {
		o, err := r.load.operation(reset, callWait)
		if err == nil && o.GetState() != sealanev1.OperationState_COMPLETED {
			return fmt.Errorf("it is not complete: %v", o)
		}
		return err
	})
	present, future := accepted(time.Now()), accepted(time.Now().Add(ahead))
	if (present != want || future != 0) && !r.bad() {
		r.problem("MISCOUNTED: of %d submits, the usage has %d now and %d on the false date", want, present, future)
	}
}

// usage reads the usage of the days around a time.
func (r *Run) usage(around time.Time) (u *sealanev1.UsageCounts) {
	r.awaitWithin("read the history", leadWithin, time.Second, func(ctx context.Context) error {
		page, err := r.load.client.Query().ListHistories(ctx, audit.DaysAround("", around))
		if err == nil {
			u = page.GetHistories()[0].GetTotal().GetUsage()
		}
		return err
	})
	return u
}
