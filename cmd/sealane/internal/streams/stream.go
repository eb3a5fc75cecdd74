package streams

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/definitions"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
	"github.com/sealane/sealane/internal/input"
)

func streamCommand(a *cli.App) *cobra.Command {
	return a.ClientGroup("stream", "Manage streams, the append-only logs that subscriptions read",
		streamApply(a), streamList(a), streamGet(a), streamPublish(a), streamRead(a), streamEntry(a), streamErase(a),
		definitions.StreamUpdate(a), streamDelete(a))
}

const streamApplyHelp = `Creates a stream or replaces its definition: an option that is left out goes back to its
default. "stream update" changes single fields. A file holds one stream per YAML document, or one in JSON.

  name: orders
  partitions: 4
  retention_maxlen: 1000000
  event_types:
    - {name: order.paid, description: An order was paid in full.}`

func streamApply(a *cli.App) *cobra.Command {
	return definitions.ApplyCommand(a, &sealanev1.Stream{}, streamApplyHelp, []definitions.FieldFlag{
		{Field: "partitions", Usage: "`number` of partitions, 1 to 64, fixed at creation (default 1)"},
		{
			Field: "retention_maxlen",
			Usage: "`entries` to keep in each partition; 0 keeps all (default: the largest of its subscriptions)",
		},
		{
			Field: "retention_max_age",
			Usage: "`duration` after which entries are removed, even unread ones (default: no limit)",
		},
		{Field: "max_bytes", Usage: "payload `bytes` at which a partition is full (default: no limit)"},
		{
			Field: "when_full",
			Usage: "`action` of a publish to a full partition: refuse or trim_settled (default refuse)",
		},
		{
			Field: "notifications",
			Usage: "receive notifications about the destinations of this `scope`: namespace or cluster (default: none)",
		},
		{Field: "idempotency_window", Usage: "`duration` for which idempotency keys are remembered (default 24h)"},
	})
}

func streamList(a *cli.App) *cobra.Command {
	page := func(ctx context.Context, c *client.Client, size int32, token string) ([]*sealanev1.Stream, string, error) {
		resp, err := c.Streams().ListStreams(ctx, &sealanev1.ListStreamsRequest{PageSize: size, PageToken: token})
		return resp.GetStreams(), resp.GetNextPageToken(), err
	}
	head := []string{"NAME", "VERSION", "PARTITIONS", "ENTRIES", "BYTES", "DROPPED UNREAD"}
	table := cli.Columns(head, func(s *sealanev1.Stream) []string {
		return []string{
			s.GetName(), cli.Number(s.GetVersion()), cli.Number(s.GetPartitions()), cli.Optional(s.Length),
			cli.Optional(s.Bytes), cli.Optional(s.DroppedUnread),
		}
	})
	return cli.List[*sealanev1.Stream]{Name: "streams", Page: page, Table: table}.Command(a, "List streams")
}

func streamGet(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get NAME", Short: "Show a stream's partitions, and its definition as a file", Args: cli.Args("NAME"),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Streams().GetStream(ctx, &sealanev1.GetStreamRequest{Name: args[0]})
			return a.Print(resp.GetStream(), err, func() error { return printStream(a, resp.GetStream()) })
		}),
	}
}

