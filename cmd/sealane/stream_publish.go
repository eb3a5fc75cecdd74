package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
)

const publishHelp = `Appends one entry. The payload is read from --payload, from --file, or from standard input.

A publish that gets no answer is tried again with the same idempotency key until --timeout has passed. If there is
still none, the entry may have been accepted: the command prints the key and exits with 5.`

func (a *app) streamPublish() *cobra.Command {
	var s submission
	var e client.Entry
	c := &cobra.Command{
		Use: "publish STREAM", Short: "Append an entry", Long: publishHelp, Args: args("STREAM"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			e.Stream = args[0]
			if e.Attributes, err = pairsFlag("attribute", s.attributes); err != nil {
				return err
			}
			if e.Payload, err = a.payload(cmd, s); err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				p, err := c.Publish(ctx, e)
				if err != nil {
					return err
				}
				return a.printPublished(p)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&s.payload, "payload", "", "the payload itself")
	f.StringVarP(&s.file, "file", "f", "", "file with the payload; - is standard input")
	f.StringArrayVar(&s.attributes, "attribute", nil, "NAME=VALUE; may be repeated, up to 64")
	f.StringVar(&e.EventType, "event-type", "", "what subscriptions filter by, for example order.created")
	f.StringVar(&e.OriginStream, "origin-stream", "", "what caused this entry")
	f.StringVar(&e.ContentType, "content-type", "", "media type of the payload")
	f.StringVar(&e.IdempotencyKey, "idempotency-key", "", "makes repeated publishes one entry; default: a new random one")
	f.StringVar(&e.OrderingKey, "ordering-key", "", "entries with the same key share a partition and are handled in order")
	f.StringVar(&e.Traceparent, "traceparent", "", "W3C traceparent that is passed on")
	f.StringVar(&e.Tracestate, "tracestate", "", "W3C tracestate that goes with --traceparent")
	return c
}

func (a *app) printPublished(p client.Published) error {
	if a.output == outputJSON {
		return a.printRaw(map[string]any{
			"entry_id": p.EntryID, "position": p.Position, "deduplicated": p.Deduplicated, "idempotency_key": p.IdempotencyKey,
		})
	}
	note := ""
	if p.Deduplicated {
		note = " (this key had been accepted before: no second entry was made)"
	}
	_, err := fmt.Fprintf(a.out, "%s published at %s%s\n", p.EntryID, p.Position, note)
	return err
}
