package nodes

import (
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

// maxShard is the largest shard number that the API knows.
const maxShard = 1<<16 - 2

const clusterHelp = `Changes are control operations: registered with your reason, carried out step by step whichever node leads, and kept for the audit. On a
terminal a command waits and shows the progress; Ctrl-C ends the waiting and not the operation. The operation id is printed: repeating a
command with it is safe and changes nothing twice.`

func clusterCommand(a *cli.App) *cobra.Command {
	commands := []*cobra.Command{
		clusterStatus(a), clusterAdd(a), clusterRemove(a), clusterDrain(a), clusterActivate(a), clusterMove(a),
		clusterTransfer(a),
		clusterSnapshot(a), clusterVerify(a), clusterRepair(a), clusterResume(a), clusterUpgrade(a),
	}
	a.ClientFlags(commands...)
	c := cli.Group("cluster", "Nodes, shards and replicas", commands...)
	c.Long = clusterHelp
	return c
}

func clusterAdd(a *cli.App) *cobra.Command {
	var peer string
	c := operations.NewCommand(a, "add NODE --peer-addr HOST:PORT",
		"Record that a node is to join", `Records that a node is to join, and is done when it has registered from that address and follows the cluster. If it never comes, end the
operation with `+"`sealane operation cancel`"+`. The node itself is started with

  sealane serve --node-id NODE --peer-addr HOST:PORT --join PEER-ADDRESS-OF-A-MEMBER …`, []string{"NODE"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			if _, _, err := net.SplitHostPort(peer); err != nil {
				return cli.Usagef("peer-addr is %q, want host:port of the node's --peer-addr", peer)
			}
			req.Parameters = &sealanev1.CreateOperationRequest_AddNode{AddNode: &sealanev1.AddNode{NodeId: args[0],
				PeerAddress: peer}}
			return nil
		})
	c.Flags().StringVar(&peer, "peer-addr", "", "where its peers reach it, host:port; required")
	return c
}

func clusterRemove(a *cli.App) *cobra.Command {
	var gone bool
	c := operations.NewCommand(a, "remove NODE",
		"Take a node out of the cluster for ever", `Moves the node's leaderships and replicas to other nodes and then takes it out for ever. Its data directory is of no use afterwards.

With --gone the node is taken for lost: its replicas are replaced from the others, and attempts that it had under way become UNKNOWN. Be sure
that no process of it is running.`, []string{"NODE"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			req.Parameters = &sealanev1.CreateOperationRequest_RemoveNode{RemoveNode: &sealanev1.RemoveNode{NodeId: args[0], Gone: gone}}
			return nil
		})
	c.Flags().BoolVar(&gone, "gone", false, "the node is lost and will never come back")
	return c
}

func clusterDrain(a *cli.App) *cobra.Command {
	return operations.NewCommand(a, "drain NODE",
		"Move leaderships off a node and keep them off, as before maintenance", "", []string{"NODE"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			req.Parameters = &sealanev1.CreateOperationRequest_DrainNode{DrainNode: &sealanev1.DrainNode{NodeId: args[0]}}
			return nil
		})
}

func clusterActivate(a *cli.App) *cobra.Command {
	return operations.NewCommand(a, "activate NODE", "Let a drained node lead again", "", []string{"NODE"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			req.Parameters = &sealanev1.CreateOperationRequest_ActivateNode{ActivateNode: &sealanev1.ActivateNode{NodeId: args[0]}}
			return nil
		})
}

func clusterMove(a *cli.App) *cobra.Command {
	var from, to string
	c := operations.NewCommand(a, "move SHARD --from NODE --to NODE", "Move a replica of a shard to another node", "",
		[]string{"SHARD"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			n, err := shardNumber(args[0])
			switch {
			case err != nil:
				return err
			case from == "":
				return cli.Usagef("from is missing: the node that holds the replica")
			case to == "":
				return cli.Usagef("to is missing: the node that shall hold it")
			}
			req.Parameters = &sealanev1.CreateOperationRequest_MoveReplica{MoveReplica: &sealanev1.MoveReplica{Shard: n,
				FromNodeId: from, ToNodeId: to}}
			return nil
		})
	c.Flags().StringVar(&from, "from", "", "the node that holds it; required")
	c.Flags().StringVar(&to, "to", "", "the node that shall; required")
	return c
}

func clusterTransfer(a *cli.App) *cobra.Command {
	var to string
	c := operations.NewCommand(a, "transfer SHARD [--to NODE]", "Hand the leadership of a shard over", "",
		[]string{"SHARD"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			n, err := shardNumber(args[0])
			if err != nil {
				return err
			}
			req.Parameters = &sealanev1.CreateOperationRequest_TransferLeadership{TransferLeadership: &sealanev1.TransferLeadership{Shard: n, ToNodeId: to}}
			return nil
		})
	c.Flags().StringVar(&to, "to", "", "the node that shall lead; default: the most advanced one")
	return c
}

func clusterSnapshot(a *cli.App) *cobra.Command {
	var shard uint32
	c := operations.NewCommand(a, "snapshot [--shard N]", "Take a snapshot of a shard, or of all", "", nil,
		func(cmd *cobra.Command, _ []string, req *sealanev1.CreateOperationRequest) error {
			s := &sealanev1.Snapshot{}
			if cmd.Flags().Changed("shard") {
				s.Shard = &shard
			}
			req.Parameters = &sealanev1.CreateOperationRequest_Snapshot{Snapshot: s}
			return nil
		})
	c.Flags().Uint32Var(&shard, "shard", 0, "only this shard; default: all")
	return c
}

func clusterVerify(a *cli.App) *cobra.Command {
	var shard uint32
	c := operations.NewCommand(a, "verify [--shard N]",
		"Compare the digests of all replicas of a shard, or of all", `Every replica computes the digest of its state at the same index while it works on; equal digests mean equal states. Exits with 1 if any
differ, or if a replica has none to compare. `+"`sealane verify`"+` checks the data directory of a stopped node.
A replica that differs from the majority is quarantined until it is repaired.`, nil,
		func(cmd *cobra.Command, _ []string, req *sealanev1.CreateOperationRequest) error {
			v := &sealanev1.VerifyDigests{}
			if cmd.Flags().Changed("shard") {
				v.Shard = &shard
			}
			req.Parameters = &sealanev1.CreateOperationRequest_VerifyDigests{VerifyDigests: v}
			return nil
		})
	c.Flags().Uint32Var(&shard, "shard", 0, "only this shard; default: all")
	return c
}

const repairHelp = `Compares digests, replaces the state of each replica that differs from the majority, and compares again. Messages keep
flowing, and the replica keeps its log and its vote. Exits with 1 unless all replicas are equal in the end.

Without a majority nothing is replaced, unless --from names the node to trust. What only the others hold is then lost.`

func clusterRepair(a *cli.App) *cobra.Command {
	var shard uint32
	r := &sealanev1.RepairReplicas{}
	c := operations.NewCommand(a, "repair [--shard N | --control-group] [--from NODE]",
		"Refill replicas that differ from the majority",
		repairHelp, nil, func(cmd *cobra.Command, _ []string, req *sealanev1.CreateOperationRequest) error {
			if cmd.Flags().Changed("shard") {
				r.Shard = &shard
			}
			req.Parameters = &sealanev1.CreateOperationRequest_RepairReplicas{RepairReplicas: r}
			return nil
		})
	c.Flags().Uint32Var(&shard, "shard", 0, "only this shard; default: all shards and the control group")
	c.Flags().BoolVar(&r.ControlGroup, "control-group", false, "only the control group")
	c.Flags().StringVar(&r.FromNodeId, "from", "", "the node to trust without a majority; needs --shard or --control-group")
	return c
}

func clusterResume(a *cli.App) *cobra.Command {
	return operations.NewCommand(a, "resume", "Let a restored cluster send", `A cluster that was restored from a backup sends, expires and removes nothing until this. Before it, look at what it holds: the old cluster may have
delivered since the backup what is pending here, and may still run. It cannot be paused again; `+"`sealane lane pause`"+` stops single destinations, also before.`, nil,
		func(_ *cobra.Command, _ []string, req *sealanev1.CreateOperationRequest) error {
			req.Parameters = &sealanev1.CreateOperationRequest_ResumeCluster{ResumeCluster: &sealanev1.ResumeCluster{}}
			return nil
		})
}

func clusterUpgrade(a *cli.App) *cobra.Command {
	const long = `Raises the cluster to the newest apply version, even if nodes run with --hold-upgrade. Without that flag the cluster
upgrades itself. Every node must be reachable and run a binary that supports the version.

This cannot be undone: afterwards older binaries refuse the data directories and new backups.`
	return operations.NewCommand(a, "upgrade", "Finish an upgrade that is held by --hold-upgrade", long, nil,
		func(_ *cobra.Command, _ []string, req *sealanev1.CreateOperationRequest) error {
			req.Parameters = &sealanev1.CreateOperationRequest_UpgradeCluster{UpgradeCluster: &sealanev1.UpgradeCluster{}}
			return nil
		})
}

func shardNumber(text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n > maxShard {
		return 0, &cli.UsageError{Err: fmt.Errorf("SHARD is %q, want a number from 0 to %d", text, maxShard),
			Try: "`sealane cluster status` shows the shards"}
	}
	return uint32(n), nil
}
