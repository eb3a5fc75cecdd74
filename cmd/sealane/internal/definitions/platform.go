package definitions

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const platformApplyHelp = `Replaces what holds for all customers with the contents of a YAML or JSON file. "-" reads standard input.
Every field is optional.

  event_types:
    - {name: invoice.paid, description: An invoice was paid, example: {invoice: in_1042, amount: 4200}}
  endpoint_defaults:
    http: {timeout: 10s, signing: {standard_webhooks: {header_prefix: acme}}}
  namespace_defaults: {streams: [events], quota: {destinations: 10}}
  portal: {name: Acme, logo: logo.png, accent_color: "#0a7d55", origins: [https://app.example.com]}

The path of the logo is relative to the file. Existing endpoints keep their defaults until apply-defaults.`

const applyDefaultsHelp = `Gives existing endpoints the platform's present endpoint_defaults, each as a new version. What an endpoint
sets itself stays. Preview with --dry-run, which names the fields that would change.`

func platformCommand(a *cli.App) *cobra.Command {
	commands := []*cobra.Command{platformApply(a), platformGet(a), platformApplyDefaults(a), platformDelete(a)}
	a.ConnectionFlags(commands...)
	return cli.Group("platform", "Set event types, defaults and the portal's look for all customers", commands...)
}

func platformApply(a *cli.App) *cobra.Command {
	var path string
	var flags applyFlags
	run := func(cmd *cobra.Command, _ []string) error {
		if path == "" {
			return errNoFile
		}
		p, err := openPlatform(a, path)
		if err != nil {
			return err
		}
		return flags.run(a, cmd, []proto.Message{p})
	}
	c := &cobra.Command{
		Use: "apply -f FILE", Short: "Replace the platform's definition", Long: platformApplyHelp,
		Args: cobra.MatchAll(noFileArguments, cli.Args()), RunE: run,
	}
	c.Flags().StringVarP(&path, "file", "f", "", "YAML or JSON file; - is standard input")
	c.Flags().Uint32Var(&flags.ifVersion, "if-version", 0,
		"only if this is the newest version; given as 0: only if there is no definition")
	c.Flags().BoolVar(&flags.force, "force", false,
		"apply it even if an existing event type's \"replaces\" changes, or a version that is in use is retired")
	flags.registerDryRun(c)
	return a.ReasonFlag(c)
}

func platformGet(a *cli.App) *cobra.Command {
	req := &sealanev1.GetPlatformRequest{}
	run := func(ctx context.Context, c *client.Client) error {
		resp, err := c.Platform().GetPlatform(ctx, req)
		p := resp.GetPlatform()
		return a.Print(p, err, func() error {
			if p.GetVersion() == 0 {
				fmt.Fprintln(a.Out, "# the platform has no definition")
			} else {
				fmt.Fprintf(a.Out, "# version %d, applied %s by %s\n", p.GetVersion(), cli.Time(p.GetCreatedAt()),
					cli.Printable(p.GetCreatedBy()))
			}
			return WriteDefinition(a.Out, p, nil)
		})
	}
	c := &cobra.Command{
		Use: "get", Short: "Show the platform's definition as a file that can be applied again", Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.Call(cmd, run) },
	}
	c.Flags().Uint32Var(&req.Version, "version", 0, "one of the newest 10 versions; 0: the newest")
	return c
}

func platformApplyDefaults(a *cli.App) *cobra.Command {
	var p sealanev1.ApplyEndpointDefaults
	c := operations.NewCommand(a, "apply-defaults", "Give existing endpoints the present defaults",
		applyDefaultsHelp, nil,
		func(cmd *cobra.Command, _ []string) (*sealanev1.CreateOperationRequest, error) {
			if !cmd.Flags().Changed("namespace") {
				p.Namespace = a.Getenv(cli.EnvNamespace)
			}
			if p.AllNamespaces == (p.Namespace != "") {
				return nil, cli.Usagef("give either --all, or one customer with --namespace or %s", cli.EnvNamespace)
			}
			return operations.Request(&p), nil
		})
	c.Flags().StringVar(&p.Namespace, "namespace", "", "the customer whose endpoints it changes ("+cli.EnvNamespace+")")
	c.Flags().BoolVar(&p.AllNamespaces, "all", false, "change the endpoints of all customers")
	c.Flags().BoolVar(&p.DryRun, "dry-run", false, "count, and change nothing")
	c.Flags().BoolVar(&p.Force, "force", false, "apply them even if stored dead letters are then removed sooner")
	return c
}

func platformDelete(a *cli.App) *cobra.Command {
	run := func(ctx context.Context, c *client.Client) error {
		resp, err := c.Platform().DeletePlatform(ctx, &sealanev1.DeletePlatformRequest{})
		switch {
		case err != nil:
		case a.JSON():
			err = a.PrintJSON(resp)
		case resp.GetUnchanged():
			_, err = fmt.Fprintln(a.Out, "platform: there is no definition")
		default:
			_, err = fmt.Fprintln(a.Out,
				"platform: the definition is deleted; endpoints and namespaces keep their settings")
		}
		return err
	}
	c := &cobra.Command{
		Use:   "delete",
		Short: "Remove the platform's definition with all its versions",
		Args:  cli.Args(),
	}
	yes := c.Flags().BoolP("yes", "y", false, "skip the confirmation prompt")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		const question = "Delete the platform's definition with all its versions, for good?"
		if err := a.Confirm(*yes, question); err != nil {
			return err
		}
		return a.Call(cmd, run)
	}
	return cli.DeletionDryRun(a.ReasonFlag(c), func(cmd *cobra.Command, args []string) error {
		return a.PreviewDeletion(cmd, platformGet(a), args, "Deleting the definition removes all its versions.")
	})
}
