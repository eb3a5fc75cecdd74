package streams

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/definitions"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
	"github.com/sealane/sealane/internal/input"
)

func subscriptionCommand(a *cli.App) *cobra.Command {
	return a.ClientGroup("subscription", "Manage subscriptions: consumer groups, projections and push to destinations",
		subscriptionApply(a), subscriptionList(a), subscriptionGet(a), subscriptionStatus(a), subscriptionProfiles(a),
		subscriptionConsume(a), subscriptionSeek(a), subscriptionDelete(a))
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

var subscriptionFlags = []definitions.FieldFlag{
	{Field: "stream", Usage: "`name` of the stream; required"},
	{Field: "type", Usage: "stream, event_store or push (default: push with a destination, else stream)"},
	{Field: "profile", Usage: "production, fast, batch, debug or projection"},
	{
		Field: "start",
		Usage: "where a new subscription begins: beginning (default), end, or a past time in RFC 3339; " +
			"push: required if the stream has entries",
	},
	{Field: "event_types", Usage: "only these `types`, separated by commas; order.* matches a prefix"},
	{Field: "origin_stream", Usage: "only entries with this origin; user-* matches a prefix"},
	{Field: "attributes", Usage: "only entries with this `NAME=VALUE`; may be repeated"},
	{Field: "destination", Usage: "push: `name` of the destination"},
	{Field: "messages_per_tick", Usage: "`entries` per read, 1 to 1000 (default 10)"},
	{Field: "blocking_timeout_ms", Usage: "stream: `milliseconds` that a read waits (default 5000)"},
	{Field: "max_retries", Usage: "stream: `number` of deliveries after the first, or unlimited (default 3)"},
	{Field: "retry_delay_seconds", Usage: "stream: `seconds` before the first retry (default 1)"},
	{Field: "retry_backoff", Usage: "stream: `factor` by which each further retry waits longer, 1 to 10 (default 1)"},
	{Field: "max_retry_delay_seconds", Usage: "stream: `seconds` at which the backoff stops growing (default 3600)"},
	{Field: "enable_dlq", Usage: "stream: keep dead letters (default true); turn off with --enable-dlq=false"},
	{
		Field: "retention_maxlen",
		Usage: "`entries` to keep in each partition, if the stream sets no number (default: all)",
	},
	{
		Field: "lease",
		Usage: "`duration` for which a consumer holds a message (default 30s) or an owner may be silent (default 10s)",
	},
	{Field: "max_in_flight", Usage: "stream: maximum `number` of messages leased at once (default 1000)"},
	{Field: "rate_per_second", Usage: "stream: maximum `number` of deliveries a second, to all consumers together"},
	{Field: "rate_per_minute", Usage: "stream: the same `number` for a minute"},
	{Field: "max_pending", Usage: "stream: `number` of unsettled messages (default 100000)"},
	{Field: "on_uncertain", Usage: "stream: after a lease has expired, retry (default) or hold"},
	{
		Field: "when_exhausted",
		Usage: "stream: when retries are exhausted and a lease had expired, dead_letter (default) or hold",
	},
	{Field: "lifetime", Usage: "stream: `duration` after which a message expires (default: never)"},
	{Field: "retention", Usage: "stream: `duration` for which acknowledged messages stay in the ledger (default 168h)"},
	{
		Field: "payload_retention",
		Usage: "stream: `duration` for which an acknowledged payload outlives its trimmed entry (default: retention)",
	},
	{Field: "tick_interval", Usage: "event_store: `seconds` between reads while caught up (default 1)"},
	{Field: "position_update_interval", Usage: "event_store: `entries` between commits (default 10)"},
}

func subscriptionApply(a *cli.App) *cobra.Command {
	return definitions.ApplyCommand(a, &sealanev1.Subscription{}, subscriptionApplyHelp, subscriptionFlags)
}

func getSubscription(ctx context.Context, c *client.Client, name string) (*sealanev1.Subscription, error) {
	resp, err := c.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: name})
	return resp.GetSubscription(), err
}

