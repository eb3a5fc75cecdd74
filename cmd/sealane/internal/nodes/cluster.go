package nodes

import (
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/lockout"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

// maxShard is the largest shard number that the API knows.
const maxShard = 1<<16 - 2

const clusterHelp = `Each change is a control operation. It is recorded with your reason for the audit trail, and continues if
the leader changes. On a terminal the command waits and shows progress. Ctrl-C stops the waiting, not the
operation. The operation ID is printed: repeating a command with the same --operation-id is safe.`

func clusterCommand(a *cli.App) *cobra.Command {
	commands := []*cobra.Command{
		clusterStatus(a), clusterDisk(a), clusterInvite(a), clusterInvitations(a), clusterWithdraw(a),
		clusterAdd(a), clusterRemove(a), lockout.Command(a), clusterDrain(a), clusterActivate(a),
		clusterMove(a), clusterTransfer(a), clusterAddShards(a), clusterSetReplicas(a),
		clusterSnapshot(a), clusterVerify(a), clusterRepair(a), clusterPause(a), clusterResume(a), clusterUpgrade(a),
		clusterResetClock(a), clusterRotateKeys(a), clusterChanges(a), clusterRepeatChanges(a),
	}
	a.ConnectionFlags(commands...)
	c := cli.Group("cluster", "Manage nodes, shards and replicas", append(commands, clusterRecoverAccess(a))...)
	c.Long = clusterHelp
	return c
}

func clusterAdd(a *cli.App) *cobra.Command {
	var peer string
	c := operations.NewCommand(a, "add NODE --peer-addr HOST:PORT",
		"Register a node that is about to join",
		`Registers a node that is about to join. The operation is done once the node has connected from that
address and follows the cluster. If it never does, end the operation with `+"`sealane operation cancel`"+`.
Start the node itself with

  sealane serve --node-id NODE --peer-addr HOST:PORT --join PEER-ADDRESS-OF-A-MEMBER …`, []string{"NODE"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			if _, _, err := net.SplitHostPort(peer); err != nil {
				return nil, cli.Usagef("peer-addr is %q, want host:port of the node's --peer-addr", peer)
			}
			return operations.Request(&sealanev1.AddNode{NodeId: args[0], PeerAddress: peer}), nil
		})
	c.Flags().StringVar(&peer, "peer-addr", "", "host:port at which other nodes reach the new node; required")
	return c
}

func clusterRemove(a *cli.App) *cobra.Command {
	var gone bool
	c := operations.NewCommand(a, "remove NODE",
		"Remove a node from the cluster permanently",
		`Moves the node's leaderships and replicas to other nodes, then removes it permanently. Its data directory
cannot be used afterwards. If fewer than five nodes remain, five replicas become three.

With --gone the node is treated as lost: its replicas are rebuilt from the others, and its attempts in
flight become UNKNOWN. Make sure that the node is not running.

If others may get at its disk, use `+"`sealane cluster lock-out`"+`, which also ends the keys that the host had.`,
		[]string{"NODE"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.RemoveNode{NodeId: args[0], Gone: gone}), nil
		})
	c.Flags().BoolVar(&gone, "gone", false, "the node is lost and will never come back")
	return c
}

func clusterDrain(a *cli.App) *cobra.Command {
	return operations.NewCommand(a, "drain NODE",
		"Move shard leadership off a node until it is activated, as before maintenance", "", []string{"NODE"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.DrainNode{NodeId: args[0]}), nil
		})
}

func clusterActivate(a *cli.App) *cobra.Command {
	return operations.NewCommand(a, "activate NODE", "Let a drained node lead again", "", []string{"NODE"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.ActivateNode{NodeId: args[0]}), nil
		})
}

func clusterMove(a *cli.App) *cobra.Command {
	var from, to string
	c := operations.NewCommand(a, "move SHARD --from NODE --to NODE", "Move a replica of a shard to another node", "",
		[]string{"SHARD"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			n, err := shardNumber(args[0])
			switch {
			case err != nil:
				return nil, err
			case from == "":
				return nil, cli.Usagef("from is missing: the node that holds the replica")
			case to == "":
				return nil, cli.Usagef("to is missing: the node that shall hold it")
			}
			return operations.Request(&sealanev1.MoveReplica{Shard: n, FromNodeId: from, ToNodeId: to}), nil
		})
	c.Flags().StringVar(&from, "from", "", "node that has the replica now; required")
	c.Flags().StringVar(&to, "to", "", "node to move the replica to; required")
	return c
}

