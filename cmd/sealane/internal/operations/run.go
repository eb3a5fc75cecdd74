package operations

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/base/wait"
)

// Run registers a short control operation and, unless o.NoWait is set, waits until it is done. It prints the text done
// on success.
func Run(
	ctx context.Context, a *cli.App, c *client.Client, o Flags, req *sealanev1.CreateOperationRequest, done string,
) error {
	id := cmp.Or(o.OperationID, client.NewKey())
	req.OperationId = id
	req.Reason = o.Reason
	op, err := create(ctx, c, req)
	if err != nil {
		return explainCreateError(a, req, err)
	}
	if o.NoWait && !ended(op.GetState()) {
		return printRegistered(a, op)
	}
	var pause time.Duration
	for !ended(op.GetState()) {
		pause = backoff.Next(pause, 20*time.Millisecond, time.Second)
		if wait.Pause(ctx, pause) != nil {
			return fmt.Errorf("operation %s is %s and was not done within the timeout; it goes on%s",
				id, op.GetState(), cli.Prefixed(": ", progressText(op)))
		}
		op, err = get(ctx, c, id)
		if err != nil {
			return err
		}
	}
	if err := rejection(op); err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(op)
	}
	_, err = fmt.Fprintf(a.Out, "%s%s (operation %s %s)\n", done+missedText(op), a.Verbose.Detail("%s", where(op)),
		op.GetOperationId(), op.GetState())
	return err
}

// missedText says how many missed stream entries the resume of a lane has skipped. It is empty unless the operation
// asked to skip them.
func missedText(op *sealanev1.Operation) string {
	if !op.GetResumeLane().GetSkipMissed() {
		return ""
	}
	n := op.GetProgress().GetMissedSkipped()
	return fmt.Sprintf(", %d missed %s skipped", n, cli.Plural(n, "event"))
}

func ended(s sealanev1.OperationState_Value) bool {
	return s >= sealanev1.OperationState_COMPLETED
}

// rejection returns the error of a rejected operation, or nil. It also returns an error for a state of a later release,
// which must not pass for success.
func rejection(op *sealanev1.Operation) error {
	if cli.IsUnknown(op.GetState()) {
		return fmt.Errorf("operation %s has the state %s, which this CLI does not know; ask with a newer one",
			op.GetOperationId(), op.GetState())
	}
	if op.GetState() != sealanev1.OperationState_REJECTED {
		return nil
	}
	if op.GetError() != nil {
		return withAdvice(op, status.ErrorProto(op.GetError()))
	}
	for _, t := range op.GetTargets() {
		if t.GetError() != nil {
			return status.ErrorProto(t.GetError())
		}
	}
	return fmt.Errorf("operation %s was rejected, and the node does not say why", op.GetOperationId())
}

func where(op *sealanev1.Operation) string {
	text := ""
	for _, t := range op.GetTargets() {
		if t.GetPosition() != "" {
			text += " " + t.GetPosition()
		}
	}
	return cli.Prefixed(" at", text)
}
