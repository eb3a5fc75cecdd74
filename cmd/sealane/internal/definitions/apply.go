package definitions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const applyAllHelp = `Applies files that hold any kinds of definitions. A document is what the apply command
of a platform, stream, destination or subscription takes. It needs a "kind" if its fields would fit several.

  kind: stream
  name: orders
  ---
  kind: destination
  name: billing
  http: {url: https://billing.example.com/hooks}
  subscribe: {stream: orders}

A definition is applied after those that it refers to, in whatever order the files have them. The command stops at the
first refusal, and deletes nothing. Preview with --dry-run.`

var errNoFile = &cli.UsageError{
	Err: errors.New("file is missing"),
	Try: "name one with -f FILE, or -f - for standard input",
}

// ApplyAllCommand returns `sealane apply`.
func ApplyAllCommand(a *cli.App) *cobra.Command {
	var paths []string
	var flags applyFlags
	c := &cobra.Command{
		Use: "apply -f FILE", Short: "Apply files with streams, destinations, subscriptions and the platform",
		Long: applyAllHelp, Args: cobra.MatchAll(noFileArguments, cli.Args()),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := openDefinitions(a, paths, nil)
			if err != nil {
				return err
			}
			return flags.run(a, cmd, inDependencyOrder(all))
		},
	}
	c.Flags().StringArrayVarP(&paths, "file", "f", nil, definitionFileUsage)
	c.Flags().BoolVar(&flags.repin, "repin", false,
		"also move the waiting messages of destinations to the new versions")
	c.Flags().BoolVar(&flags.force, "force", false,
		"apply it even if unread entries or dead letters are lost, a replaced signing secret signs again, "+
			"an event type's \"replaces\" changes, or a version that is in use is retired")
	flags.registerDryRun(c)
	a.ClientFlags(c)
	return a.ReasonFlag(c)
}

// applyFlags are the options of all apply commands. Each command registers those that fit its kind of definition.
type applyFlags struct {
	changeFlags
	paused, dryRun, exitCode, yes bool
}

func (f *applyFlags) registerDryRun(c *cobra.Command) {
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&f.exitCode, "exit-code", false,
		fmt.Sprintf("with --dry-run: exit with code %d if something would change", cli.ExitChanges))
	c.Flags().BoolVarP(&f.yes, "yes", "y", false, "accept that a shorter retention removes something")
}

// run applies or previews definitions in order.
func (f *applyFlags) run(a *cli.App, cmd *cobra.Command, all []proto.Message) error {
	if f.exitCode && !f.dryRun {
		return cli.Usagef("exit-code needs --dry-run")
	}
	if err := checkNamespaces(a, cmd, all); err != nil {
		return err
	}
	if f.dryRun {
		return f.preview(a, cmd, all)
	}
	if err := f.confirmRemovals(a, cmd, all); err != nil {
		return err
	}
	return a.Call(cmd, func(_ context.Context, c *client.Client) error { return f.applyAll(a, cmd, c, all) })
}