func clusterTransfer(a *cli.App) *cobra.Command {
	var to string
	c := operations.NewCommand(a, "transfer SHARD [--to NODE]", "Transfer the leadership of a shard", "",
		[]string{"SHARD"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			n, err := shardNumber(args[0])
			if err != nil {
				return nil, err
			}
			return operations.Request(&sealanev1.TransferLeadership{Shard: n, ToNodeId: to}), nil
		})
	c.Flags().StringVar(&to, "to", "", "the new leader; default: the most up-to-date replica")
	return c
}

func clusterSnapshot(a *cli.App) *cobra.Command {
	var shard uint32
	c := operations.NewCommand(a, "snapshot [--shard N]", "Take a snapshot of one shard or of all shards", "", nil,
		func(cmd *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.Snapshot{Shard: cli.IfGiven(cmd, "shard", &shard)}), nil
		})
	c.Flags().Uint32Var(&shard, "shard", 0, "only this shard; default: all")
	return c
}

func clusterVerify(a *cli.App) *cobra.Command {
	var shard uint32
	c := operations.NewCommand(a, "verify [--shard N]",
		"Check that the replicas of one shard, or of all shards, have the same state",
		`Every replica computes a digest of its state at the same log index, while it keeps working. Exits with 1
if the digests differ or one is missing. A replica that differs from the majority is quarantined until it
is repaired. To check the data directory of a stopped node, use `+"`sealane verify`"+`.`, nil,
		func(cmd *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.VerifyDigests{Shard: cli.IfGiven(cmd, "shard", &shard)}), nil
		})
	c.Flags().Uint32Var(&shard, "shard", 0, "only this shard; default: all")
	return c
}

const resetClockHelp = `Sets the time of each shard, and of the control group, back to the time on which a majority of its voters agrees. Use it
after wrong clocks have moved that time ahead, and correct the clocks first. A group that is at most a minute ahead is
left alone.

Waiting messages, retries and leases then go by the true time. What was sent, expired or removed too early stays so.`

func clusterResetClock(a *cli.App) *cobra.Command {
	return operations.NewCommand(a, "reset-clock", "Set back the time of shards that are ahead of the clocks",
		resetClockHelp, nil, func(_ *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.ResetClock{}), nil
		})
}

const repairHelp = `Compares digests, replaces the state of each replica that differs from the majority, and compares again. Messages keep
flowing, and the replica keeps its log and its vote. Exits with 1 unless all replicas are equal in the end.

Without a majority nothing is replaced, unless --from names the node to trust. What only the others hold is then lost.`

func clusterRepair(a *cli.App) *cobra.Command {
	var shard uint32
	r := &sealanev1.RepairReplicas{}
	c := operations.NewCommand(a, "repair [--shard N | --control-group] [--from NODE]",
		"Rebuild replicas that differ from the majority",
		repairHelp, nil, func(cmd *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			r.Shard = cli.IfGiven(cmd, "shard", &shard)
			return operations.Request(r), nil
		})
	c.Flags().Uint32Var(&shard, "shard", 0, "only this shard; default: all shards and the control group")
	c.Flags().BoolVar(&r.ControlGroup, "control-group", false, "only the control group")
	c.Flags().StringVar(&r.FromNodeId, "from", "",
		"the node to trust without a majority; needs --shard or --control-group")
	return c
}

const pauseHelp = `Stops all deliveries, test events and reads of subscriptions, until "cluster resume". Requests that
are under way finish. Messages are still accepted, and wait. Only an expire_at or a lifetime that you have written ends
that wait. Backups, retention and the outbox go on. The pauses of single destinations and namespaces are not changed.`

func clusterPause(a *cli.App) *cobra.Command {
	return operations.WaitByDefault(operations.NewCommand(a, "pause", "Stop all sending", pauseHelp, nil,
		func(_ *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&sealanev1.PauseCluster{}), nil
		}))
}

const resumeHelp = `Lifts one pause of the cluster, and says if another remains. The pause of a restore is lifted
first, then that of "cluster pause". Destinations and namespaces that were paused by themselves stay paused.

A cluster that was restored from a backup does not send, expire or remove messages until you run this command. Stop the
old cluster first, and repeat the changes that the restore has undone, with "cluster repeat-changes".`

func clusterResume(a *cli.App) *cobra.Command {
	var p sealanev1.ResumeCluster
	c := operations.NewCommand(a, "resume", "Send again after a pause or a restore from a backup", resumeHelp, nil,
		func(_ *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			return operations.Request(&p), nil
		})
	c.Flags().BoolVar(&p.Force, "force", false, operations.ForceResumeUsage+
		"; after a restore, also leave the outbox to a cluster that is still running")
	return c
}

func shardNumber(text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n > maxShard {
		return 0, &cli.UsageError{Err: fmt.Errorf("SHARD is %q, want a number from 0 to %d", text, maxShard),
			Try: "`sealane cluster status` shows the shards"}
	}
	return uint32(n), nil
}
