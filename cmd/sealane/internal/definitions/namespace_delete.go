package definitions

import (
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const namespaceDeleteHelp = `Deletes a namespace for good: its API keys, destinations, streams, subscriptions, messages, dead letters and
operations. Pending messages are not delivered. The deletion cannot be cancelled. When it is done, the name can be
created again, and starts empty. Its usage is removed too, so run "sealane usage" for its last bill first.

At a terminal it asks first. --dry-run shows the namespace as "namespace get" does. The deletion itself can still be
refused: for your roles, for your own namespace, or for one that has callers in the file of principals.`

func namespaceDelete(a *cli.App) *cobra.Command {
	c := operations.WaitByDefault(operations.NewCommand(a, "delete NAME", "Delete a namespace with all of its data",
		namespaceDeleteHelp, []string{"NAME"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			req.Parameters = &sealanev1.CreateOperationRequest_DeleteNamespace{
				DeleteNamespace: &sealanev1.DeleteNamespace{Namespace: args[0]},
			}
			return nil
		}))
	yes := c.Flags().BoolP("yes", "y", false, "skip the confirmation prompt")
	deleteNow := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		// A script is not asked and needs no --yes, because earlier releases did not require it. There is no prompt
		// either if the command will be refused anyway.
		reason, _ := cmd.Flags().GetString("reason")
		if a.CanAsk() && reason != "" && name != undeletable {
			question := fmt.Sprintf("Delete the namespace %s with its usage and all the data that it has by then, "+
				"for good?", name)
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
		effect := "Deleting " + args[0] + " removes all of this, its pending messages, and its usage for billing."
		return a.PreviewDeletion(cmd, namespaceGet(a), args, effect)
	})
}

// undeletable is the namespace that every cluster has and that cannot be deleted.
const undeletable = "default"
