package client

import (
	"context"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Recover sends what a destination has missed, and waits until the operation is done, which takes as long as the
// receiver needs. The counts are in the operation's Progress.Recover. A cancelled operation is returned without an
// error, so check its State.
//
// operationID makes it safe to repeat the call; if it is empty, a new ID is generated. If ctx ends first, the operation
// goes on, and its last seen state is returned with the error. To show progress, use CreateOperation and
// WatchOperation.
func (c *Client) Recover(
	ctx context.Context, operationID, reason string, p *sealanev1.Recover,
) (*sealanev1.Operation, error) {
	if operationID == "" {
		operationID = NewKey()
	}
	resp, err := c.control.CreateOperation(ctx, &sealanev1.CreateOperationRequest{
		OperationId: operationID, Reason: reason, Parameters: &sealanev1.CreateOperationRequest_Recover{Recover: p},
	})
	if err != nil {
		return nil, err
	}
	op := resp.GetOperation()
	if op.GetState() < sealanev1.OperationState_COMPLETED {
		for now, err := range c.WatchOperation(ctx, operationID) {
			if err != nil {
				return op, err
			}
			op = now
		}
	}
	if op.GetState() == sealanev1.OperationState_REJECTED {
		return op, status.ErrorProto(op.GetError())
	}
	return op, nil
}
