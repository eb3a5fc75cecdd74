package nodes

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

func clusterChanges(a *cli.App) *cobra.Command {
	type change = *sealanev1.UndoneChange
	page := func(ctx context.Context, c *client.Client, size int32, token string) ([]change, string, error) {
		if token == "" {
			status, _ := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{}) // the list reports an error
			for _, text := range status.GetCluster().GetRestored().GetChangesUnknown() {
				fmt.Fprintln(a.Err, "warning:", cli.Printable(text))
			}
		}
		resp, err := c.Control().ListUndoneChanges(ctx,
			&sealanev1.ListUndoneChangesRequest{PageSize: size, PageToken: token})
		return resp.GetChanges(), resp.GetNextPageToken(), err
	}
	head := []string{"NUMBER", "TIME", "STATE", "BY", "KIND", "NAMESPACE", "OF"}
	table := cli.Columns(head, func(c change) []string {
		return []string{
			cli.Number(c.GetNumber()), cli.Time(c.GetAt()), c.GetState().String(), cmp.Or(c.GetActor(), "-"),
			c.GetKind(), cmp.Or(c.GetNamespace(), "-"), c.GetDescription() + cli.Prefixed("; ", c.GetDetail()),
		}
	})
	list := cli.List[change]{Name: "changes", Page: page, Table: table}
	c := list.Command(a, "List the changes that a restore has undone")
	c.Use = "changes"
	return c
}

const repeatHelp = `Makes the changes that "cluster changes" lists again, in their order, with their URLs and secrets. A
restored cluster cannot be resumed before that. Name the mistake with --leave-out. What depends on it is left out too,
and a later change of the same definition repeats only the settings that it changed.

If the cluster refuses a change, the operation stops there and says why. Remove the cause or leave the change out, and
run the command again.`

func clusterRepeatChanges(a *cli.App) *cobra.Command {
	var leaveOut []string
	c := operations.NewCommand(a, "repeat-changes", "Make the changes again that a restore has undone", repeatHelp, nil,
		func(_ *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.RepeatChanges{LeaveOut: strings.Join(leaveOut, ",")}), nil
		})
	c.Flags().StringArrayVar(&leaveOut, "leave-out", nil, "`NUMBERS` of the changes that stay undone, such as 3,7-9")
	return operations.WaitByDefault(c)
}
