package demo

import (
	"context"
	"fmt"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const shippingMessages = 10

// circuit shows a lane that stops by itself while its receiver refuses everything, and resumes once the receiver is
// fixed.
func (d *demo) circuit(ctx context.Context) error {
	d.receiver.sink.SetMode(shippingPath, "/status/401")
	ids := make([]string, shippingMessages)
	for i := range ids {
		id, err := d.submit(ctx, shipping, fmt.Sprintf(`{"parcel": %d}`, i+1))
		if err != nil {
			return err
		}
		ids[i] = id
	}
	d.out.tell("The receiver has lost our credentials: it answers 401 to everybody. %d parcels are submitted.",
		len(ids))
	if err := d.awaitCircuit(ctx, sealanev1.CircuitPhase_OPEN); err != nil {
		return err
	}
	d.out.tell("After %d refusals the circuit breaker opens. The other parcels wait, and lose none of their attempts.",
		len(d.receiver.requests(shippingPath)))
	if err := d.passThrough(ctx); err != nil {
		return err
	}
	d.receiver.sink.SetMode(shippingPath, "/ok")
	refused := len(d.receiver.requests(shippingPath))
	d.out.tell("The receiver is repaired. Nobody tells Sealane.")
	for _, id := range ids {
		m, err := d.await(ctx, id, sealanev1.GenerationState_DELIVERED)
		if err != nil {
			return err
		}
		if n := m.GetGenerations()[0].GetAttemptsCounted(); n > 1 {
			return fmt.Errorf("%s had %d attempts counted against its budget; refusals of everybody must not count", id,
				n)
		}
	}
	if err := d.awaitCircuit(ctx, sealanev1.CircuitPhase_CLOSED); err != nil {
		return err
	}
	d.out.tell("A trial succeeded, then another, and sending goes on: "+
		"all %d parcels are delivered, after %d refused requests in all.", len(ids), refused)
	return nil
}

// passThrough shows that other lanes are unaffected: an order is delivered while the lane of shipping is stopped.
func (d *demo) passThrough(ctx context.Context) error {
	_, _, err := d.submitUntil(ctx, orders, `{"order": "while shipping is stopped"}`,
		sealanev1.GenerationState_DELIVERED)
	if err != nil {
		return err
	}
	d.out.tell("Meanwhile an order goes through: the other destinations do not notice.")
	return nil
}

// awaitCircuit waits until the circuit of the destination shipping is in the phase want.
func (d *demo) awaitCircuit(ctx context.Context, want sealanev1.CircuitPhase_Value) error {
	var c *sealanev1.Circuit
	err := d.until(ctx, func(ctx context.Context) (bool, error) {
		resp, err := d.client.Query().GetLane(ctx, &sealanev1.GetLaneRequest{
			Destination: shipping,
			Consistency: sealanev1.Consistency_linearizable,
		})
		if err != nil {
			return false, err
		}
		targets := resp.GetLane().GetTargets()
		if len(targets) == 0 {
			return false, nil
		}
		c = targets[len(targets)-1].GetCircuit()
		return c.GetPhase() == want, nil
	})
	if err != nil {
		return fmt.Errorf("the circuit should become %s and is %s: %w", want, c.GetPhase(), err)
	}
	return nil
}
