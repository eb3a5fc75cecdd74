package definitions

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func namespaceCommand(a *cli.App) *cobra.Command {
	commands := []*cobra.Command{
		namespaceCreate(a), namespaceGet(a), namespaceList(a), namespaceUpdate(a), namespaceRevoke(a),
		namespacePause(a), namespaceResume(a), namespaceDelete(a), namespaceRestore(a),
	}
	a.ConnectionFlags(commands...)
	return cli.Group("namespace", "Manage namespaces, the tenants of a cluster", commands...)
}

func declaredTypes(flags []string) (types []*sealanev1.EventType) {
	for _, flag := range flags {
		name, description, _ := strings.Cut(flag, "=")
		types = append(types, &sealanev1.EventType{Name: name, Description: description})
	}
	return types
}

func namespaceCreate(a *cli.App) *cobra.Command {
	var reopen, allowExisting bool
	var streams, eventTypes []string
	var partitions uint32
	var settings settingsFlags
	run := func(ctx context.Context, c *client.Client, name, reason string) error {
		given, _, err := settings.read()
		if err != nil {
			return err
		}
		resp, err := c.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{
			Name:          name,
			Reason:        reason,
			Reopen:        reopen,
			Streams:       streams,
			Partitions:    partitions,
			EventTypes:    declaredTypes(eventTypes),
			Description:   given.GetDescription(),
			Labels:        given.GetLabels(),
			Quota:         given.GetQuota(),
			AllowExisting: allowExisting,
		})
		if err != nil {
			return err
		}
		if resp.GetNamespace().GetReopened() != nil {
			return a.PrintAudited(resp, "namespace "+name, "reopened", nil)
		}
		return a.PrintAudited(resp, "namespace "+name, "created", nil)
	}
	c := a.AuditedCommand("create", "NAME", "Create a namespace", run)
	c.Flags().BoolVar(&reopen, "reopen", false, "make a revoked namespace active again, with its data")
	c.Flags().BoolVar(&allowExisting, "allow-existing", false, "succeed if it exists, whoever created it")
	c.Flags().StringSliceVar(&streams, "stream", nil,
		"a stream to create in it, with 30 days of retention; may be repeated")
	c.Flags().Uint32Var(&partitions, "partitions", 0,
		"the partitions of each of those streams, 1 to 64; default: as the platform says, or 1")
	c.Flags().StringArrayVar(&eventTypes, "event-type", nil,
		"NAME or NAME=DESCRIPTION, an event type that those streams declare; may be repeated")
	settings.register(c)
	return c
}

func namespaceRevoke(a *cli.App) *cobra.Command {
	const short = "Revoke all API keys of a namespace; its data stays and its deliveries go on"
	run := func(ctx context.Context, c *client.Client, name, reason string) error {
		resp, err := c.Access().RevokeNamespace(ctx, &sealanev1.RevokeNamespaceRequest{Name: name, Reason: reason})
		if err != nil {
			return err
		}
		return a.PrintAudited(resp, "namespace "+name, "revoked", resp.GetWarnings())
	}
	c := a.AuditedCommand("revoke", "NAME", short, run)
	return cli.DeletionDryRun(c, func(cmd *cobra.Command, args []string) error {
		keys := apiKeyList(a)
		if err := keys.Flags().Set("namespace", args[0]); err != nil {
			return err
		}
		effect := "Revoking " + args[0] + " ends its API keys and portal links for good."
		return a.PreviewDeletion(cmd, keys, nil, effect)
	})
}

func namespaceList(a *cli.App) *cobra.Command {
	var labels []string
	var search string
	page := func(
		ctx context.Context, c *client.Client, size int32, token string,
	) ([]*sealanev1.Namespace, string, error) {
		resp, err := c.Access().ListNamespaces(ctx, &sealanev1.ListNamespacesRequest{
			PageSize:  size,
			PageToken: token,
			Label:     labels,
			Search:    search,
		})
		return resp.GetNamespaces(), resp.GetNextPageToken(), err
	}
	head := []string{"NAME", "ACTIVE", "IN FILE", "CHANGED", "BY", "REASON", "STATE"}
	table := cli.Columns(head, func(n *sealanev1.Namespace) []string {
		last := cmp.Or(n.GetSuspended(), n.GetPaused(), n.GetReopened(), n.GetRevoked(), n.GetCreated())
		cells := []string{n.GetName(), cli.YesNo(n.GetActive()), cli.YesNo(n.GetInFile())}
		return append(append(cells, cli.AuditCells(last)...), namespaceState(n))
	})
	c := cli.List[*sealanev1.Namespace]{Name: "namespaces", Page: page, Table: table}.Command(a, "List namespaces")
	c.Flags().StringArrayVar(&labels, "label", nil, "only those with this label, as KEY=VALUE or KEY; may be repeated")
	c.Flags().StringVar(&search, "search", "", "only those with this text in their name, their description or a label")
	return c
}
