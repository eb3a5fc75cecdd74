package nodes

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const inviteHelp = `Prints a token with which one new node joins a cluster that ` + "`sealane init`" + ` has made. It can be used once,
within an hour, and replaces any earlier token for that node. Whoever has it can get the cluster's keys,
so pass it on as you would a password.`

func clusterInvite(a *cli.App) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use:   "invite NODE",
		Short: "Print a token with which a new node joins",
		Long:  inviteHelp,
		Args:  cli.Args("NODE"),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Cluster().CreateInvitation(ctx, &sealanev1.CreateInvitationRequest{
				NodeId: args[0],
				Reason: reason,
			})
			return a.Print(resp, err, func() error {
				if _, err := fmt.Fprintln(a.Out, resp.GetToken()); err != nil {
					return err
				}
				fmt.Fprintf(a.Err,
					"Within an hour, run this on the host of %s:\n  sealane init --advertise HOST --token-file FILE\n",
					args[0])
				return nil
			})
		}),
	}
	c.Flags().StringVar(&reason, "reason", "", "reason to record in the audit log")
	return c
}

func clusterInvitations(a *cli.App) *cobra.Command {
	list := func(ctx context.Context, c *client.Client) error {
		resp, err := c.Cluster().ListInvitations(ctx, &sealanev1.ListInvitationsRequest{})
		return a.Print(resp, err, func() error {
			t := cli.NewTable("NODE", "REDEEMED", "EXPIRES")
			for _, i := range resp.GetInvitations() {
				t.Add(cli.Printable(i.GetNodeId()), cli.Time(i.GetRedeemedAt()), cli.Time(i.GetExpiresAt()))
			}
			a.PrintRows(t, len(resp.GetInvitations()), "no invitations", "")
			return nil
		})
	}
	return &cobra.Command{
		Use: "invitations", Short: "List the nodes that were invited and have not joined", Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.Call(cmd, list) },
	}
}

func clusterWithdraw(a *cli.App) *cobra.Command {
	withdraw := func(ctx context.Context, c *client.Client, node, reason string) error {
		resp, err := c.Cluster().WithdrawInvitation(ctx,
			&sealanev1.WithdrawInvitationRequest{NodeId: node, Reason: reason})
		if err != nil {
			return err
		}
		if resp.GetUnchanged() && !a.JSON() { // the ID may be misspelt, so do not print "already withdrawn"
			_, err := fmt.Fprintf(a.Out, "node %s has no invitation\n", node)
			return err
		}
		return a.PrintAudited(resp, "invitation of "+node, "withdrawn", resp.GetWarnings())
	}
	return a.AuditedCommand("withdraw", "NODE", "End the invitation of a node that has not joined", withdraw)
}
