package operations

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func operationCommand(a *cli.App) *cobra.Command {
	return a.ClientGroup("operation", "Inspect and cancel control operations",
		operationList(a), operationGet(a), operationWatch(a), operationConfirm(a), operationCancel(a))
}

func operationCancel(a *cli.App) *cobra.Command {
	return NewCommand(a, "cancel ID", "Cancel an unfinished operation",
		"Completed steps are not undone. For example, a node that was being removed stays drained.", []string{"ID"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			return Request(&sealanev1.CancelOperation{OperationId: args[0]}), nil
		})
}

func operationList(a *cli.App) *cobra.Command {
	var state, kind, actor string
	var only sealanev1.OperationState_Value
	page := func(
		ctx context.Context, c *client.Client, size int32, token string,
	) ([]*sealanev1.Operation, string, error) {
		resp, err := c.Control().ListOperations(ctx, &sealanev1.ListOperationsRequest{
			State: only, Kind: kind, Actor: actor, PageSize: size, PageToken: token,
		})
		return resp.GetOperations(), resp.GetNextPageToken(), err
	}
	head := []string{"OPERATION", "KIND", "STATE", "REGISTERED", "BY", "WHAT", "REASON"}
	table := cli.Columns(head, func(o *sealanev1.Operation) []string {
		return []string{o.GetOperationId(), operationKind(o), o.GetState().String(), cli.Time(o.GetRegisteredAt()),
			cmp.Or(o.GetActor(), "-"), cmp.Or(parameters(o), "-"), o.GetReason()}
	})
	list := cli.List[*sealanev1.Operation]{Name: "operations", Page: page, Table: table}
	c := list.Command(a, "List operations, newest first")
	c.PreRunE = func(*cobra.Command, []string) (err error) {
		only, err = cli.EnumFlag[sealanev1.OperationState_Value]("state", state, cli.EnumChoices(only.Descriptor()))
		return err
	}
	c.Flags().StringVar(&state, "state", "", "only in this state, for example APPLYING")
	c.Flags().StringVar(&kind, "kind", "", "filter by kind, for example move_replica")
	c.Flags().StringVar(&actor, "actor", "", "only by this actor")
	return c
}

func operationGet(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get ID", Short: "Show an operation with its targets", Args: cli.Args("ID"),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Control().GetOperation(ctx, &sealanev1.GetOperationRequest{Id: args[0]})
			return a.Print(resp.GetOperation(), err, func() error {
				printOperation(a.Out, resp.GetOperation(), a.Verbose)
				return nil
			})
		}),
	}
}

func printOperation(w io.Writer, o *sealanev1.Operation, verbose cli.Verbosity) {
	line := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	line("%s: %s", describeOperation(o), o.GetState())
	line("  operation  %s", o.GetOperationId())
	line("  reason     %s", cli.Printable(o.GetReason()))
	line("  by         %s, registered %s%s", cmp.Or(cli.Printable(o.GetActor()), "-"),
		cli.Time(o.GetRegisteredAt()), verbose.Detail(" at %s", o.GetRegisteredPosition()))
	if text := progressText(o); text != "" {
		line("  progress   %s, in this state since %s", text, cli.Time(o.GetUpdatedAt()))
	}
	if o.GetCompletedAt() != nil {
		line("  ended      %s", cli.Time(o.GetCompletedAt()))
	}
	if e := o.GetFileErasure(); e != nil && erasedSome(o) {
		line("  files      %s", fileErasureText(e))
	}
	if e := o.GetError(); e != nil {
		line("  why        %s", cli.Printable(e.GetMessage()))
	}
	if len(o.GetTargets()) > 0 {
		targetTable(o.GetTargets(), verbose).Print(w)
	}
	if o.GetVerifyDigests() != nil || o.GetRepairReplicas() != nil {
		if t, _, _ := digestTable(o.GetTargets()); t.Len() > 1 {
			t.Print(w)
		}
	}
}

// erasedSome reports whether an erasure has erased something, or has found it erased before.
func erasedSome(op *sealanev1.Operation) bool {
	return op.GetProgress().GetApplied()+op.GetProgress().GetSkipped() > 0
}

// fileErasureText says which nodes still have erased bytes in their files.
func fileErasureText(e *sealanev1.FileErasure) string {
	if len(e.GetPendingNodes()) == 0 {
		return "the bytes have left every node"
	}
	return fmt.Sprintf("the bytes are still on %s, until %s at the latest%s", strings.Join(e.GetPendingNodes(), ", "),
		cli.Time(e.GetDeadline()), cli.Prefixed("; done: ", strings.Join(e.GetDoneNodes(), ", ")))
}

func operationWatch(a *cli.App) *cobra.Command {
	var limit time.Duration
	c := &cobra.Command{
		Use: "watch ID", Short: "Follow an operation until it is done", Args: cli.Args("ID"),
		Long: "Shows progress on standard error, then the result. The exit code is that of the command that started\n" +
			"the operation. With --output json it prints a line for each change.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Watch(cmd, limit, func(ctx context.Context, c *client.Client) error {
				err := watchOperation(ctx, a, c, args[0])
				// The node may report the deadline a moment before the context does, so the clock decides.
				if deadline, limited := ctx.Deadline(); err != nil && limited && !time.Now().Before(deadline) {
					return fmt.Errorf("operation %s has not ended in the time that --for allows; it goes on", args[0])
				}
				return err
			})
		},
	}
	cli.DurationVar(c.Flags(), &limit, "for", 0, "maximum time to watch; default: no limit")
	return c
}

func watchOperation(ctx context.Context, a *cli.App, c *client.Client, id string) error {
	op := &sealanev1.Operation{OperationId: id}
	if !a.JSON() {
		return follow(ctx, a, c, op, progressPrinter(a))
	}
	for now, err := range c.WatchOperation(ctx, id) {
		if err != nil && ctx.Err() != nil {
			return &cli.NotAwaitedError{ID: id, State: op.GetState()}
		}
		if err != nil {
			return err
		}
		op = now
		if err := a.PrintLine(op); err != nil {
			return err
		}
	}
	return failureOf(op)
}
