package definitions

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const portalLinkHelp = `Makes a link to the page on which a customer manages its own endpoints. Standard output gets the URL and nothing
else. Whoever has it can act as the customer until it expires or your key is revoked, and can do no more than you.

  sealane portal link --namespace acme --ttl 30m`

func portalCommand(a *cli.App) *cobra.Command {
	return a.ClientGroup("portal", "Let customers manage their own endpoints", portalLink(a))
}

func portalLink(a *cli.App) *cobra.Command {
	var ttl time.Duration
	req := &sealanev1.CreatePortalLinkRequest{}
	run := func(ctx context.Context, c *client.Client) error {
		req.Ttl = durationpb.New(ttl)
		resp, err := c.Portal().CreatePortalLink(ctx, req)
		return a.Print(resp, err, func() error {
			fmt.Fprintf(a.Err, "portal link: expires at %s\n", cli.Time(resp.GetExpiresAt()))
			a.PrintWarnings("portal link", resp.GetWarnings())
			_, err = fmt.Fprintln(a.Out, resp.GetUrl())
			return err
		})
	}
	c := &cobra.Command{
		Use: "link", Short: "Make a short-lived link to a customer's portal", Long: portalLinkHelp, Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.Call(cmd, run) },
	}
	cli.DurationVar(c.Flags(), &ttl, "ttl", time.Hour, "how long the link works, 1s to 24h")
	c.Flags().StringSliceVar(&req.Streams, "stream", nil,
		"streams whose endpoints it manages; default: the platform's, or else events")
	c.Flags().StringVar(&req.User, "user", "", "who gets the link, for the audit trail; up to 100 bytes")
	c.Flags().StringVar(&req.Theme, "theme", "", "light or dark; default: as the browser prefers")
	c.Flags().StringVar(&req.ReturnUrl, "return-url", "", "where the page's link back leads")
	c.Flags().StringVar(&req.RenewUrl, "renew-url", "",
		"a URL of yours that redirects to a new link when this one has expired")
	return a.ReasonFlag(c)
}
