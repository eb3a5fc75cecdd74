package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/input"
)

func (a *app) subscriptionCommand() *cobra.Command {
	commands := []*cobra.Command{
		a.subscriptionApply(), a.subscriptionList(), a.subscriptionGet(), a.subscriptionStatus(), a.subscriptionProfiles(),
		a.subscriptionConsume(), a.subscriptionSeek(), a.subscriptionDelete(),
	}
	a.clientFlags(commands...)
	return group("subscription", "Readers of streams: consumer groups, projections and fan-out", commands...)
}

const subscriptionApplyHelp = `Creates a subscription or replaces its definition. An option that is left out comes from the profile, then from the
node's configuration, then from the built-in default.

  stream       a consumer group: workers share the entries, with retries and dead letters
  event_store  one worker reads in order and commits its position
  push         Sealane sends each entry to a destination

A file holds one subscription per YAML document, or one in JSON. Only a file can set circuit and dead_letter.

  name: workers
  stream: orders
  event_types: [order.*]
  max_retries: 5`

var subscriptionFlags = []fieldFlag{
	{"stream", "`name` of the stream; required"},
	{"type", "stream, event_store or push (default: push with a destination, else stream)"},
	{"profile", "production, fast, batch, debug or projection"},
	{"start", "where a new subscription begins: beginning (default), end, or a past time in RFC 3339"},
	{"event_types", "only these `types`, separated by commas; order.* matches a prefix"},
	{"origin_stream", "only entries with this origin"},
	{"attributes", "only entries with this `NAME=VALUE`; may be repeated"},
	{"destination", "push: `name` of the destination"},
	{"messages_per_tick", "`entries` of one read, 1 to 1000 (default 10)"},
	{"blocking_timeout_ms", "stream: `milliseconds` that a read waits (default 5000)"},
	{"max_retries", "stream: `number` of deliveries after the first (default 3)"},
	{"retry_delay_seconds", "stream: `seconds` before each retry (default 1)"},
	{"enable_dlq", "stream: keep dead letters (default true); turn off with --enable-dlq=false"},
	{"retention_maxlen", "`entries` to keep in each partition, if the stream sets no number (default: all)"},
	{"lease", "`duration` for which a consumer holds a message (default 30s) or an owner may be silent (default 10s)"},
	{"max_in_flight", "stream: `number` of leases out at once (default 1000)"},
	{"max_pending", "stream: `number` of unsettled messages (default 100000)"},
	{"on_uncertain", "stream: after a lease has run out, retry (default) or hold"},
	{"when_exhausted", "stream: when retries are used and a lease had run out, dead_letter (default) or hold"},
	{"lifetime", "stream: `duration` after which a message expires (default: never)"},
	{"retention", "stream: `duration` for which acknowledged messages stay in the ledger (default 168h)"},
	{"tick_interval", "event_store: `seconds` between reads while caught up (default 1)"},
	{"position_update_interval", "event_store: `entries` between commits (default 10)"},
}

func (a *app) subscriptionApply() *cobra.Command {
	return applyCommand(a, &sealanev1.Subscription{}, subscriptionApplyHelp, subscriptionFlags,
		func(ctx context.Context, c *client.Client, s *sealanev1.Subscription) (applied, error) {
			return c.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: s})
		})
}

func getSubscription(ctx context.Context, c *client.Client, name string) (*sealanev1.Subscription, error) {
	resp, err := c.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: name})
	return resp.GetSubscription(), err
}

func (a *app) subscriptionList() *cobra.Command {
	var req sealanev1.ListSubscriptionsRequest
	c := listCommand(a, "subscriptions",
		func(ctx context.Context, c *client.Client, size int32, token string) ([]*sealanev1.Subscription, string, error) {
			req.PageSize, req.PageToken = size, token
			resp, err := c.Subscriptions().ListSubscriptions(ctx, &req)
			return resp.GetSubscriptions(), resp.GetNextPageToken(), err
		},
		[]string{"NAME", "VERSION", "STREAM", "TYPE", "PROFILE", "DESTINATION", "LAG"},
		func(s *sealanev1.Subscription) []string {
			return []string{
				s.GetName(), number(s.GetVersion()), s.GetStream(), s.GetType(), or(s.GetProfile(), "-"),
				or(s.GetDestination(), or(s.GetLane(), "-")), optional(s.Lag),
			}
		})
	c.Flags().StringVar(&req.Stream, "stream", "", "only of this stream")
	return c
}

