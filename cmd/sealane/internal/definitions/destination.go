package definitions

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/history"
)

func destinationCommand(a *cli.App) *cobra.Command {
	return a.ClientGroup("destination", "Manage destinations, the targets that messages are delivered to",
		destinationApply(a), destinationUpdate(a), destinationList(a), destinationGet(a), destinationStatus(a),
		destinationDelete(a), destinationRepin(a), destinationSwitch(a, true), destinationSwitch(a, false),
		history.HoursCommand(a))
}

const applyHelp = `Registers the destinations of a YAML file, one per document. A changed definition makes a new version,
and an unchanged one makes none. Waiting messages get new credentials, and move to a new URL or other target.
"-" reads standard input.

  name: billing
  http: {url: https://billing.example.com/hooks, timeout: 15s}
  retry: {lifetime: 7d}
  uncertainty: {on_uncertain: hold}

Every field is optional but name and http.url. Durations are written 15s, 1h30m, 7d. In place of http:

  kafka: {brokers: ["kafka-1:9092"], topic: orders}
  nats: {url: "nats://nats-1:4222", subject: orders.new, stream: ORDERS}
  redis: {url: "redis://redis-1:6379", stream: orders}
  grpc: {address: "billing:9000", method: /billing.v1.Billing/Charge}
  sqs: {queue_url: "https://sqs.eu-west-1.amazonaws.com/123456789012/orders"}
  stream: {name: orders}

With "subscribe: {stream: events, event_types: [invoice.*]}" it is an endpoint: it gets a push subscription and, for http and sqs,
the profile customer. A file without subscribe, profile, description, labels or switched_off leaves them as they are.

A message gets 12 attempts over about 2 days. Each retry field changes only its own part of that.`

func destinationApply(a *cli.App) *cobra.Command {
	var paths []string
	var flags applyFlags
	c := &cobra.Command{
		Use: "apply -f FILE", Short: "Register destinations, or new versions of them", Long: applyHelp,
		Args: cobra.MatchAll(noFileArguments, cli.Args()),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := openDefinitions(a, paths, &sealanev1.Destination{})
			if err != nil {
				return err
			}
			if flags.ifVersion != 0 && len(all) > 1 {
				return cli.Usagef("if-version is about one destination, and the files hold %d", len(all))
			}
			return flags.run(a, cmd, all)
		},
	}
	c.Flags().StringArrayVarP(&paths, "file", "f", nil, definitionFileUsage)
	c.Flags().BoolVar(&flags.paused, "paused", false,
		"create new destinations paused; lane resume then sends what has waited")
	flags.register(c)
	flags.registerDryRun(c)
	return a.ReasonFlag(c)
}

func destinationList(a *cli.App) *cobra.Command {
	var labels []string
	var eventType string
	page := func(
		ctx context.Context, c *client.Client, size int32, token string,
	) ([]*sealanev1.Destination, string, error) {
		resp, err := c.Destinations().ListDestinations(ctx,
			&sealanev1.ListDestinationsRequest{PageSize: size, PageToken: token, Label: labels, EventType: eventType})
		return resp.GetDestinations(), resp.GetNextPageToken(), err
	}
	c := cli.List[*sealanev1.Destination]{
		Name: "destinations", Page: page, Table: destinationTable, AllNamespaces: true,
		Notes: func(_ context.Context, _ *client.Client, rows []*sealanev1.Destination) {
			noteShortRetries(a.Advising(a.Err), rows)
		},
	}.Command(a, "List destinations")
	c.Flags().StringArrayVar(&labels, "label", nil, "only those with this label, KEY=VALUE or KEY; may be repeated")
	c.Flags().StringVar(&eventType, "event-type", "", "only the endpoints that are sent this type, in this version")
	return c
}

func destinationTable(rows []*sealanev1.Destination) *cli.Table {
	t := cli.NewTable("NAME", "VERSION", "URL", "ATTEMPTS", "ON UNCERTAIN", "CREATED", "SWITCHED OFF")
	for _, d := range rows {
		t.Add(d.GetName(), cli.Number(d.GetVersion()), cmp.Or(d.GetTargetDescription(), d.GetHttp().GetUrl()),
			cli.Number(d.GetRetry().GetMaxAttempts()), holdOr(d), cli.Time(d.GetFirstAppliedAt()),
			cli.YesNo(d.GetSwitchedOff()))
	}
	if !slices.ContainsFunc(rows, (*sealanev1.Destination).GetSwitchedOff) {
		t.Omit("SWITCHED OFF")
	}
	return t
}

func holdOr(d *sealanev1.Destination) string {
	if d.GetUncertainty().GetOnUncertain() == sealanev1.OnUncertain_retry {
		return "retry " + cli.Number(d.GetUncertainty().GetMaxRetries())
	}
	return "hold"
}

func destinationGet(a *cli.App) *cobra.Command {
	var version uint32
	c := &cobra.Command{
		Use: "get NAME", Short: "Show a destination as a file that can be applied again", Args: cli.Args("NAME"),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Destinations().GetDestination(ctx,
				&sealanev1.GetDestinationRequest{Name: args[0], Version: version})
			d := resp.GetDestination()
			return a.Print(d, err, func() error {
				a.PrintStops(a.Out, "# ", cli.SetStops(ctx, c, d.GetName()))
				return writeDestination(a.Out, d)
			})
		}),
	}
	c.Flags().Uint32Var(&version, "version", 0, "the version; 0: the newest")
	return c
}
