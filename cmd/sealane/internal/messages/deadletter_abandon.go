package messages

import (
	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const abandonHelp = `Gives up on sending dead letters on to the destination that their own one exports to. The dead letters stay; they are no longer held, so retention and
purge may take them. What is in flight goes on, and its outcome is recorded.

Name the messages, or select dead letters as with replay; --all means every one. Look first with --dry-run.`

func deadLetterAbandon(a *cli.App) *cobra.Command {
	var p sealanev1.AbandonExport
	var yes bool
	c := orderingDeadLetters(a, "abandon-export", "Give up on exports of dead letters", abandonHelp, &p.DryRun,
		func(req *sealanev1.CreateOperationRequest, filter *sealanev1.DeadLetterFilter, ids []string) error {
			p.Filter, p.MessageIds = filter, ids
			req.Parameters = &sealanev1.CreateOperationRequest_AbandonExport{AbandonExport: &p}
			if filter == nil || p.DryRun {
				return nil
			}
			return a.Confirm(yes, "Give up on the export of every dead letter that matches, for good?")
		})
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}
