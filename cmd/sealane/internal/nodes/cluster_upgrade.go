package nodes

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func clusterUpgrade(a *cli.App) *cobra.Command {
	const long = `Raises the cluster to the newest apply version. The cluster does that by itself, unless nodes run with --hold-upgrade,
or the platform's catalog has versions. Every node must be reachable and run a binary that supports the version.

This cannot be undone: afterwards older binaries refuse the data directories and new backups.`
	var o operations.Flags
	var dryRun bool
	c := &cobra.Command{
		Use: "upgrade (--reason TEXT | --dry-run)", Short: "Finish an upgrade that is held",
		Long: long, Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{PreviewUpgrade: dryRun})
				switch {
				case err != nil:
					return err
				case dryRun:
					return printUpgradePreview(a, resp)
				}
				return checkSameBinaries(resp.GetCluster().GetNodes())
			})
			if err != nil || dryRun {
				return err
			}
			return operations.Start(a, cmd, o, operations.Request(&sealanev1.UpgradeCluster{}))
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "name the subscribers that the upgrade affects, and change nothing")
	o.Register(c)
	return c
}

func printUpgradePreview(a *cli.App, resp *sealanev1.GetClusterResponse) error {
	if a.JSON() {
		return a.PrintJSON(resp)
	}
	fmt.Fprintln(a.Out, cmp.Or(resp.GetCluster().GetUpgradeStatus(), "no upgrade is pending"))
	_, err := fmt.Fprintln(a.Out, cmp.Or(strings.Join(resp.GetUpgradeWarnings(), "\n"), "no subscriber is affected"))
	return err
}

// checkSameBinaries refuses an upgrade while some nodes run an older binary than others. Such a node believes that its
// own version is the newest, and would report the upgrade as completed.
func checkSameBinaries(nodes []*sealanev1.Node) error {
	var newest uint32
	for _, n := range nodes {
		newest = max(newest, n.GetMaxApplyVersion())
	}
	var behind []string
	for _, n := range nodes {
		// A node that reports no version is left for the server to check.
		if v := n.GetMaxApplyVersion(); v != 0 && v < newest {
			behind = append(behind, n.GetId())
		}
	}
	if len(behind) == 0 {
		return nil
	}
	return &client.Error{
		Code: codes.FailedPrecondition, Reason: "UPGRADE_REQUIRED",
		Message: fmt.Sprintf("the upgrade to version %d waits for a newer binary on %s", newest,
			strings.Join(behind, ", ")),
	}
}
