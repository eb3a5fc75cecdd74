package streams

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const publishHelp = `Appends one entry. The payload is read from --payload, from --file, or from standard input.

With a future --deliver-at, the entry is appended at that time. Until then it is a scheduled message. The command
prints that message's ID and the event's.

--event-type and the payload are the oldest version of the event. Add each newer one with --version TYPE=PAYLOAD or
--version-file TYPE=FILE.

A publish that gets no answer is tried again with the same idempotency key until --timeout has passed. If there is
still none, the entry may have been accepted: the command prints the key and exits with 5.`

func streamPublish(a *cli.App) *cobra.Command {
	var payload, file string
	var attributes, versions, versionFiles []string
	var deliver, expire *timestamppb.Timestamp
	var e client.Entry
	c := &cobra.Command{
		Use: "publish STREAM", Short: "Append an entry", Long: publishHelp, Args: cli.Args("STREAM"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			e.Stream = args[0]
			if deliver != nil {
				e.DeliverAt = deliver.AsTime()
			}
			if expire != nil {
				e.ExpireAt = expire.AsTime()
			}
			if e.Attributes, err = cli.PairsFlag("attribute", attributes); err != nil {
				return err
			}
			if e.Payload, err = a.ReadPayload(cmd, payload, file); err != nil {
				return err
			}
			if e.Versions, err = readVersions(versions, versionFiles); err != nil {
				return err
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				p, err := c.Publish(ctx, e)
				if err != nil {
					return err
				}
				return printPublished(a, p, deliver)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&payload, "payload", "", "the payload, given inline")
	f.StringVarP(&file, "file", "f", "", "file with the payload; - is standard input")
	f.StringArrayVar(&attributes, "attribute", nil, "NAME=VALUE; may be repeated, up to 64")
	f.StringVar(&e.EventType, "event-type", "",
		"event type that subscriptions can filter by, for example order.created")
	f.StringArrayVar(&versions, "version", nil, "TYPE=PAYLOAD: a newer version of the event; may be repeated")
	f.StringArrayVar(&versionFiles, "version-file", nil, "TYPE=FILE: the same, with the payload in a file")
	f.StringVar(&e.OriginStream, "origin-stream", "",
		"name of the source of this entry, which subscriptions can filter by")
	f.StringVar(&e.ContentType, "content-type", "", "media type of the payload")
	f.StringVar(&e.IdempotencyKey, "idempotency-key", "",
		"publishes with the same key create one entry; default: a random key")
	f.StringVar(&e.OrderingKey, "ordering-key", "",
		"entries with the same key share a partition and are handled in order")
	a.TimeVar(f, &deliver, "deliver-at", cli.FromNow, "when to append it: a time, or a duration from now like 90s")
	a.TimeVar(f, &expire, "expire-at", cli.FromNow,
		"no endpoint or consumer group gets it after this time, or this duration from now")
	f.StringVar(&e.Traceparent, "traceparent", "", "W3C traceparent that is passed on")
	f.StringVar(&e.Tracestate, "tracestate", "", "W3C tracestate that goes with --traceparent")
	return c
}

// readVersions returns the payloads of the flags --version and --version-file, by their event types.
func readVersions(inline, files []string) (map[string][]byte, error) {
	given, err := cli.PairsFlag("version", slices.Concat(inline, files))
	versions := map[string][]byte{}
	for eventType, text := range given {
		versions[eventType] = []byte(text)
		if slices.Contains(files, eventType+"="+text) {
			if versions[eventType], err = cli.ReadPayloadFile("version-file", text); err != nil {
				return nil, err
			}
		}
	}
	return versions, err
}

func printPublished(a *cli.App, p client.Published, deliver *timestamppb.Timestamp) error {
	if p.Warning != "" {
		a.Warnf("%s", cli.Printable(p.Warning))
	}
	if a.JSON() {
		return a.PrintRaw(map[string]any{
			"entry_id": p.EntryID, "position": p.Position, "deduplicated": p.Deduplicated,
			"idempotency_key": p.IdempotencyKey, "event_id": p.EventID, "message_id": p.MessageID,
		})
	}
	if p.MessageID != "" {
		return printScheduled(a, p, deliver)
	}
	note := ""
	if p.Deduplicated {
		note = " (this key had been accepted before: no second entry was made)"
	}
	_, err := fmt.Fprintf(a.Out, "%s published%s%s%s\n", p.EntryID, a.Verbose.Detail(" at %s", p.Position),
		cli.Prefixed(" as ", p.EventID), note)
	return err
}

// printScheduled prints the result of a delayed publish, and the commands that act on it.
func printScheduled(a *cli.App, p client.Published, deliver *timestamppb.Timestamp) error {
	as := a.Verbose.Detail(" at %s", p.Position) + cli.Prefixed(" as ", p.EventID)
	hints := a.Advising(a.Err)
	if p.Deduplicated { // the first publish may have been appended, cancelled or rescheduled since
		_, err := fmt.Fprintf(a.Out, "%s had been accepted before%s: no second entry is made\n", p.MessageID, as)
		fmt.Fprintf(hints, "see what became of it with `sealane trace %s`\n", p.MessageID)
		return err
	}
	_, err := fmt.Fprintf(a.Out, "%s scheduled%s, to be appended at %s\n", p.MessageID, as, cli.Time(deliver))
	fmt.Fprintf(hints, "follow it with `sealane trace %s`\n", p.MessageID)
	fmt.Fprintf(hints, "cancel it with `sealane message cancel %s`\n", p.MessageID)
	fmt.Fprintf(hints, "move it with `sealane message reschedule %s --deliver-at TIME`\n", p.MessageID)
	return err
}
