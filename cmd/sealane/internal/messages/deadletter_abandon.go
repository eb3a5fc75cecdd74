package messages

import (
	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const abandonHelp = `Stops trying to send dead letters to their export destination. The dead letters are kept, but retention
and purge may now remove them. An export that is in flight continues, and its outcome is recorded.

Give message IDs, or select dead letters with the same flags as for replay; --all selects all. Preview
with --dry-run.`

func deadLetterAbandon(a *cli.App) *cobra.Command {
	var p sealanev1.AbandonExport
	var yes bool
	var c *cobra.Command
	c = deadLetterOperation(a, "abandon-export", "Stop trying to export dead letters", abandonHelp, &p.DryRun,
		func(filter *sealanev1.DeadLetterFilter, ids []string) (*sealanev1.CreateOperationRequest, error) {
			p.Filter = filter
			p.MessageIds = ids
			req := operations.Request(&p)
			if filter == nil {
				return req, nil
			}
			return req, operations.Confirm(a, c, yes, req, "Give up on %s, for good?")
		})
	c.Flags().Lookup("state").Usage = "DEAD_LETTERED or EXPIRED; default: both"
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return c
}
