package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (a *app) namespaceCommand() *cobra.Command {
	commands := []*cobra.Command{a.namespaceCreate(), a.namespaceList(), a.namespaceRevoke()}
	a.clientFlags(commands...)
	return group("namespace", "Tenants of the cluster", commands...)
}

func (a *app) namespaceCreate() *cobra.Command {
	var reopen bool
	c := a.auditedCommand("create", "NAME", "Create a namespace", func(ctx context.Context, c *client.Client, name, reason string) error {
		resp, err := c.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{Name: name, Reason: reason, Reopen: reopen})
		if err != nil {
			return err
		}
		if resp.GetNamespace().GetReopened() != nil {
			return a.printAudited(resp, "namespace "+name, "reopened", nil)
		}
		return a.printAudited(resp, "namespace "+name, "created", nil)
	})
	c.Flags().BoolVar(&reopen, "reopen", false, "make a revoked namespace active again, with its data")
	return c
}

func (a *app) namespaceRevoke() *cobra.Command {
	const short = "Revoke all API keys of a namespace; its data stays and its deliveries go on"
	return a.auditedCommand("revoke", "NAME", short, func(ctx context.Context, c *client.Client, name, reason string) error {
		resp, err := c.Access().RevokeNamespace(ctx, &sealanev1.RevokeNamespaceRequest{Name: name, Reason: reason})
		if err != nil {
			return err
		}
		return a.printAudited(resp, "namespace "+name, "revoked", resp.GetWarnings())
	})
}

func (a *app) namespaceList() *cobra.Command {
	page := func(ctx context.Context, c *client.Client, size int32, token string) ([]*sealanev1.Namespace, string, error) {
		resp, err := c.Access().ListNamespaces(ctx, &sealanev1.ListNamespacesRequest{PageSize: size, PageToken: token})
		return resp.GetNamespaces(), resp.GetNextPageToken(), err
	}
	head := []string{"NAME", "ACTIVE", "IN FILE", "CHANGED", "BY", "REASON"}
	return listCommand(a, "namespaces", page, head, func(n *sealanev1.Namespace) []string {
		last := cmp.Or(n.GetReopened(), n.GetRevoked(), n.GetCreated())
		return append([]string{n.GetName(), yesNo(n.GetActive()), yesNo(n.GetInFile())}, auditCells(last)...)
	})
}
