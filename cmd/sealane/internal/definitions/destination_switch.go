package definitions

import (
	"context"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const offHelp = `Switches a destination off. Nothing is sent to it, submits are refused, and an endpoint skips the
events that are published while it is off. Messages and events that already wait are kept, and are sent when it is
switched on.

To keep new messages for later instead, use "sealane lane pause".`

const onHelp = `Switches a destination on. An endpoint gets what waits for it, and the events that are published from
now on. "sealane recover NAME --include-skipped --since TIME" sends those that were published while it was off.`

// destinationSwitch builds the command off or the command on.
func destinationSwitch(a *cli.App, off bool) *cobra.Command {
	c := &cobra.Command{Use: "on NAME", Short: "Switch a destination on again", Long: onHelp, Args: cli.Args("NAME")}
	state := "it is switched on"
	if off {
		c.Use = "off NAME"
		c.Short = "Switch a destination off, so that it gets nothing new"
		c.Long = offHelp
		state = "it is switched off"
	}
	dryRun := c.Flags().Bool("dry-run", false, "show what would happen, and change nothing")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
			if *dryRun {
				return planSwitch(ctx, a, c, args[0], off)
			}
			resp, err := c.Destinations().UpdateDestination(ctx, &sealanev1.UpdateDestinationRequest{
				Name:        args[0],
				Destination: &sealanev1.Destination{SwitchedOff: &off},
				UpdateMask:  []string{"switched_off"},
			})
			if err != nil {
				return err
			}
			err = printApplied(a, "destination", resp, state)
			if !off {
				a.NoteRemainingStops(ctx, c, args[0], "switch_on")
			}
			return err
		})
	}
	return a.ReasonFlag(c)
}

// planSwitch prints what switching a destination would affect, for --dry-run.
func planSwitch(ctx context.Context, a *cli.App, c *client.Client, name string, off bool) error {
	verb, effect := "switch on", "its backlog would be sent, unless something else stops it"
	if off {
		verb, effect = "switch off", "its backlog would be kept until it is switched on"
	}
	if err := operations.PlanGate(ctx, a, c, verb, name, nil); err != nil {
		return err
	}
	return warnOfBacklog(ctx, a, c, name, effect)
}
