package messages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const submitHelp = `Submits one message. The payload is read from --payload, --file or standard input, and is delivered byte
for byte.

If the result of a submit is unknown, it is retried with the same idempotency key until --timeout has
passed. If it is still unknown, the message may have been accepted: the command prints the key and exits
with 5.`

type submission struct {
	payload, file, contentType, key, ordering, traceparent, tracestate string
	lines, eventType                                                   string
	attributes, headers                                                []string
	deliver, expire                                                    *timestamppb.Timestamp
}

func messageSubmit(a *cli.App) *cobra.Command {
	var s submission
	c := &cobra.Command{
		Use:   "submit DESTINATION",
		Short: "Submit a message",
		Long:  submitHelp + linesHelp,
		Args:  cli.Args("DESTINATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := newMessage(args[0], s)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("lines") {
				return submitLines(a, cmd, m, s)
			}
			if m.Payload, err = a.ReadPayload(cmd, s.payload, s.file); err != nil {
				return err
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				accepted, err := c.Submit(ctx, m)
				if err != nil {
					return err
				}
				return printAccepted(a, accepted)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&s.payload, "payload", "", "the payload, given inline")
	f.StringVarP(&s.file, "file", "f", "", "file with the payload; - is standard input")
	f.StringVar(&s.lines, "lines", "", "`file` with one payload on each line; - is standard input")
	f.StringVar(&s.contentType, "content-type", "",
		"media type that is passed on (without one, webhooks get application/octet-stream)")
	f.StringVar(&s.key, "idempotency-key", "",
		"submits with the same key create one message, up to 255 bytes; default: a random key")
	f.StringVar(&s.ordering, "ordering-key", "",
		"messages with the same key are delivered in order, one at a time; up to 255 bytes")
	f.StringVar(&s.eventType, "event-type", "",
		"event type that is passed on as sealane-attr-event-type, for example order.created")
	a.TimeVar(f, &s.deliver, "deliver-at", cli.FromNow, "earliest delivery: a time, or a duration from now like 90s")
	a.TimeVar(f, &s.expire, "expire-at", cli.FromNow, "no attempt starts after this time, or this duration from now")
	f.StringArrayVar(&s.attributes, "attribute", nil,
		"NAME=VALUE, passed on as sealane-attr-NAME; may be repeated, up to 64")
	f.StringVar(&s.traceparent, "traceparent", "", "W3C traceparent that is passed on")
	f.StringVar(&s.tracestate, "tracestate", "", "W3C tracestate that goes with --traceparent")
	f.StringArrayVar(&s.headers, "header", nil,
		"NAME=VALUE, a header that the destination's http.forward_headers allows; may be repeated")
	return c
}

func newMessage(destination string, s submission) (m client.Message, err error) {
	m = client.Message{
		Destination: destination, ContentType: s.contentType, IdempotencyKey: s.key, OrderingKey: s.ordering,
		Traceparent: s.traceparent, Tracestate: s.tracestate, EventType: s.eventType,
	}
	if s.deliver != nil {
		m.DeliverAt = s.deliver.AsTime()
	}
	if s.expire != nil {
		m.ExpireAt = s.expire.AsTime()
	}
	if m.Attributes, err = cli.PairsFlag("attribute", s.attributes); err != nil {
		return m, err
	}
	m.Headers, err = cli.PairsFlag("header", s.headers)
	return m, err
}

func printAccepted(a *cli.App, s client.Accepted) error {
	state := ""
	if s.State != sealanev1.GenerationState_STATE_UNSPECIFIED {
		state = s.State.String()
	}
	if a.JSON() {
		return a.PrintRaw(struct {
			MessageID      string `json:"message_id"`
			Generation     uint32 `json:"generation"`
			Position       string `json:"position"`
			Deduplicated   bool   `json:"deduplicated"`
			IdempotencyKey string `json:"idempotency_key"`
			State          string `json:"state,omitempty"`
		}{s.MessageID, s.Generation, s.Position, s.Deduplicated, s.IdempotencyKey, state})
	}
	note := ""
	if s.Deduplicated {
		note = " (this key had been accepted before: no second message was made)"
	}
	_, err := fmt.Fprintf(a.Out, "%s accepted%s%s\n", s.MessageID, a.Verbose.Detail(" at %s", s.Position), note)
	if repeatsUnsent(s) {
		a.Warnf("that message is %s, and this submit does not send it; for a new message, use a new key", state)
	}
	return err
}

// repeatsUnsent reports whether a submit has repeated the key of a message that will not be sent.
func repeatsUnsent(s client.Accepted) bool {
	switch s.State {
	case sealanev1.GenerationState_CANCELLED, sealanev1.GenerationState_EXPIRED,
		sealanev1.GenerationState_DEAD_LETTERED:
		return true
	}
	return false
}

// writePayload writes a payload byte for byte.
func writePayload(a *cli.App, path string, m *sealanev1.Message) error {
	if m.GetTombstone() != nil {
		return fmt.Errorf("the payload was removed (%s, %s)", m.GetTombstone().GetReason(),
			cli.Time(m.GetTombstone().GetRemovedAt()))
	}
	if m.GetPayloadHidden() {
		return errors.New("the payload is hidden, because the caller has hide_payloads")
	}
	if at := m.GetErasedAt(); at != nil && m.GetEntryId() == "" {
		return fmt.Errorf("the payload was erased (%s)", cli.Time(at))
	} else if at != nil {
		return fmt.Errorf("the payload was erased with entry %s of %s (%s)", m.GetEntryId(),
			m.GetStream(), cli.Time(at))
	}
	if at := m.GetPayloadRemovedAt(); at != nil {
		return fmt.Errorf("the payload was removed (payload_retention of %s, %s)", m.GetDestination(), cli.Time(at))
	}
	if m.GetReason() == sealanev1.TerminalReason_DISCARDED {
		return fmt.Errorf("the payload was discarded; `sealane stream entry %s %s` may still show it", m.GetStream(),
			m.GetEntryId())
	}
	if path == "-" {
		_, err := io.Copy(a.Out, bytes.NewReader(m.GetPayload()))
		return err
	}
	if err := os.WriteFile(path, m.GetPayload(), 0o600); err != nil {
		return cli.Usagef("payload-to: %s: %w", path, cli.Cause(err))
	}
	_, err := fmt.Fprintf(a.Out, "%s: %d bytes written to %s\n", m.GetId(), len(m.GetPayload()), path)
	return err
}