func subscriptionList(a *cli.App) *cobra.Command {
	var req sealanev1.ListSubscriptionsRequest
	page := func(
		ctx context.Context, c *client.Client, size int32, token string,
	) ([]*sealanev1.Subscription, string, error) {
		req.PageSize = size
		req.PageToken = token
		resp, err := c.Subscriptions().ListSubscriptions(ctx, &req)
		return resp.GetSubscriptions(), resp.GetNextPageToken(), err
	}
	head := []string{"NAME", "VERSION", "STREAM", "TYPE", "PROFILE", "DESTINATION", "WAITING", "LAG", "STATUS"}
	table := cli.Columns(head, func(s *sealanev1.Subscription) []string {
		return []string{
			s.GetName(), cli.Number(s.GetVersion()), s.GetStream(), s.GetType(), cmp.Or(s.GetProfile(), "-"),
			cmp.Or(s.GetDestination(), s.GetLane(), "-"), cli.Backlog(s.GetWaiting()), cli.Optional(s.Lag),
			s.GetStatus(),
		}
	})
	notes := func(_ context.Context, _ *client.Client, rows []*sealanev1.Subscription) {
		for _, s := range rows {
			printStatusReason(a.Advising(a.Err), s)
		}
	}
	list := cli.List[*sealanev1.Subscription]{Name: "subscriptions", Page: page, Table: table, Notes: notes}
	c := list.Command(a, "List subscriptions")
	c.Flags().StringVar(&req.Stream, "stream", "", "filter by stream")
	c.Flags().StringVar(&req.NameContains, "name-contains", "", "filter by a part of the name, in any case")
	c.Flags().StringVar(&req.OrderBy, "order-by", "", "name (default), or lag for one page of those furthest behind")
	return c
}

func subscriptionGet(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get NAME", Short: "Show a subscription as a file, with the source of each option", Args: cli.Args("NAME"),
		Long: "Shows a subscription as a file, with the options that were not written as comments.",
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			s, err := getSubscription(ctx, c, args[0])
			return a.Print(s, err, func() error {
				fmt.Fprintf(a.Out, "# version %d, applied %s\n", s.GetVersion(), cli.Time(s.GetCreatedAt()))
				fmt.Fprintf(a.Out, "# status %s, waiting %s, lag %s%s\n", s.GetStatus(), cli.Backlog(s.GetWaiting()),
					cli.Optional(s.Lag), cli.Prefixed(", lane ", s.GetLane()))
				if reason := s.GetStatusReason(); reason != "" {
					fmt.Fprintf(a.Out, "# %s\n", cli.Printable(a.Advice(reason)))
				}
				return writeSubscription(a.Out, s)
			})
		}),
	}
}

// writeSubscription prints the explicit options, and the others as comments, so that applying the file changes nothing.
func writeSubscription(w io.Writer, s *sealanev1.Subscription) error {
	explicit, defaults := proto.CloneOf(s), &sealanev1.Subscription{}
	for field, value := range s.ProtoReflect().Range {
		if source := s.GetSources()[string(field.Name())]; source != "" && source != "explicit" {
			defaults.ProtoReflect().Set(field, value)
			explicit.ProtoReflect().Clear(field)
		}
	}
	if err := definitions.WriteDefinition(w, explicit, nil); err != nil || proto.Size(defaults) == 0 {
		return err
	}
	var text strings.Builder
	err := definitions.WriteDefinition(&text, defaults, s.GetSources())
	for line := range strings.Lines(text.String()) {
		fmt.Fprint(w, "# ", line)
	}
	return err
}

func subscriptionProfiles(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "profiles", Short: "Show what each profile sets", Args: cli.Args(),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, _ []string) error {
			resp, err := c.Subscriptions().ListProfiles(ctx, &sealanev1.ListProfilesRequest{})
			return a.Print(resp, err, func() error {
				profileTable(resp.GetProfiles()).Print(a.Out)
				return nil
			})
		}),
	}
}