// applyAll applies definitions in batches, and leaves out the calls that have nothing to do. It does not look for those
// after a batch in which everything has changed, so that the first apply of a file does not pay for the search.
func (f *applyFlags) applyAll(a *cli.App, cmd *cobra.Command, c *client.Client, all []proto.Message) error {
	newStreams, search := map[[2]string]bool{}, true
	for batch := range slices.Chunk(all, applyBatch) {
		var known map[proto.Message]*sealanev1.DefinitionPreview
		if search && len(batch) >= minBatch && !f.repin {
			known = f.findUnchanged(a, cmd, c, batch)
		}
		search = false
		err := applyEach(a, cmd, batch, func(ctx context.Context, d proto.Message) error {
			if known[d].GetResponse() != nil {
				search = true
				return printResponse(a, known[d])
			}
			unchanged, err := send(ctx, a, clientFor(c, d), f.request(cmd, d), newStreams)
			search = search || unchanged
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// request returns the request that applies a definition, which is the same in a dry run.
func (f *applyFlags) request(cmd *cobra.Command, d proto.Message) *sealanev1.DefinitionRequest {
	r := &sealanev1.DefinitionRequest{}
	ifVersion := cli.IfGiven(cmd, "if-version", &f.ifVersion)
	switch d := d.(type) {
	case *sealanev1.Destination:
		r.Request = &sealanev1.DefinitionRequest_ApplyDestination{ApplyDestination: &sealanev1.ApplyDestinationRequest{
			Name:        d.GetName(),
			Destination: d,
			IfVersion:   ifVersion,
			Repin:       f.repin,
			Force:       f.force,
			Paused:      f.paused,
		}}
	case *sealanev1.UpdateDestinationRequest:
		r.Request = &sealanev1.DefinitionRequest_UpdateDestination{UpdateDestination: d}
	case *sealanev1.Stream:
		r.Request = &sealanev1.DefinitionRequest_ApplyStream{
			ApplyStream: &sealanev1.ApplyStreamRequest{Stream: d, Force: f.force},
		}
	case *sealanev1.Subscription:
		r.Request = &sealanev1.DefinitionRequest_ApplySubscription{
			ApplySubscription: &sealanev1.ApplySubscriptionRequest{Subscription: d, Force: f.force},
		}
	case *sealanev1.Platform:
		r.Request = &sealanev1.DefinitionRequest_ApplyPlatform{
			ApplyPlatform: &sealanev1.ApplyPlatformRequest{Platform: d, IfVersion: ifVersion, Force: f.force},
		}
	}
	return r
}

// send makes one apply call, and prints its response. newStreams records the streams that the command has created, by
// namespace and name.
func send(
	ctx context.Context, a *cli.App, c *client.Client, r *sealanev1.DefinitionRequest, newStreams map[[2]string]bool,
) (unchanged bool, err error) {
	switch {
	case r.GetApplyDestination() != nil:
		resp, err := c.Destinations().ApplyDestination(ctx, r.GetApplyDestination())
		if err != nil {
			return false, err
		}
		return resp.GetUnchanged(), printChanged(a, resp)
	case r.GetUpdateDestination() != nil:
		resp, err := c.Destinations().UpdateDestination(ctx, r.GetUpdateDestination())
		if err != nil {
			return false, err
		}
		return resp.GetUnchanged(), printChanged(a, resp)
	case r.GetApplyStream() != nil:
		resp, err := c.Streams().ApplyStream(ctx, r.GetApplyStream())
		if err != nil {
			return false, err
		}
		name := [2]string{r.GetApplyStream().GetStream().GetNamespace(), resp.GetName()}
		newStreams[name] = resp.GetVersion() == 1 && !resp.GetUnchanged()
		return resp.GetUnchanged(), printApplied(a, "stream", resp)
	case r.GetApplySubscription() != nil:
		s := r.GetApplySubscription().GetSubscription()
		resp, err := c.Subscriptions().ApplySubscription(ctx, r.GetApplySubscription())
		isNew := newStreams[[2]string{s.GetNamespace(), s.GetStream()}]
		if e, ok := client.AsError(err); ok && e.Field == "start" && s.GetStart() == "" && isNew {
			// A publisher has used the stream since this command created it. No subscription has sent those entries.
			s.Start = "beginning"
			resp, err = c.Subscriptions().ApplySubscription(ctx, r.GetApplySubscription())
		}
		if err != nil {
			return false, err
		}
		return resp.GetUnchanged(), printApplied(a, "subscription", resp)
	}
	resp, err := c.Platform().ApplyPlatform(ctx, r.GetApplyPlatform())
	return resp.GetUnchanged(), a.Print(resp, err, func() error {
		_, err = fmt.Fprintf(a.Out, "platform: version %d %s\n", resp.GetVersion(), appliedOr(resp.GetUnchanged()))
		a.PrintWarnings("platform", resp.GetWarnings())
		return err
	})
}

// applyEach applies definitions in order, each with a timeout of its own, and stops at the first refusal.
func applyEach[D proto.Message](a *cli.App, cmd *cobra.Command, all []D, apply func(context.Context, D) error) error {
	for _, d := range all {
		a.SuggestIn(namespaceOf(d))
		ctx, cancel := context.WithTimeout(cmd.Context(), a.Timeout)
		err := apply(ctx, d)
		cancel()
		if err != nil {
			return &cli.AboutError{What: titleOf(d), Err: err}
		}
	}
	return nil
}

func appliedOr(unchanged bool) string {
	if unchanged {
		return "unchanged"
	}
	return "applied"
}

func printApplied(a *cli.App, noun string, resp Applied, notes ...string) error {
	if a.JSON() {
		return a.PrintJSON(resp)
	}
	_, err := fmt.Fprintf(a.Out, "%s %s: version %d %s%s\n", noun, resp.GetName(), resp.GetVersion(),
		appliedOr(resp.GetUnchanged()), cli.Prefixed(" in the namespace ", a.FoundNamespace()))
	if err == nil {
		err = printGeneratedSecret(a, resp.GetName(), resp)
	}
	for _, w := range resp.GetWarnings() {
		notes = append(notes, "warning: "+cli.Printable(w))
	}
	for _, note := range notes {
		fmt.Fprintf(a.Err, "%s %s: %s\n", noun, resp.GetName(), a.Advice(note))
	}
	return err
}
