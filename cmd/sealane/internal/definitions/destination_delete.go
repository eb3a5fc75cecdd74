package definitions

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const deleteHelp = `Deletes a destination. Its history and dead letters stay for their retention, and its name can be applied again.
The subscription of an endpoint goes with it.

Without --force it is refused while messages are pending or held, or events wait for it. With --force, one audited
operation deletes it and turns its backlog into dead letters: unsent messages get the reason LANE_CLOSED, attempts in
flight are waited for, and uncertain messages are given up in your name.`

func destinationDelete(a *cli.App) *cobra.Command {
	var force bool
	var o operations.Flags
	c := &cobra.Command{
		Use: "delete NAME [--force --reason TEXT]", Short: "Remove a destination; with --force, also its backlog",
		Long: deleteHelp, Args: cli.Args("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if force {
				closing := &sealanev1.CloseLane{Destination: args[0], DeleteDestination: true}
				return operations.Start(a, cmd, o, operations.Request(closing))
			}
			if o.OperationID != "" || o.Wait || o.NoWait {
				return cli.Usagef("operation-id, wait and no-wait go with --force, which starts an operation")
			}
			return a.WithReason(o.Reason, func() error {
				return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
					return deleteEmpty(ctx, a, c, args[0])
				})
			})
		},
	}
	o.Register(c)
	c.Flags().Lookup("reason").Usage += " with --force"
	c.Flags().BoolVar(&force, "force", false, "also dead-letter everything that is pending")
	return cli.DeletionDryRun(c, func(cmd *cobra.Command, args []string) error {
		return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
			if err := operations.PlanGate(ctx, a, c, "delete", args[0], nil); err != nil {
				return err
			}
			effect := "the deletion would be refused without --force"
			if force {
				effect = "the backlog would not be sent"
			}
			if err := warnOfBacklog(ctx, a, c, args[0], effect); err != nil {
				return err
			}
			return warnOfExports(ctx, a, c, args[0])
		})
	})
}

// warnOfBacklog says what a command would do about all that waits for a destination, if anything does.
func warnOfBacklog(ctx context.Context, a *cli.App, c *client.Client, name, effect string) error {
	summary, err := cli.SummaryOf(ctx, c, name)
	if b := summary.GetWaiting(); b.GetCount() > 0 || b.GetAtLeast() {
		a.Warnf("%s: %s waiting, %d of them in a stream", effect, cli.Backlog(b), b.GetInStream())
	}
	return err
}

// warnOfExports names a destination whose export would prevent a deletion, even with --force.
func warnOfExports(ctx context.Context, a *cli.App, c *client.Client, name string) error {
	req := &sealanev1.ListDestinationsRequest{PageSize: cli.MaxPage}
	for page, err := range a.Pages(ctx, c.Destinations().ListDestinations, req) {
		if err != nil {
			return err
		}
		for _, d := range page.GetDestinations() {
			if d.GetDeadLetter().GetExport().GetDestination() == name {
				a.Warnf("the deletion would be refused: %s exports its dead letters to %s", d.GetName(), name)
				return nil
			}
		}
	}
	return nil
}

func deleteEmpty(ctx context.Context, a *cli.App, c *client.Client, name string) error {
	resp, err := c.Destinations().DeleteDestination(ctx, &sealanev1.DeleteDestinationRequest{Name: name})
	return a.Print(resp, err, func() error {
		_, err = fmt.Fprintf(a.Out, "destination %s: deleted\n", name)
		return err
	})
}