// profileTable has a column for each profile, and a row for each option that any of them sets.
func profileTable(profiles []*sealanev1.Subscription) *cli.Table {
	head := []string{"OPTION"}
	for _, p := range profiles {
		head = append(head, p.GetProfile())
	}
	t := cli.NewTable(head...)
	for _, f := range subscriptionFlags {
		row, set := []string{f.Field}, false
		for _, p := range profiles {
			cell, m := "-", p.ProtoReflect()
			if fd := f.Descriptor(m); m.Has(fd) {
				cell = definitions.YAMLField(m.Get(fd), fd).Value
				set = true
			}
			row = append(row, cell)
		}
		if set && f.Field != "profile" {
			t.Add(row...)
		}
	}
	circuit := []string{"circuit"}
	for _, p := range profiles {
		cell := "-"
		if p.GetCircuit().GetDisabled() {
			cell = "disabled"
		}
		circuit = append(circuit, cell)
	}
	t.Add(circuit...)
	return t
}

const seekHelp = `Moves a subscription's cursor, in an audited operation. Moving back delivers entries again, and moving forward skips
them. Messages that wait behind an ordering key are cancelled if they will be read again, or if the seek is to the end;
other pending messages stay. An entry ID names the next entry to read, and moves only its own partition. The
result has the earlier positions, and the commands that go back to them.

To send an endpoint earlier events, use "sealane recover" with --include-skipped or --include-delivered.`

func subscriptionSeek(a *cli.App) *cobra.Command {
	const places = "beginning, end, an entry ID, a past time in RFC 3339, or a duration from now like -1h"
	var p sealanev1.Seek
	c := operations.NewCommand(a, "seek NAME --to PLACE", "Move a subscription back or forward", seekHelp,
		[]string{"NAME"},
		func(cmd *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			if p.To == "" {
				return nil, cli.Usagef("to is missing: %s", places)
			}
			// A --to of "0" parses as a duration from now, but the user more likely means the beginning of the stream.
			// It is therefore not converted to a time, and the node refuses it.
			if d, err := input.Relative(p.To); err == nil && d != 0 {
				to, _ := a.ParseTime("to", p.To, cli.FromNow) // cannot fail for a duration
				if err := a.RepeatableTimes(cmd, "operation-id"); err != nil {
					return nil, err
				}
				p.To = to.UTC().Format(time.RFC3339Nano)
			}
			p.Subscription = args[0]
			p.To = input.Place(p.To)
			return operations.Request(&p), nil
		})
	c.Flags().StringVar(&p.To, "to", "", places+"; required")
	c.Flags().BoolVar(&p.DryRun, "dry-run", false, "show how far each partition would move, and change nothing")
	return operations.WaitByDefault(c)
}

const subscriptionDeleteHelp = `Deletes a subscription, in an audited operation. Without --force it is refused while it
has waiting events or pending messages, and if retention would then remove entries that another subscription has not
read. Its dead letters stay for their retention.`

func subscriptionDelete(a *cli.App) *cobra.Command {
	var p sealanev1.DeleteSubscription
	c := operations.NewCommand(a, "delete NAME", "Remove a subscription", subscriptionDeleteHelp, []string{"NAME"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			p.Subscription = args[0]
			return operations.Request(&p), nil
		})
	c.Flags().BoolVar(&p.Force, "force", false,
		"accept all that a refusal names; pending messages become dead letters")
	return cli.DeletionDryRun(operations.WaitByDefault(c), func(cmd *cobra.Command, args []string) error {
		effect := "Deleting %s removes its position. Without --force it is refused if work would be lost."
		if p.Force {
			effect = "Deleting %s removes its position, and a group's pending messages become dead letters."
		}
		return a.PreviewDeletion(cmd, subscriptionStatus(a), args, fmt.Sprintf(effect, args[0]))
	})
}
