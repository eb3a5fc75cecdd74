package lockout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const lockOutHelp = `Ends all access that a lost or stolen host had, while messages keep flowing. It takes these steps:

  1. It makes a new API key with your roles, and writes it to the file of --new-key.
  2. It revokes every other key with the role cluster, yours too. Saved contexts get the new key.
  3. It removes the node as gone, unless that is done.
  4. It replaces the cluster key and the authority, which ends all invitations and portal links.

It then lists the keys that the revoked ones have made, and what it cannot end. With --since it revokes
those of them that were made from that time on. Step 4 waits for every other node.
If the command is interrupted, run it again with the same file.`

// lockOut is the state of one run of `cluster lock-out`.
type lockOut struct {
	Options
	since            *timestamppb.Timestamp
	replaced, dryRun bool

	a    *cli.App
	node string
	key  *newKey
}

// Command returns `cluster lock-out`. The caller adds the flags of the connection.
func Command(a *cli.App) *cobra.Command {
	l := &lockOut{a: a}
	c := &cobra.Command{
		Use: "lock-out NODE --new-key FILE --reason TEXT", Short: "End all access that a lost or stolen host had",
		Long: lockOutHelp, Args: cli.Args("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			l.node = args[0]
			target, err := a.Target(cmd)
			if err != nil {
				return err
			}
			ctx, stop := cli.UntilSignal(cmd.Context())
			defer stop()
			return l.run(ctx, target)
		},
	}
	l.Register(a, c)
	f := c.Flags()
	a.TimeVar(f, &l.since, "since", cli.Ago,
		"from when others may have had the host: a time, or how long ago, like 24h")
	f.BoolVar(&l.replaced, "replaced", false, "the node was removed earlier, and a new one has its ID: remove nothing")
	f.BoolVar(&l.dryRun, "dry-run", false, "list the keys, and change nothing")
	return c
}

func hasClusterRole(k *sealanev1.ApiKey) bool { return slices.Contains(k.GetRoles(), "cluster") }

// revocationScope selects every API key with the role cluster for revocation. Nobody knows which keys were saved on the
// lost host, and any of them could invite a node, and so obtain the next cluster key.
func (l *lockOut) revocationScope() (revocationScope, error) {
	s := revocationScope{
		exposed: hasClusterRole,
		actors:  []string{"host:" + l.node},
		spared:  append(l.keep, l.key.ID),
		lost:    l.node,
	}
	if l.since != nil {
		s.since = l.since.AsTime()
	}
	if s.since.After(l.a.Now()) {
		return s, cli.Usagef("since is %s, which is in the future", cli.Time(l.since))
	}
	return s, nil
}

func (l *lockOut) run(ctx context.Context, target cli.Context) (err error) {
	if err := l.check(l.a); err != nil {
		return err
	}
	if l.key, err = readOrMakeKey(l.keyFile, l.node); err != nil {
		return err
	}
	s, err := l.revocationScope()
	if err != nil {
		return err
	}
	repeated, err := l.key.works(ctx, l.a, target)
	if err != nil {
		return err
	}
	if repeated {
		target = l.key.in(target) // an earlier run may have revoked the old key
	}
	var lost *sealanev1.Node
	err = l.a.DialTarget(target, func(c *client.Client) (err error) {
		if lost, err = l.checkCluster(ctx, c); err != nil {
			return err
		}
		all, err := listKeys(ctx, l.a, c)
		if err != nil {
			return err
		}
		if err := cmp.Or(l.key.checkUnused(all), l.checkKeep(all)); err != nil {
			return err
		}
		if l.dryRun {
			return l.printDryRun(s.plan(all), lost)
		}
		if repeated {
			return nil
		}
		return l.key.create(ctx, l.a, c, keyWithID(all, idOf(target.APIKey)), l.reason)
	})
	if err != nil || l.dryRun {
		return err
	}
	fmt.Fprintf(l.a.Err, "your new key is in %s; if this command stops, run it again with that file\n", l.keyFile)
	target.Addr = without(target.Addr, lost.GetGrpcAddress())
	return l.a.DialTarget(l.key.in(target), func(c *client.Client) error { return l.endAccess(ctx, c, s, lost != nil) })
}

// without removes the lost node's address from a list, unless it is the only one. Whoever has the lost host can pose as
// the cluster at that address, and must not be sent the new API key.
func without(addresses, lost string) string {
	others := slices.DeleteFunc(strings.Split(addresses, ","), func(a string) bool {
		return strings.TrimSpace(a) == lost
	})
	if len(others) == 0 {
		return addresses
	}
	return strings.Join(others, ",")
}

// endAccess revokes the API keys, removes the node if asked to, and rotates the cluster key and the authority.
// Revocation comes first, because the holder of an API key could cancel the operations, or undo them with an
// invitation.
func (l *lockOut) endAccess(ctx context.Context, c *client.Client, s revocationScope, remove bool) error {
	done, err := s.revokeAll(ctx, l.a, c, l.key, l.reason)
	if err != nil {
		return err
	}
	if !l.a.JSON() { // print now: if a later step fails, a repeat no longer lists these keys
		printKeys(l.a.Out, "Revoked:", done.revoke)
	}
	if err := l.warnOfRoles(ctx, c, done); err != nil {
		return err
	}
	if remove {
		if err := l.remove(ctx, c); err != nil {
			return err
		}
	}
	fmt.Fprintln(l.a.Err, "replacing the cluster key and the authority")
	rotation, err := operations.Complete(ctx, l.a, c, &sealanev1.CreateOperationRequest{
		OperationId: "lock-out-" + l.key.ID + "-rotate", Reason: l.reason,
		Parameters: &sealanev1.CreateOperationRequest_RotateKeys{RotateKeys: &sealanev1.RotateKeys{Authority: true}},
	})
	if refusal, ok := client.AsError(err); ok && refusal.Field == "rotate_keys.authority" {
		return l.printResult(done, nil, errOwnKeys)
	}
	if err != nil {
		return err
	}
	return l.printResult(done, rotation, nil)
}

// warnOfRoles warns if the revoked API keys had roles that the new key lacks, and says how to regain them.
func (l *lockOut) warnOfRoles(ctx context.Context, c *client.Client, done plan) error {
	caller, err := l.a.Invoke(ctx, c.Query().GetCaller, &sealanev1.GetCallerRequest{})
	if lacking := done.rolesBeyond(caller.GetRoles()); err == nil && len(lacking) > 0 {
		fmt.Fprintf(l.a.Err, "warning: revoked keys had roles that your new key lacks: %s; on a node's host, "+
			"`sealane cluster recover-access` makes a key with every role\n", strings.Join(lacking, ", "))
	}
	return err
}

func (l *lockOut) remove(ctx context.Context, c *client.Client) error {
	fmt.Fprintf(l.a.Err, "removing node %s\n", l.node)
	_, err := operations.Complete(ctx, l.a, c, &sealanev1.CreateOperationRequest{
		OperationId: "lock-out-" + l.key.ID + "-remove", Reason: l.reason,
		Parameters: &sealanev1.CreateOperationRequest_RemoveNode{
			RemoveNode: &sealanev1.RemoveNode{NodeId: l.node, Gone: true},
		},
	})
	if err != nil {
		return err
	}
	cluster, err := l.status(ctx, c)
	// Still a member, so the removal that was found concerned an earlier node with this ID.
	if l.memberIn(cluster) != nil {
		return cli.Usagef("new-key: %s is from an earlier lock-out of %s; name a new file", l.keyFile, l.node)
	}
	return err
}
