package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	// completionWait bounds the wait for a node, during which the user's shell stands still.
	completionWait = 2 * time.Second
	// completionPages bounds the pages of names that are read.
	completionPages = 10
)

// addCompletions adds shell completion for the flags and arguments of a command tree. Keywords come from table. The
// kind of object whose names are completed is derived from a flag's name, or for an argument from the usage line.
func (a *App) addCompletions(c *cobra.Command, table choiceTable) {
	for _, sub := range c.Commands() {
		a.addCompletions(sub, table)
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		complete := a.nameCompleter(strings.TrimPrefix(f.Name, "in-"))
		if choices := table.of(c, f.Name); choices != nil {
			complete = choiceCompleter(f, choices)
		}
		if complete != nil {
			_ = c.RegisterFlagCompletionFunc(f.Name, complete) // fails only for an unknown or a repeated flag
		}
	})
	usage := strings.Fields(c.Use)
	if len(usage) < 2 || c.ValidArgs != nil || !c.HasParent() {
		return
	}
	kind := strings.ToLower(strings.Trim(usage[1], "[]."))
	if kind == "name" {
		kind = c.Parent().Name()
	}
	complete := a.nameCompleter(kind)
	if complete == nil {
		if slices.Contains([]string{"id", "id_or_key", "message_id", "node", "shard"}, kind) {
			c.ValidArgsFunction = cobra.NoFileCompletions
		}
		return
	}
	c.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, prefix)
	}
}

// choiceCompleter completes a flag's keywords, also after a comma if the flag takes a list.
func choiceCompleter(f *pflag.Flag, choices []string) cobra.CompletionFunc {
	directive := cobra.ShellCompDirectiveNoFileComp
	if strings.HasSuffix(choices[0], "=") {
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	return func(_ *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		earlier := ""
		if f.Value.Type() == "stringSlice" {
			earlier = prefix[:strings.LastIndex(prefix, ",")+1]
		}
		var values []string
		for _, choice := range choices {
			values = append(values, earlier+choice)
		}
		return withPrefix(values, prefix), directive
	}
}

// nameCompleter completes the names of one kind of object. It returns nil for a kind that cannot be listed.
func (a *App) nameCompleter(kind string) cobra.CompletionFunc {
	if listers[kind] == nil && kind != "context" {
		return nil
	}
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return withPrefix(a.names(cmd, kind), prefix), cobra.ShellCompDirectiveNoFileComp
	}
}

func withPrefix(values []string, prefix string) []string {
	return slices.DeleteFunc(values, func(v string) bool { return !strings.HasPrefix(v, prefix) })
}

// names lists the objects of one kind. Errors give no names, since a shell has no place to show them.
func (a *App) names(cmd *cobra.Command, kind string) []string {
	if kind == "context" {
		all, _ := a.Contexts()
		return append(slices.Sorted(maps.Keys(all.All)), NoContext)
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
