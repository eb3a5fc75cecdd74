package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/input"
)

const (
	// completionWait bounds the wait for a node, during which the user's shell stands still.
	completionWait = 2 * time.Second
	// completionPages bounds the pages of names that are read.
	completionPages = 10
)

// addCompletions lets a shell complete the flags and arguments of a command tree. What a flag takes follows from its
// name, and what an argument takes from the command's usage line, so a new command needs nothing more.
func (a *App) addCompletions(c *cobra.Command) {
	for _, sub := range c.Commands() {
		a.addCompletions(sub)
	}
	for _, name := range []string{
		"output", "context", "namespace", "destination", "stream", "subscription", "state", "failed-for", "verdict",
		"consistency", "action", "by",
	} {
		if c.LocalFlags().Lookup(name) != nil {
			_ = c.RegisterFlagCompletionFunc(name, a.completer(c, name)) // fails only for an unknown or a repeated flag
		}
	}
	usage := strings.Fields(c.Use)
	if len(usage) < 2 || c.ValidArgs != nil || !c.HasParent() {
		return
	}
	kind := strings.ToLower(strings.Trim(usage[1], "[]."))
	if kind == "name" {
		kind = c.Parent().Name()
	}
	if _, listed := listers[kind]; !listed && kind != "context" {
		return
	}
	complete := a.completer(c, kind)
	c.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, prefix)
	}
}

func (a *App) completer(c *cobra.Command, kind string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		values := a.valuesOf(cmd, c, kind)
		values = slices.DeleteFunc(values, func(v string) bool { return !strings.HasPrefix(v, prefix) })
		return values, cobra.ShellCompDirectiveNoFileComp
	}
}

// valuesOf returns what a flag or an argument of the command owner can be. Errors give no values, since a shell has no
// place to show them.
func (a *App) valuesOf(cmd, owner *cobra.Command, kind string) []string {
	choices := func(e protoreflect.Enum) []string { return input.Choices(e.Descriptor()) }
	switch kind {
	case "output":
		return []string{OutputTable, OutputJSON}
	case "context":
		all, _ := a.Contexts()
		return append(slices.Sorted(maps.Keys(all.All)), NoContext)
	case "failed-for":
		return []string{
			"PERMANENT_FAILURE", "EXHAUSTED", "UNCERTAINTY_GIVEN_UP", "OPERATOR_GAVE_UP", "LANE_CLOSED", "EXPIRE_AT",
			"LIFETIME",
		}
	case "by":
		return []string{"error", "reason"}
	case "verdict":
		return []string{"published", "not-published", "retry", "dead-letter"}
	case "consistency":
		return choices(sealanev1.Consistency_local)
	case "action":
		return choices(sealanev1.IntendedAction_Value(0))
	case "state":
		switch owner.Parent().Name() {
		case "operation":
			return choices(sealanev1.OperationState_COMPLETED)
		case "deadletter":
			return []string{"DEAD_LETTERED", "EXPIRED"}
		}
		return choices(sealanev1.GenerationState_DELIVERED)
	}
	return a.namesInCluster(cmd, listers[kind])
}

// lister reads one page of names.
type lister func(ctx context.Context, c *client.Client, token string) (names []string, next string, err error)

var listers = map[string]lister{
	"destination": func(ctx context.Context, c *client.Client, token string) ([]string, string, error) {
		page, err := c.Destinations().ListDestinations(ctx,
			&sealanev1.ListDestinationsRequest{PageSize: MaxPage, PageToken: token})
		return namesOf(page.GetDestinations()), page.GetNextPageToken(), err
	},
	"stream": func(ctx context.Context, c *client.Client, token string) ([]string, string, error) {
		page, err := c.Streams().ListStreams(ctx, &sealanev1.ListStreamsRequest{PageSize: MaxPage, PageToken: token})
		return namesOf(page.GetStreams()), page.GetNextPageToken(), err
	},
	"subscription": func(ctx context.Context, c *client.Client, token string) ([]string, string, error) {
		page, err := c.Subscriptions().ListSubscriptions(ctx,
			&sealanev1.ListSubscriptionsRequest{PageSize: MaxPage, PageToken: token})
		return namesOf(page.GetSubscriptions()), page.GetNextPageToken(), err
	},
	"namespace": func(ctx context.Context, c *client.Client, token string) ([]string, string, error) {
		req := &sealanev1.ListNamespacesRequest{PageSize: MaxPage, PageToken: token}
		page, err := c.Access().ListNamespaces(ctx, req)
		return namesOf(page.GetNamespaces()), page.GetNextPageToken(), err
	},
}

func namesOf[M interface{ GetName() string }](rows []M) (names []string) {
	for _, row := range rows {
		names = append(names, row.GetName())
	}
	return names
}

func (a *App) namesInCluster(cmd *cobra.Command, list lister) (names []string) {
	if cmd.Flags().Lookup("addr") == nil {
		return nil
	}
	a.Timeout = completionWait
	_ = a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		token := ""
		for range completionPages {
			page, next, err := list(ctx, c, token)
			names = append(names, page...)
			if token = next; token == "" {
				return err
			}
		}
		return nil
	})
	return names
}
