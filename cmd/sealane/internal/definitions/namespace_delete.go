package definitions

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

const namespaceDeleteHelp = `Deletes a namespace for good: its API keys, destinations, streams, subscriptions, messages, dead letters and
operations. Pending messages are not delivered. The deletion cannot be cancelled. When it is done, the name can be
created again, and starts empty. Its usage is removed too, so run "sealane usage" for its last bill first.

If the platform has a deletion_grace, the namespace is only suspended for that time: its keys and links stop, publishes
are refused and nothing is sent. "namespace restore" brings it back.

At a terminal it asks first. --dry-run shows the namespace as "namespace get" does. The deletion itself can still be
refused: for your roles, for your own namespace, or for one that has callers in the file of principals.`

func namespaceDelete(a *cli.App) *cobra.Command {
	var now bool
	c := namespaceOperation(a, "delete", "Delete a namespace with all of its data", namespaceDeleteHelp,
		func(req *sealanev1.CreateOperationRequest, name string) {
			req.Parameters = &sealanev1.CreateOperationRequest_DeleteNamespace{
				DeleteNamespace: &sealanev1.DeleteNamespace{Namespace: name, Now: now},
			}
		})
	c.Flags().BoolVar(&now, "now", false, "delete for good at once, even during or in spite of a deletion_grace")
	yes := c.Flags().BoolP("yes", "y", false, "skip the confirmation prompt")
	deleteNow := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		// A script is not asked and needs no --yes, because earlier releases did not require it. There is no prompt
		// either if the command will be refused anyway.
		reason, _ := cmd.Flags().GetString("reason")
		if a.CanAsk() && reason != "" && name != undeletable {
			question := fmt.Sprintf("Delete the namespace %s with its usage and all the data that it has by then%s?",
				name, cmp.Or(graceText(a, cmd, now), ", for good"))
			if err := a.Confirm(*yes, question); err != nil {
				return err
			}
		}
		return deleteNow(cmd, args)
	}
	return cli.DeletionDryRun(c, func(cmd *cobra.Command, args []string) error {
		if args[0] == undeletable {
			return cli.Usagef("the default namespace cannot be deleted")
		}
		effect := "Deleting " + args[0] + " removes all of this, its pending messages, and its usage for billing" +
			graceText(a, cmd, now) + "."
		return a.PreviewDeletion(cmd, namespaceGet(a), args, effect)
	})
}

// graceText returns a clause that names the platform's deletion_grace. It is empty if there is none, or if the caller
// may not read it.
func graceText(a *cli.App, cmd *cobra.Command, now bool) (text string) {
	_ = a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		resp, err := c.Platform().GetPlatform(ctx, &sealanev1.GetPlatformRequest{})
		if grace := resp.GetPlatform().GetDeletionGrace(); grace != nil && !now {
			text = ", unless it is restored within " + input.FormatDuration(grace.AsDuration())
		}
		return err
	})
	return text
}

// undeletable is the namespace that every cluster has and that cannot be deleted.
const undeletable = "default"