func printStream(a *cli.App, s *sealanev1.Stream) error {
	fmt.Fprintf(a.Out, "# version %d, applied %s\n", s.GetVersion(), cli.Time(s.GetCreatedAt()))
	fmt.Fprintf(a.Out, "# entries %s, bytes %s, dropped unread %s\n",
		cli.Optional(s.Length), cli.Optional(s.Bytes), cli.Optional(s.DroppedUnread))
	if n := s.GetScheduled(); n > 0 {
		fmt.Fprintf(a.Out, "# scheduled %d, to be appended when they are due\n", n)
	}
	t := cli.NewTable("PARTITION", "SHARD", "FIRST", "HEAD", "BYTES", "KEEPS", "KEPT FOR")
	for _, p := range s.GetPartitionStatus() {
		t.Add(cli.Number(p.GetPartition()), cli.Number(p.GetShard()), cli.Number(p.GetFirst()), cli.Number(p.GetHead()),
			cli.Number(p.GetBytes()), keeps(p.GetRetentionMaxlen(), s.GetRetentionMaxAge().AsDuration()),
			cmp.Or(p.GetHeldBy(), "-"))
	}
	printComment(a.Out, t)
	if missing := int(s.GetPartitions()) - len(s.GetPartitionStatus()); missing > 0 {
		fmt.Fprintf(a.Out, "# %s cannot be read\n", cli.Count(missing, "partition"))
	}
	if slices.Contains(s.GetSetByDefault(), "retention_max_age") {
		// Applying the printed file must not turn the default into a limit that removes unread entries.
		fmt.Fprintf(a.Out, "# retention_max_age: %s (built-in)\n", input.FormatDuration(s.RetentionMaxAge.AsDuration()))
		s.RetentionMaxAge = nil
	}
	return definitions.WriteDefinition(a.Out, s, nil)
}

// keeps formats the retention limits of a partition as one table cell. A limit of zero means none.
func keeps(entries uint64, age time.Duration) string {
	var limits []string
	if entries > 0 {
		limits = append(limits, cli.Number(entries))
	}
	if age > 0 {
		limits = append(limits, input.FormatDuration(age))
	}
	return cmp.Or(strings.Join(limits, ","), "all")
}

const streamDeleteHelp = `Deletes a stream and all its entries, in an audited operation. Without --force it is refused while the stream has
subscriptions, or entries that no subscription has read. Endpoints and other destinations that it fed stay. A stream
that is later given the same name starts empty.`

func streamDelete(a *cli.App) *cobra.Command {
	var p sealanev1.DeleteStream
	c := operations.NewCommand(a, "delete NAME", "Remove a stream and its entries", streamDeleteHelp, []string{"NAME"},
		func(cmd *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			p.Stream = args[0]
			if p.Force {
				warnOfDestinations(a, cmd, p.Stream)
			}
			return operations.Request(&p), nil
		})
	c.Flags().BoolVar(&p.Force, "force", false,
		"also delete unread entries and its subscriptions, and dead-letter their unsettled messages")
	return cli.DeletionDryRun(operations.WaitByDefault(c), func(cmd *cobra.Command, args []string) error {
		effect := "Deleting %s removes these entries. Without --force it is refused while the stream has\n" +
			"unread entries or subscriptions"
		if p.Force {
			effect = "Deleting %s removes these entries and the stream's subscriptions"
			warnOfDestinations(a, cmd, args[0])
		}
		effect += ",\nwhich `sealane subscription status --stream %[1]s` shows."
		return a.PreviewDeletion(cmd, streamGet(a), args, fmt.Sprintf(effect, args[0]))
	})
}

// warnOfDestinations warns about each destination that a stream feeds and that will outlive it.
func warnOfDestinations(a *cli.App, cmd *cobra.Command, stream string) {
	err := a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		page, err := c.Subscriptions().ListSubscriptions(ctx, &sealanev1.ListSubscriptionsRequest{Stream: stream})
		for _, s := range page.GetSubscriptions() {
			if s.GetDestination() != "" {
				a.Warnf("destination %s stays, and gets nothing from this stream once that is deleted",
					s.GetDestination())
			}
		}
		if page.GetNextPageToken() != "" {
			a.Warnf("the stream has more subscriptions, whose destinations stay too")
		}
		return err
	})
	if e, ok := client.AsError(err); err != nil && (!ok || e.Reason != client.ReasonStreamNotFound) {
		a.Warnf("the destinations that the stream feeds could not be listed: %v", err)
	}
}

// printComment prints a table as YAML comments.
func printComment(w io.Writer, t *cli.Table) {
	var text strings.Builder
	t.Print(&text)
	for line := range strings.Lines(text.String()) {
		fmt.Fprint(w, "# ", line)
	}
}
