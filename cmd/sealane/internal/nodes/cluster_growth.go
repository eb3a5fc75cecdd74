package nodes

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const addShardsHelp = `Adds shards while the cluster runs, up to 256 in all.
New destinations, streams and customers are then placed in the shards that have the fewest definitions.
Nothing that is stored moves, and shards are never removed.

Add any new nodes first, so that the new shards are placed on them. After an interruption, run the same command again.`

func clusterAddShards(a *cli.App) *cobra.Command {
	add := &sealanev1.AddShards{}
	c := operations.NewCommand(a, "add-shards --to N", "Give the cluster more shards", addShardsHelp, nil,
		func(_ *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(add), nil
		})
	c.Flags().Uint32Var(&add.To, "to", 0, "the number of shards that the cluster is to have, up to 256")
	dryRun := c.Flags().Bool("dry-run", false, "show what the added shards would cost while idle, and change nothing")
	addNow := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("to") {
			return &cli.UsageError{
				Err: errors.New("--to is required: the number of shards that the cluster is to have"),
				Try: "`sealane cluster status` shows how many it has",
			}
		}
		if *dryRun {
			return previewGrowth(a, cmd, add.To)
		}
		return addNow(cmd, args)
	}
	return c
}

const setReplicasHelp = `Sets the number of voters of each shard and of the control group.
With 3 the cluster goes on after any one node fails, and with 5 after any two.
While fewer than five nodes are ACTIVE, three vote.

Five replicas take five thirds of the disk space. Messages keep flowing while the replicas are filled. Cancelling the
operation does not undo it: set the earlier number again.`

func clusterSetReplicas(a *cli.App) *cobra.Command {
	c := operations.NewCommand(a, "set-replicas 3|5", "Set the number of replicas of each shard", setReplicasHelp,
		[]string{"REPLICAS"}, func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			n, err := strconv.ParseUint(args[0], 10, 32)
			if err != nil || n != 3 && n != 5 {
				return nil, &cli.UsageError{Err: fmt.Errorf("REPLICAS is %q, want 3 or 5", args[0])}
			}
			return operations.Request(&sealanev1.SetReplicas{Replicas: uint32(n)}), nil
		})
	c.ValidArgs = []string{"3", "5"}
	return c
}
