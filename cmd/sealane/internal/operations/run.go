package operations

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// RunFlags adds the flags --operation-id, --reason and --dry-run, for a command that uses Run.
func RunFlags(c *cobra.Command, operation, why *string, dryRun *bool) {
	c.Flags().StringVar(operation, "operation-id", "",
		"ID that makes the command safe to repeat; default: a random one")
	c.Flags().StringVar(why, "reason", "", "reason to record in the audit trail, up to 256 bytes; required")
	c.Flags().BoolVar(dryRun, "dry-run", false, "show what would happen, and change nothing")
}

// Run registers a control operation and waits until it is done. It prints the text done on success.
func Run(
	ctx context.Context, a *cli.App, c *client.Client, id, why string,
	req *sealanev1.CreateOperationRequest, done string,
) error {
	if id == "" {
		id = client.NewKey()
	}
	req.OperationId = id
	req.Reason = why
	op, err := create(ctx, c, req)
	if err != nil {
		return explainCreateError(a, req, err)
	}
	for pause := 20 * time.Millisecond; !ended(op.GetState()); pause = min(2*pause, time.Second) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return fmt.Errorf("operation %s is %s and was not done within the timeout; it goes on", id, op.GetState())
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
	_, err = fmt.Fprintf(a.Out, "%s%s (operation %s %s)\n", done+missedText(op), where(op), op.GetOperationId(),
		op.GetState())
	return err
}

// missedText says how many missed stream entries the resume of a lane has skipped. It is empty unless the operation
// asked to skip them.
func missedText(op *sealanev1.Operation) string {
	if !op.GetResumeLane().GetSkipMissed() {
		return ""
	}
	n := op.GetProgress().GetMissedSkipped()
	return fmt.Sprintf(", %d missed %s skipped", n, cli.Plural(int(n), "event"))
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
