package operations

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// highestRate is the API's limit for rate_per_second.
const highestRate uint32 = 100_000

// Confirm counts what a request would take, asks the user, and limits the request to that count. question has one %s
// for the count with its noun. A dry run needs no confirmation.
func Confirm(a *cli.App, cmd *cobra.Command, yes bool, req *sealanev1.CreateOperationRequest, question string) error {
	if yes || isDryRun(req) {
		return nil
	}
	if !cli.IsTerminal(a.In) {
		return a.Confirm(false, question) // fails, and names --yes
	}
	reason, _ := cmd.Flags().GetString("reason")
	if err := cli.CheckReason(reason); err != nil {
		return err
	}
	preview, err := countFirst(a, cmd, req)
	if err != nil {
		return err
	}
	p := preview.GetProgress()
	count := fmt.Sprintf("%d %s", p.GetApplied(), countNoun(preview, p.GetApplied()))
	if n := p.GetHeldCancelled(); n > 0 {
		count += " and " + unrelayedText(n)
	}
	if preview.GetErasure().GetNextPageToken() != "" {
		count = "at least " + count
	}
	if preview.GetConfirmable() {
		req.Confirms = preview.GetOperationId()
	} else {
		count += " (and any more that match by then)"
	}
	noteUnrelayedLeft(a, preview)
	return a.Confirm(false, cli.Printable(strings.Replace(question, "%s", count, 1)))
}

// countFirst runs a request as a dry run at the highest rate, and returns it once it has ended.
func countFirst(
	a *cli.App, cmd *cobra.Command, req *sealanev1.CreateOperationRequest,
) (preview *sealanev1.Operation, err error) {
	dry := proto.CloneOf(req)
	dry.OperationId = client.NewKey()
	dry.Reason = "count before confirming"
	setParameter(dry, "dry_run", true)
	setParameter(dry, "rate_per_second", highestRate)
	err = a.Call(cmd, func(ctx context.Context, c *client.Client) (err error) {
		preview, err = create(ctx, c, dry)
		if err != nil || ended(preview.GetState()) {
			return err
		}
		preview, err = awaitEnd(cmd.Context(), a, c, preview, func(text string) { a.StatusLine("counting: " + text) })
		return err
	})
	if err != nil {
		return nil, err
	}
	return preview, failureOf(preview)
}

// setParameter sets a parameter of a request, if its kind of operation has one of that name.
func setParameter(req *sealanev1.CreateOperationRequest, name protoreflect.Name, value any) {
	p := req.ProtoReflect().Mutable(parametersOf(req)).Message()
	if field := p.Descriptor().Fields().ByName(name); field != nil {
		p.Set(field, protoreflect.ValueOf(value))
	}
}

const confirmHelp = `Runs the replay, purge, abandon-export, resolve, repin or cancellation that a dry run has
counted, and takes no more than that has shown. What has failed or arrived since is left, and
counted as NOT_IN_PREVIEW.`

func operationConfirm(a *cli.App) *cobra.Command {
	var rate uint32
	c := NewCommand(a, "confirm ID", "Carry out what a dry run has shown", confirmHelp, []string{"ID"},
		func(cmd *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			var preview *sealanev1.Operation
			err := a.Call(cmd, func(ctx context.Context, c *client.Client) (err error) {
				preview, err = get(ctx, c, args[0])
				return err
			})
			if err != nil {
				return nil, err
			}
			kind := parametersOf(preview)
			if !preview.GetConfirmable() || kind == nil {
				return nil, cli.Usagef("operation %s is not a finished dry run that can be confirmed; see --help",
					preview.GetOperationId())
			}
			req := Request(preview.ProtoReflect().Get(kind).Message().Interface())
			setParameter(req, "dry_run", false)
			// The console and the prompts count at the highest rate, which is more than a receiver can take.
			if cmd.Flags().Changed("rate") || req.GetReplay().GetRatePerSecond() == highestRate {
				setParameter(req, "rate_per_second", rate)
			}
			req.Confirms = preview.GetOperationId()
			return req, nil
		})
	c.Flags().Uint32Var(&rate, "rate", 0,
		"items per second; default: the dry run's rate, or 100 if a replay's dry run had the highest rate")
	return c
}

// adviseConfirming names the command that carries out a dry run.
func adviseConfirming(a *cli.App, op *sealanev1.Operation) {
	if p := op.GetProgress(); op.GetConfirmable() && p.GetApplied()+p.GetHeldCancelled() > 0 {
		fmt.Fprintln(a.Err, a.Advice("`sealane operation confirm "+op.GetOperationId()+
			" --reason TEXT` takes these and no more"))
	}
}

func unrelayedText(n uint64) string { return cli.Count(n, "waiting event") }

// noteUnrelayedLeft says how many events a cancellation leaves that wait in a stream, and are not messages yet.
func noteUnrelayedLeft(a *cli.App, op *sealanev1.Operation) {
	n := op.GetProgress().GetHeldLeft()
	switch {
	case n == 0:
	case op.GetCancelMessages().GetIncludeHeld():
		fmt.Fprintf(a.Err, "left in the stream: %s that the dry run did not count\n", unrelayedText(n))
	default:
		fmt.Fprintf(a.Err, "left in the stream: %s; --include-held cancels those too\n", unrelayedText(n))
	}
}
