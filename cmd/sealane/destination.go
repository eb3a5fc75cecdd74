package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

func (a *app) destinationCommand() *cobra.Command {
	commands := []*cobra.Command{a.destinationApply(), a.destinationList(), a.destinationGet(), a.destinationDelete(), a.destinationRepin()}
	a.clientFlags(commands...)
	return group("destination", "Where messages go", commands...)
}

const applyHelp = `Registers the destinations of a YAML file, one per document. A changed definition makes a new version; messages keep the version under which
they were accepted, except for its credentials. An unchanged one makes none. "-" reads standard input.

  name: billing
  http: {url: https://billing.example.com/hooks, timeout: 15s}
  retry: {preset: standard}
  uncertainty: {on_uncertain: hold}

Every field is optional but name and http.url. Durations are written 15s, 1h30m, 7d. In place of http:

  kafka: {brokers: ["kafka-1:9092"], topic: orders}
  nats: {url: "nats://nats-1:4222", subject: orders.new, stream: ORDERS}
  redis: {url: "redis://redis-1:6379", stream: orders}
  grpc: {address: "billing:9000", method: /billing.v1.Billing/Charge}
  stream: {name: orders}

Without any retry field, a destination gets the preset: 12 attempts over two days. Fields beside the preset replace its
values. Retry fields without the preset start from 8 attempts within about two minutes.`

func (a *app) destinationApply() *cobra.Command {
	var paths []string
	c := &cobra.Command{
		Use: "apply -f FILE", Short: "Register destinations, or new versions of them", Long: applyHelp,
		Args: cobra.MatchAll(noFileArguments, args()),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(paths) == 0 {
				return &usageError{fmt.Errorf("file is missing"), "name one with -f FILE, or -f - for standard input"}
			}
			all, err := openDefinitions(a, paths, &sealanev1.Destination{})
			if err != nil {
				return err
			}
			return applyEach(a, cmd, all, a.applyDestination)
		},
	}
	c.Flags().StringArrayVarP(&paths, "file", "f", nil, definitionFileUsage)
	return c
}

func (a *app) applyDestination(ctx context.Context, c *client.Client, d *sealanev1.Destination) error {
	resp, err := c.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Name: d.GetName(), Destination: d})
	if err != nil {
		return err
	}
	var notes []string
	if span := resp.GetRetrySpan(); span != nil {
		notes = append(notes, "retries last about "+spanText(span))
	}
	return a.printApplied("destination", resp, notes...)
}

func (a *app) destinationList() *cobra.Command {
	var p paging
	c := &cobra.Command{
		Use: "list", Short: "List destinations", Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := p.check(); err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				rows, next, err := fetch(p, func(size int32, token string) ([]*sealanev1.Destination, string, error) {
					resp, err := c.Destinations().ListDestinations(ctx, &sealanev1.ListDestinationsRequest{PageSize: size, PageToken: token})
					return resp.GetDestinations(), resp.GetNextPageToken(), err
				})
				if err != nil {
					return err
				}
				if a.output == outputJSON {
					return rowsJSON(a, "destinations", rows, next)
				}
				t := &table{}
				t.add("NAME", "VERSION", "URL", "ATTEMPTS", "ON UNCERTAIN", "CREATED")
				for _, d := range rows {
					t.add(d.GetName(), number(d.GetVersion()), or(d.GetTargetDescription(), d.GetHttp().GetUrl()), number(d.GetRetry().GetMaxAttempts()), holdOr(d), at(d.GetCreatedAt()))
				}
				a.printRows(t, len(rows), "no destinations", next)
				noteShortRetries(a.err, rows)
				return nil
			})
		},
	}
	p.flags(c)
	return c
}

func holdOr(d *sealanev1.Destination) string {
	if d.GetUncertainty().GetOnUncertain() == sealanev1.OnUncertain_retry {
		return "retry " + number(d.GetUncertainty().GetMaxRetries())
	}
	return "hold"
}

func (a *app) destinationGet() *cobra.Command {
	var version uint32
	c := &cobra.Command{
		Use: "get NAME", Short: "Show a destination as a file that can be applied again", Args: args("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Destinations().GetDestination(ctx, &sealanev1.GetDestinationRequest{Name: args[0], Version: version})
				if err != nil {
					return err
				}
				d := resp.GetDestination()
				if a.output == outputJSON {
					return a.printJSON(d)
				}
				return writeDestination(a.out, d)
			})
		},
	}
	c.Flags().Uint32Var(&version, "version", 0, "the version; 0: the newest")
	return c
}
