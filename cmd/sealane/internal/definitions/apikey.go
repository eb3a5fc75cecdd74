package definitions

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/durable"
)

// storedKeyCommands are the api-key commands that talk to a cluster.
func storedKeyCommands(a *cli.App) []*cobra.Command {
	commands := []*cobra.Command{apiKeyCreate(a), apiKeyList(a), apiKeyRevoke(a)}
	a.ConnectionFlags(commands...)
	return commands
}

// keyNamespace returns the namespace from the flag, or else from SEALANE_NAMESPACE. The API key calls name the
// namespace in a request field, which the role cluster may use too. The header that ClientFlags would send needs the
// role platform.
func keyNamespace(a *cli.App, flag string) string {
	return cmp.Or(flag, a.Getenv(cli.EnvNamespace))
}

const apiKeyCreateHelp = `Creates an API key that works on every node at once. Standard output gets the key and nothing else. It cannot be
shown again, because the cluster receives only its hash. You can grant only roles that you have.

  (umask 077; sealane api-key create backend --namespace acme --role submitter --reason "new service" > backend.key)`

func apiKeyCreate(a *cli.App) *cobra.Command {
	req := &sealanev1.CreateApiKeyRequest{}
	run := func(ctx context.Context, c *client.Client, name, reason string) error {
		req.Name = name
		req.Reason = reason
		req.Namespace = keyNamespace(a, req.Namespace)
		resp, err := c.CreateAPIKey(ctx, req)
		return a.Print(resp, err, func() error {
			subject := "key " + resp.GetApiKey().GetId()
			fmt.Fprintf(a.Err, "%s: created in namespace %s; it is shown only once\n", subject,
				resp.GetApiKey().GetNamespace())
			a.PrintWarnings(subject, resp.GetWarnings())
			_, err = fmt.Fprintln(a.Out, resp.GetKey())
			return err
		})
	}
	c := a.AuditedCommand("create", "NAME", "Create an API key in the cluster", run)
	c.Long = apiKeyCreateHelp
	c.Flags().StringVar(&req.Namespace, "namespace", "",
		"namespace of the key; default: your own ("+cli.EnvNamespace+")")
	c.Flags().StringSliceVar(&req.Roles, "role", nil,
		"one or more of "+strings.Join(access.RoleNames(), ", ")+"; required")
	a.TimeVar(c.Flags(), &req.ExpiresAt, "expires-at", cli.FromNow,
		"expiry: a time, or a duration from now; default: never")
	return c
}

func apiKeyRevoke(a *cli.App) *cobra.Command {
	const short = "Revoke an API key and end its open streams"
	return a.AuditedCommand("revoke", "ID", short,
		func(ctx context.Context, c *client.Client, id, reason string) error {
			resp, err := c.Access().RevokeApiKey(ctx, &sealanev1.RevokeApiKeyRequest{Id: id, Reason: reason})
			if err != nil {
				return err
			}
			return a.PrintAudited(resp, "key "+id, "revoked", resp.GetWarnings())
		})
}

func apiKeyList(a *cli.App) *cobra.Command {
	var namespace string
	var all bool
	page := func(ctx context.Context, c *client.Client, size int32, token string) ([]*sealanev1.ApiKey, string, error) {
		if !all {
			namespace = keyNamespace(a, namespace)
		}
		resp, err := c.Access().ListApiKeys(ctx,
			&sealanev1.ListApiKeysRequest{Namespace: namespace, AllNamespaces: all, PageSize: size, PageToken: token})
		if err == nil && namespace == "" && token == "" && len(resp.GetApiKeys()) == 0 {
			fmt.Fprintln(a.Err, "this lists your own namespace; --namespace NAME lists another")
		}
		return resp.GetApiKeys(), resp.GetNextPageToken(), err
	}
	head := []string{"ID", "NAME", "ROLES", "ACTIVE", "EXPIRES", "CHANGED", "BY", "REASON"}
	table := cli.Columns(head, func(k *sealanev1.ApiKey) []string {
		name := k.GetName()
		if all {
			name = k.GetNamespace() + "/" + name
		}
		if k.GetInFile() {
			name += " (file)"
		}
		cells := []string{k.GetId(), name, strings.Join(k.GetRoles(), ","), cli.YesNo(k.GetActive()),
			cli.Time(k.GetExpiresAt())}
		return append(cells, cli.AuditCells(cmp.Or(k.GetRevoked(), k.GetCreated()))...)
	})
	list := cli.List[*sealanev1.ApiKey]{Name: "api_keys", Page: page, Table: table}
	c := list.Command(a, "List the API keys that were created in the cluster")
	c.Flags().StringVar(&namespace, "namespace", "", "namespace to list; default: your own ("+cli.EnvNamespace+")")
	c.Flags().BoolVar(&all, "all-namespaces", false,
		"list every namespace, and the file of principals; needs the role cluster")
	return c
}

const keyHelp = `Generates an API key, writes it to a new file that only you can read, and prints its entry for the
principals file (--auth-config). The entry contains only the key's ID and hash. A principal may have
several keys. To rotate one, add the new key, switch the callers to it, then remove the old one.`

func apiKeyCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use: "new FILE", Short: "Generate an API key for the principals file", Long: keyHelp, Args: cli.Args("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			k := access.NewKey()
			if err := durable.CreateFile(args[0], k.Text+"\n"); err != nil {
				return cli.Usagef("%s: %w", args[0], cli.Cause(err))
			}
			if a.JSON() {
				return a.PrintRaw(struct {
					ID     string `json:"id"`
					SHA256 string `json:"sha256"`
				}{k.ID, k.SHA256})
			}
			fmt.Fprintf(a.Out, "- {id: %q, sha256: %s}\n", k.ID, k.SHA256)
			return nil
		},
	}
	return cli.Group("api-key", "Manage API keys", append(storedKeyCommands(a), c)...)
}
