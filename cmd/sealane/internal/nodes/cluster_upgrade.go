package nodes

import (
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
	const long = `Raises the cluster to the newest apply version, even if nodes run with --hold-upgrade. Without that flag the cluster
upgrades itself. Every node must be reachable and run a binary that supports the version.

This cannot be undone: afterwards older binaries refuse the data directories and new backups.`
	return operations.NewCommand(a, "upgrade", "Finish an upgrade that --hold-upgrade has put off", long, nil,
		func(cmd *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			err := a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
				if err != nil {
					return err
				}
				return checkSameBinaries(resp.GetCluster().GetNodes())
			})
			return operations.Request(&sealanev1.UpgradeCluster{}), err
		})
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
