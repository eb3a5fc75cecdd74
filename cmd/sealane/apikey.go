package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/server/access"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// storedKeyCommands are the api-key commands that talk to a cluster.
func (a *app) storedKeyCommands() []*cobra.Command {
	commands := []*cobra.Command{a.apiKeyCreate(), a.apiKeyList(), a.apiKeyRevoke()}
	a.clientFlags(commands...)
	return commands
}

const apiKeyCreateHelp = `Creates an API key that works on every node at once. Standard output gets the key and nothing else. It cannot be
shown again, because the cluster receives only its hash. You can grant only roles that you have.

  (umask 077; sealane api-key create backend --namespace acme --role submitter --reason "new service" > backend.key)`

func (a *app) apiKeyCreate() *cobra.Command {
	var expires string
	req := &sealanev1.CreateApiKeyRequest{}
	run := func(ctx context.Context, c *client.Client, name, reason string) (err error) {
		req.Name, req.Reason = name, reason
		if req.ExpiresAt, err = a.timeFlag("expires-at", expires); err != nil {
			return err
		}
		resp, err := c.CreateAPIKey(ctx, req)
		if err != nil {
			return err
		}
		if a.output == outputJSON {
			return a.printJSON(resp)
		}
		subject := "key " + resp.GetApiKey().GetId()
		fmt.Fprintf(a.err, "%s: created in namespace %s; it is shown only once\n", subject, resp.GetApiKey().GetNamespace())
		a.printWarnings(subject, resp.GetWarnings())
		_, err = fmt.Fprintln(a.out, resp.GetKey())
		return err
	}
	c := a.auditedCommand("create", "NAME", "Create an API key in the cluster", run)
	c.Long = apiKeyCreateHelp
	c.Flags().StringVar(&req.Namespace, "namespace", "", "where the key acts; none: your own")
	c.Flags().StringSliceVar(&req.Roles, "role", nil, "one or more of "+strings.Join(access.RoleNames(), ", ")+"; required")
	c.Flags().StringVar(&expires, "expires-at", "", "a time, or a duration from now; none: never")
	return c
}

func (a *app) apiKeyRevoke() *cobra.Command {
	const short = "Revoke an API key and end its open streams"
	return a.auditedCommand("revoke", "ID", short, func(ctx context.Context, c *client.Client, id, reason string) error {
		resp, err := c.Access().RevokeApiKey(ctx, &sealanev1.RevokeApiKeyRequest{Id: id, Reason: reason})
		if err != nil {
			return err
		}
		return a.printAudited(resp, "key "+id, "revoked", resp.GetWarnings())
	})
}

func (a *app) apiKeyList() *cobra.Command {
	var namespace string
	page := func(ctx context.Context, c *client.Client, size int32, token string) ([]*sealanev1.ApiKey, string, error) {
		resp, err := c.Access().ListApiKeys(ctx, &sealanev1.ListApiKeysRequest{Namespace: namespace, PageSize: size, PageToken: token})
		if err == nil && namespace == "" && token == "" && len(resp.GetApiKeys()) == 0 {
			fmt.Fprintln(a.err, "this lists your own namespace; --namespace NAME lists another")
		}
		return resp.GetApiKeys(), resp.GetNextPageToken(), err
	}
	head := []string{"ID", "NAME", "ROLES", "ACTIVE", "EXPIRES", "CHANGED", "BY", "REASON"}
	c := listCommand(a, "api_keys", page, head, func(k *sealanev1.ApiKey) []string {
		cells := []string{k.GetId(), k.GetName(), strings.Join(k.GetRoles(), ","), yesNo(k.GetActive()), at(k.GetExpiresAt())}
		return append(cells, auditCells(cmp.Or(k.GetRevoked(), k.GetCreated()))...)
	})
	c.Short = "List the API keys that were created in the cluster"
	c.Flags().StringVar(&namespace, "namespace", "", "whose keys; none: those of your own namespace")
	return c
}
