package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// hintWait bounds the calls that only serve a hint.
const hintWait = 5 * time.Second

// missingInNamespace has the reasons of errors about an object that may exist in another namespace.
var missingInNamespace = []string{
	"DESTINATION_NOT_FOUND", "LANE_NOT_FOUND", "MESSAGE_NOT_FOUND", "OPERATION_NOT_FOUND", "STREAM_NOT_FOUND",
	"SUBSCRIPTION_NOT_FOUND",
}

// hintAtNamespaces names --namespace if a command has found nothing, and the user may have forgotten that flag. err is
// the command's result.
func (a *App) hintAtNamespaces(cmd *cobra.Command, c *client.Client, err error) {
	if !a.UsesOwnNamespace(cmd) {
		return
	}
	if e, ok := client.AsError(err); ok && slices.Contains(missingInNamespace, e.Reason) {
		a.namespaceHint = a.otherNamespacesHint(cmd.Context(), c)
	}
	// Give no hint if the command has an argument: the object that it names was found, so the namespace is right.
	if err == nil && a.foundNothing && cmd.Flags().NArg() == 0 {
		if hint := a.otherNamespacesHint(cmd.Context(), c); hint != "" {
			// A sweep is left out: it would change the messages of all customers.
			if cmd.Flag("all-namespaces") != nil && cmd.Flag("all-destinations") == nil {
				hint += ", or all with --all-namespaces"
			}
			fmt.Fprintln(a.Err, hint)
		}
	}
}

// UsesOwnNamespace reports whether a command can act in other namespaces, and the user has chosen none.
func (a *App) UsesOwnNamespace(cmd *cobra.Command) bool {
	flags := cmd.Flags()
	chosen := flags.Changed("namespace") || a.Getenv(EnvNamespace) != "" || AllNamespaces(cmd)
	return flags.Lookup("namespace") != nil && !chosen
}

// otherNamespacesHint returns "" unless another namespace is known to exist, and the caller may enter it.
func (a *App) otherNamespacesHint(ctx context.Context, c *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, min(a.Timeout, hintWait))
	defer cancel()
	// The role is checked first, because a refused list would appear in the audit log.
	caller, err := c.Query().GetCaller(ctx, &sealanev1.GetCallerRequest{})
	if err != nil || !slices.Contains(caller.GetRoles(), "platform") {
		return ""
	}
	own := caller.GetNamespace()
	page, _ := c.Access().ListNamespaces(ctx, &sealanev1.ListNamespacesRequest{PageSize: 2})
	for _, n := range page.GetNamespaces() {
		if n.GetName() != own {
			return fmt.Sprintf("only the namespace %q was searched: name another with --namespace", own)
		}
	}
	return ""
}
