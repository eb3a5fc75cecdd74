package nodes

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

const diskHelp = `Shows how full each node's disk is, and the namespaces, destinations, streams and subscriptions that keep
the most. Their sizes are estimates for one copy, before compression.

Below its RESERVE a disk is low. That is min-free-bytes plus what draining the backlog will write, including
a copy of each entry for every subscription that has not read it.
NEEDS is the size that a volume needs once the retentions are filled at the present rate.
A shard refuses new messages unless a majority of its nodes has room.
To free space, shorten a retention, purge dead letters, or delete a stream; the space returns by itself.

With --output json only the namespaces and objects are printed; the disks are in "sealane cluster status".`

func clusterDisk(a *cli.App) *cobra.Command {
	req := &sealanev1.GetDiskUsageRequest{}
	c := &cobra.Command{
		Use: "disk", Short: "Show how full the disks are, and what fills them", Long: diskHelp, Args: cli.Args(),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, _ []string) error {
			if !a.JSON() { // first, so that the disks are shown even if a shard cannot be read
				resp, err := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
				if err != nil {
					return err
				}
				printDisks(a.Out, resp.GetCluster())
			}
			usage, err := c.Cluster().GetDiskUsage(ctx, req)
			return a.Print(usage, err, func() error {
				printUsage(a.Out, usage)
				for _, b := range usage.GetOldBacklogs() {
					fmt.Fprintf(a.Out, "\n%s\n", a.Advice(cli.OldBacklog(b)))
				}
				return nil
			})
		}),
	}
	c.Flags().StringVar(&req.InNamespace, "in-namespace", "", "list only the objects of this namespace")
	c.Flags().Uint32Var(&req.Limit, "limit", 20, "the most namespaces, and the most objects, to list; up to 1000")
	return c
}

func printDisks(w io.Writer, c *sealanev1.Cluster) {
	t := cli.NewTable("NODE", "LEVEL", "SIZE", "FREE", "RESERVE", "NEEDS", "FULL IN")
	for _, n := range currentNodes(c) {
		d := n.GetDisk()
		if d == nil {
			t.Add(n.GetId(), "unknown", "-", "-", "-", "-", "-")
			continue
		}
		fullIn := "-"
		if d.GetFullIn() != nil && d.GetLevel() == sealanev1.DiskLevel_OK {
			fullIn = input.About(d.GetFullIn().AsDuration())
		}
		needs := "-"
		if d.GetNeededBytes() > 0 {
			needs = cli.Size(d.GetNeededBytes())
		}
		level := strings.ToLower(d.GetLevel().String())
		t.Add(n.GetId(), level, cli.Size(d.GetTotalBytes()), cli.Size(d.GetFreeBytes()),
			cli.Size(d.GetReserveBytes()), needs, fullIn)
	}
	t.Print(w)
}

func printUsage(w io.Writer, u *sealanev1.GetDiskUsageResponse) {
	if len(u.GetObjects()) == 0 {
		fmt.Fprintln(w, "\nNo messages or entries are kept.")
		return
	}
	namespaces := cli.NewTable("NAMESPACE", "MESSAGES", "SIZE")
	for _, n := range u.GetNamespaces() {
		namespaces.Add(n.GetNamespace(), cli.Number(n.GetMessages()), cli.Size(n.GetBytes()))
	}
	fmt.Fprintln(w)
	namespaces.Print(w)
	objects := cli.NewTable("NAMESPACE", "KIND", "NAME", "MESSAGES", "SIZE")
	for _, o := range u.GetObjects() {
		objects.Add(o.GetNamespace(), o.GetKind(), o.GetName(), cli.Number(o.GetMessages()), cli.Size(o.GetBytes()))
	}
	fmt.Fprintln(w)
	objects.Print(w)
	if n := u.GetOmittedObjects(); n > 0 {
		fmt.Fprintf(w, "and %d smaller; --limit shows more\n", n)
	}
}
