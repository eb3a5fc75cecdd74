package definitions

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
	"github.com/sealane/sealane/internal/input"
)

const namespaceDeleteHelp = `Suspends a namespace for the platform's deletion_grace, by default 7 days: its keys and
links stop, publishes are refused and nothing is sent. "namespace restore" brings it back. An empty namespace needs no
grace, unless the platform has written one.

When the grace ends, or at once with --now, the namespace is deleted for good: its API keys, destinations, streams,
subscriptions, messages, dead letters and operations. The name can then be created again, and starts empty. Its usage
stays in "sealane usage --all-namespaces".

At a terminal it asks first. A script needs --yes for --now, and if deletion_grace is 0s. --dry-run shows the namespace
as "namespace get" does. The deletion itself can still be refused: for your roles, for your own namespace, or for one
that has callers in the file of principals.`

func namespaceDelete(a *cli.App) *cobra.Command {
	var now bool
	c := namespaceOperation(a, "delete", "Delete a namespace, after a grace for restoring it", namespaceDeleteHelp,
		func(name string) *sealanev1.CreateOperationRequest {
			return operations.Request(&sealanev1.DeleteNamespace{Namespace: name, Now: now})
		})
	c.Flags().BoolVar(&now, "now", false, "delete for good at once, also during the deletion_grace")
	yes := c.Flags().BoolP("yes", "y", false, "do not ask; a script needs this for a final deletion")
	deleteNow := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		// There is no question if the command will be refused anyway.
		reason, _ := cmd.Flags().GetString("reason")
		if reason != "" && args[0] != undeletable && !*yes {
			if err := confirmDeletion(a, cmd, args[0], now); err != nil {
				return err
			}
		}
		return deleteNow(cmd, args)
	}
	return cli.DeletionDryRun(c, func(cmd *cobra.Command, args []string) error {
		if args[0] == undeletable {
			return cli.Usagef("the default namespace cannot be deleted")
		}
		grace, err := graceOf(a, cmd, args[0], now)
		if err != nil {
			return err
		}
		effect := "Deleting " + args[0] + " removes all of this and its pending messages" + graceText(grace) + "."
		return a.PreviewDeletion(cmd, namespaceGet(a), args, effect)
	})
}

// confirmDeletion asks a person, and refuses a final deletion by a script.
func confirmDeletion(a *cli.App, cmd *cobra.Command, name string, now bool) error {
	grace, err := graceOf(a, cmd, name, now)
	if e, ok := client.AsError(err); ok && e.Reason == client.ReasonNamespaceNotFound {
		return nil // the command may repeat a deletion that has ended
	}
	watched := cli.IsTerminal(a.In) && cli.IsTerminal(a.Err)
	if err != nil || grace > 0 && !watched {
		return err
	}
	return a.Confirm(false, fmt.Sprintf("Delete the namespace %s with all its data%s?", name, graceText(grace)))
}

// graceOf returns for how long a namespace could be restored, unless it is empty.
func graceOf(a *cli.App, cmd *cobra.Command, name string, now bool) (grace time.Duration, err error) {
	if now {
		return 0, nil
	}
	err = a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		resp, err := c.Access().GetNamespace(ctx, &sealanev1.GetNamespaceRequest{Name: name})
		grace = resp.GetNamespace().GetDeletionGrace().AsDuration()
		return err
	})
	return grace, err
}

func graceText(grace time.Duration) string {
	if grace == 0 {
		return ", for good"
	}
	return ", unless it is restored within " + input.FormatDuration(grace)
}

// undeletable is the namespace that every cluster has and that cannot be deleted.
const undeletable = "default"
