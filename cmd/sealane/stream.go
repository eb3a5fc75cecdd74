package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

func (a *app) streamCommand() *cobra.Command {
	commands := []*cobra.Command{
		a.streamApply(), a.streamList(), a.streamGet(), a.streamPublish(), a.streamRead(), a.streamEntry(), a.streamDelete(),
	}
	a.clientFlags(commands...)
	return group("stream", "Append-only histories that subscriptions read", commands...)
}

const streamApplyHelp = `Creates a stream or replaces its definition: an option that is left out goes back to its default. A file holds one
stream per YAML document, or one in JSON.

  name: orders
  partitions: 4
  retention_maxlen: 1000000`

func (a *app) streamApply() *cobra.Command {
	return applyCommand(a, &sealanev1.Stream{}, streamApplyHelp, []fieldFlag{
		{"partitions", "`number` of partitions, 1 to 64, fixed at creation (default 1)"},
		{"retention_maxlen", "`entries` to keep in each partition; 0 keeps all (default: the largest of its subscriptions)"},
		{"max_bytes", "payload `bytes` at which a partition refuses publishes (default: no limit)"},
		{"idempotency_window", "`duration` for which idempotency keys are remembered (default 24h)"},
	}, func(ctx context.Context, c *client.Client, s *sealanev1.Stream) (applied, error) {
		return c.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: s})
	})
}

func (a *app) streamList() *cobra.Command {
	return listCommand(a, "streams",
		func(ctx context.Context, c *client.Client, size int32, token string) ([]*sealanev1.Stream, string, error) {
			resp, err := c.Streams().ListStreams(ctx, &sealanev1.ListStreamsRequest{PageSize: size, PageToken: token})
			return resp.GetStreams(), resp.GetNextPageToken(), err
		},
		[]string{"NAME", "VERSION", "PARTITIONS", "ENTRIES", "BYTES", "DROPPED UNREAD"},
		func(s *sealanev1.Stream) []string {
			return []string{
				s.GetName(), number(s.GetVersion()), number(s.GetPartitions()), optional(s.Length), optional(s.Bytes),
				optional(s.DroppedUnread),
			}
		})
}

func (a *app) streamGet() *cobra.Command {
	return &cobra.Command{
		Use: "get NAME", Short: "Show a stream's partitions, and its definition as a file", Args: args("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Streams().GetStream(ctx, &sealanev1.GetStreamRequest{Name: args[0]})
				if err != nil {
					return err
				}
				return a.printStream(resp.GetStream())
			})
		},
	}
}

func (a *app) printStream(s *sealanev1.Stream) error {
	if a.output == outputJSON {
		return a.printJSON(s)
	}
	fmt.Fprintf(a.out, "# version %d, applied %s, namespace %s\n", s.GetVersion(), at(s.GetCreatedAt()), s.GetNamespace())
	fmt.Fprintf(a.out, "# entries %s, bytes %s, dropped unread %s\n",
		optional(s.Length), optional(s.Bytes), optional(s.DroppedUnread))
	t := &table{}
	t.add("PARTITION", "SHARD", "FIRST", "HEAD", "BYTES", "KEEPS", "HELD BY")
	for _, p := range s.GetPartitionStatus() {
		keeps := "all"
		if p.GetRetentionMaxlen() > 0 {
			keeps = number(p.GetRetentionMaxlen())
		}
		t.add(number(p.GetPartition()), number(p.GetShard()), number(p.GetFirst()), number(p.GetHead()),
			number(p.GetBytes()), keeps, or(p.GetHeldBy(), "-"))
	}
	printComment(a.out, t)
	if missing := int(s.GetPartitions()) - len(s.GetPartitionStatus()); missing > 0 {
		fmt.Fprintf(a.out, "# %d %s cannot be read\n", missing, plural(missing, "partition"))
	}
	return writeDefinition(a.out, s, nil)
}

const streamDeleteHelp = `Deletes a stream and all its entries, in an audited operation. Without --force it is refused while the stream has
subscriptions. A stream that is later given the same name starts empty.`

func (a *app) streamDelete() *cobra.Command {
	var p sealanev1.DeleteStream
	c := a.ordering("delete NAME", "Remove a stream and its entries", streamDeleteHelp, []string{"NAME"},
		func(_ *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			p.Stream = args[0]
			req.Parameters = &sealanev1.CreateOperationRequest_DeleteStream{DeleteStream: &p}
			return nil
		})
	c.Flags().BoolVar(&p.Force, "force", false, "also delete its subscriptions, and dead-letter their unsettled messages")
	return waitByDefault(c)
}