func (a *app) subscriptionGet() *cobra.Command {
	return &cobra.Command{
		Use: "get NAME", Short: "Show a subscription as a file, with the source of each option", Args: args("NAME"),
		Long: "Shows a subscription as a file, with the source of each option. Applying that file makes them all explicit.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				s, err := getSubscription(ctx, c, args[0])
				if err != nil {
					return err
				}
				if a.output == outputJSON {
					return a.printJSON(s)
				}
				fmt.Fprintf(a.out, "# version %d, applied %s, namespace %s\n", s.GetVersion(), at(s.GetCreatedAt()), s.GetNamespace())
				fmt.Fprintf(a.out, "# status %s, lag %s%s\n", s.GetStatus(), optional(s.Lag), prefixed(", lane ", s.GetLane()))
				return writeDefinition(a.out, s, s.GetSources())
			})
		},
	}
}

func (a *app) subscriptionProfiles() *cobra.Command {
	return &cobra.Command{
		Use: "profiles", Short: "Show what each profile sets", Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Subscriptions().ListProfiles(ctx, &sealanev1.ListProfilesRequest{})
				if err != nil {
					return err
				}
				if a.output == outputJSON {
					return a.printJSON(resp)
				}
				profileTable(resp.GetProfiles()).print(a.out)
				return nil
			})
		},
	}
}

// profileTable has a column for each profile, and a row for each option that any of them sets.
func profileTable(profiles []*sealanev1.Subscription) *table {
	t := &table{}
	head := []string{"OPTION"}
	for _, p := range profiles {
		head = append(head, p.GetProfile())
	}
	t.add(head...)
	for _, f := range subscriptionFlags {
		row, set := []string{f.field}, false
		for _, p := range profiles {
			cell, m := "-", p.ProtoReflect()
			if fd := f.in(m); m.Has(fd) {
				cell, set = yamlField(m.Get(fd), fd).Value, true
			}
			row = append(row, cell)
		}
		if set && f.field != "profile" {
			t.add(row...)
		}
	}
	return t
}

const seekHelp = `Moves a subscription's cursor, in an audited operation. Moving back delivers entries again, and moving forward skips
them. Pending messages stay. An entry ID names the next entry to read, and moves only its own partition.`

func (a *app) subscriptionSeek() *cobra.Command {
	const places = "beginning, end, an entry ID, a past time in RFC 3339, or a duration from now like -1h"
	var p sealanev1.Seek
	c := a.ordering("seek NAME --to PLACE", "Move a subscription back or forward", seekHelp, []string{"NAME"},
		func(cmd *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			if p.To == "" {
				return usagef("to is missing: %s", places)
			}
			// "0" is a duration too, but is likelier to mean the beginning than now: the node refuses it.
			if d, err := input.Relative(p.To); err == nil && d != 0 {
				if cmd.Flags().Changed("operation-id") {
					return usagef("to is counted from now, so a repetition would differ; with operation-id give a time")
				}
				p.To = a.now().Add(d).UTC().Format(time.RFC3339Nano)
			}
			p.Subscription, p.To = args[0], input.Place(p.To)
			req.Parameters = &sealanev1.CreateOperationRequest_Seek{Seek: &p}
			return nil
		})
	c.Flags().StringVar(&p.To, "to", "", places+"; required")
	return waitByDefault(c)
}

const subscriptionDeleteHelp = `Deletes a subscription, in an audited operation. Without --force it is refused while a group has pending messages or a
push subscription has lag. Its dead letters stay for their retention.`

func (a *app) subscriptionDelete() *cobra.Command {
	var p sealanev1.DeleteSubscription
	c := a.ordering("delete NAME", "Remove a subscription", subscriptionDeleteHelp, []string{"NAME"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			p.Subscription = args[0]
			req.Parameters = &sealanev1.CreateOperationRequest_DeleteSubscription{DeleteSubscription: &p}
			return nil
		})
	c.Flags().BoolVar(&p.Force, "force", false, "delete it although work is unsettled; pending messages become dead letters")
	return waitByDefault(c)
}
