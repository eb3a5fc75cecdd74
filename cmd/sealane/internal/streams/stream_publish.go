package streams

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const publishHelp = `Appends one entry. The payload is read from --payload, from --file, or from standard input.

A publish that gets no answer is tried again with the same idempotency key until --timeout has passed. If there is
still none, the entry may have been accepted: the command prints the key and exits with 5.`

func streamPublish(a *cli.App) *cobra.Command {
	var payload, file string
	var attributes []string
	var e client.Entry
	c := &cobra.Command{
		Use: "publish STREAM", Short: "Append an entry", Long: publishHelp, Args: cli.Args("STREAM"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			e.Stream = args[0]
			if e.Attributes, err = cli.PairsFlag("attribute", attributes); err != nil {
				return err
			}
			if e.Payload, err = a.ReadPayload(cmd, payload, file); err != nil {
				return err
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				p, err := c.Publish(ctx, e)
				if err != nil {
					return err
				}
				return printPublished(a, p)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&payload, "payload", "", "the payload, given inline")
	f.StringVarP(&file, "file", "f", "", "file with the payload; - is standard input")
	f.StringArrayVar(&attributes, "attribute", nil, "NAME=VALUE; may be repeated, up to 64")
	f.StringVar(&e.EventType, "event-type", "",
		"event type that subscriptions can filter by, for example order.created")
	f.StringVar(&e.OriginStream, "origin-stream", "",
		"name of the source of this entry, which subscriptions can filter by")
	f.StringVar(&e.ContentType, "content-type", "", "media type of the payload")
	f.StringVar(&e.IdempotencyKey, "idempotency-key", "",
		"publishes with the same key create one entry; default: a random key")
	f.StringVar(&e.OrderingKey, "ordering-key", "",
		"entries with the same key share a partition and are handled in order")
	f.StringVar(&e.Traceparent, "traceparent", "", "W3C traceparent that is passed on")
	f.StringVar(&e.Tracestate, "tracestate", "", "W3C tracestate that goes with --traceparent")
	return c
}

func printPublished(a *cli.App, p client.Published) error {
	if p.Warning != "" {
		a.Warnf("%s", cli.Printable(p.Warning))
	}
	if a.JSON() {
		return a.PrintRaw(map[string]any{
			"entry_id": p.EntryID, "position": p.Position, "deduplicated": p.Deduplicated,
			"idempotency_key": p.IdempotencyKey, "event_id": p.EventID,
		})
	}
	note := ""
	if p.Deduplicated {
		note = " (this key had been accepted before: no second entry was made)"
	}
	_, err := fmt.Fprintf(a.Out, "%s published%s%s%s\n", p.EntryID, a.Verbose.Detail(" at %s", p.Position),
		cli.Prefixed(" as ", p.EventID), note)
	return err
}
