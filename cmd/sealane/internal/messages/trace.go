package messages

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/stream"
)

const traceHelp = `Shows what became of an event: for each endpoint and subscription its message, or why there is
none.

Give the event ID, a message ID, or the idempotency key with which the event was published. With the role platform,
an ID is found in any namespace. A key is looked up in one namespace only: your own, or that of --namespace.`

func traceCommand(a *cli.App) *cobra.Command {
	req := &sealanev1.TraceEventRequest{}
	c := &cobra.Command{
		Use: "trace ID_OR_KEY", Short: "Show what became of an event", Long: traceHelp, Args: cli.Args("ID_OR_KEY"),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			req.IdOrKey = args[0]
			resp, err := traceAnywhere(ctx, a, c, req)
			switch {
			case err != nil:
				return err
			case len(resp.GetEvents()) == 0:
				return noSuchEvent(args[0])
			case a.JSON():
				return a.PrintJSON(resp)
			}
			for i, e := range resp.GetEvents() {
				if i > 0 {
					fmt.Fprintln(a.Out)
				}
				printTrace(a.Advising(a.Out), e, req.GetDestination())
			}
			return nil
		}),
	}
	c.Flags().StringVar(&req.Destination, "destination", "", "only what became of it at this destination")
	a.ClientFlags(c)
	return c
}

func noSuchEvent(idOrKey string) error {
	text := fmt.Sprintf("no event has the ID or key %q here: it was never published, "+
		"is of another namespace (name that with --namespace), "+
		"or retention or a restore has removed it; an erased event is found by its ID", idOrKey)
	if _, isEntry := stream.ParseEntryID(idOrKey); isEntry {
		text += "\nif it is an entry ID, `sealane stream entry STREAM " + idOrKey + "` shows the entry and its event ID"
	}
	return status.Error(codes.NotFound, text)
}

// traceAnywhere traces an event in the client's namespace, or else in the one that the cluster names for its ID.
func traceAnywhere(
	ctx context.Context, a *cli.App, c *client.Client, req *sealanev1.TraceEventRequest,
) (resp *sealanev1.TraceEventResponse, err error) {
	resp, err = c.Query().TraceEvent(ctx, req)
	for err == nil && resp.GetNextPageToken() != "" {
		req.PageToken = resp.GetNextPageToken()
		resp, err = c.Query().TraceEvent(ctx, req)
	}
	// The destination that is not found may be one of the event's namespace.
	if err != nil && status.Code(err) != codes.NotFound || len(resp.GetEvents()) > 0 {
		return resp, err
	}
	owner, unknown := c.Platform().FindEvent(ctx, &sealanev1.FindEventRequest{Id: req.GetIdOrKey()})
	// The call fails if the text is a key, or if the caller may not look into other namespaces.
	if unknown != nil || owner.GetNamespace() == a.Namespace() {
		return resp, err
	}
	fmt.Fprintf(a.Err, "it is an event of the namespace %s\n", owner.GetNamespace())
	req.PageToken = ""
	a.SuggestIn(owner.GetNamespace())
	return c.In(owner.GetNamespace()).Query().TraceEvent(ctx, req)
}

func printTrace(w io.Writer, e *sealanev1.EventTrace, destination string) {
	line := func(format string, args ...any) { fmt.Fprintln(w, cli.Printable(fmt.Sprintf(format, args...))) }
	line("%s%s", e.GetEventId(), cli.Prefixed(", ", e.GetEventType()))
	if e.GetStream() == "" {
		line("  submitted  %s", cli.Time(e.GetPublishedAt()))
	} else {
		line("  published  %s to stream %s", cli.Time(e.GetPublishedAt()), e.GetStream())
	}
	if id := e.GetDelayedMessageId(); id != "" && id != e.GetEventId() {
		until := e.GetPublishedAt() // a delayed publish that was appended has no fate of its own
		for _, f := range e.GetFates() {
			if f.GetMessage().GetId() == id {
				until = f.GetMessage().GetDeliverAt()
			}
		}
		line("  delayed    as %s until %s", id, cli.Time(until))
	}
	if at := e.GetExpireAt(); at != nil {
		line("  expires    %s", cli.Time(at))
	}
	if key := e.GetIdempotencyKey(); key != "" {
		line("  key        %s", key)
	}
	if at := e.GetErasedAt(); at != nil {
		line("  erased     %s", cli.Time(at))
	}
	if at := e.GetWithdrawnAt(); at != nil {
		line("  withdrawn  %s", cli.Time(at))
	}
	if e.GetEntryRemoved() {
		line("  The stream no longer has its entry.")
	}
	switch {
	case len(e.GetFates()) > 0:
	case destination != "":
		line("  It has no message to %s, which does not read its stream.", destination)
	default:
		line("  It has no message, and no endpoint or subscription reads its stream.")
	}
	for _, f := range e.GetFates() {
		line("")
		line("%s: %s", cmp.Or(receiverOf(f), "delayed publish"), stateName(f.GetFate(), f.GetMessage()))
		line("  %s%s", cli.WaitText(f.GetExplanation(), f.GetWaiting()), untilText(f.GetWaiting()))
		for _, s := range f.GetStops() {
			line("  %s%s", cli.StopText(s), cli.Prefixed(" ", cli.StopRemedy(s)))
		}
		if m := f.GetMessage(); m != nil {
			version := ""
			if m.GetEventType() != e.GetEventType() {
				version = m.GetEventType()
			}
			line("  %s, %s%s", m.GetId(), cli.Count(m.GetAttempts(), "attempt"), cli.Prefixed(", as ", version))
		}
		for _, text := range fateRemedies(e, f) {
			line("  try: %s", text)
		}
	}
	if e.GetFatesCapped() {
		line("")
		line("There are more: name one with --destination.")
	}
}

// fateRemedies says what a person can do about an event that a receiver has not got.
func fateRemedies(e *sealanev1.EventTrace, f *sealanev1.EventFate) []string {
	m := f.GetMessage()
	class := cmp.Or(m.GetLaneError().GetErrorClass(), m.GetLastErrorClass())
	destination := cmp.Or(f.GetDestination(), e.GetStream()+":"+f.GetSubscription()) // a group has no destination
	list := remedies(f.GetWaiting(), destination, class)
	switch fate := f.GetFate(); {
	case fate == sealanev1.Fate_DELIVERED, fate == sealanev1.Fate_CANCELLED && m != nil, fate == sealanev1.Fate_ERASED:
		return nil
	case m.GetCoveredBy() != "", e.GetWithdrawnAt() != nil:
		return nil
	case fate == sealanev1.Fate_OTHER_VERSION, fate == sealanev1.Fate_EXPIRED && m == nil && e.GetExpireAt() != nil:
		return nil // it would be left out again
	case m != nil && (terminal(m.GetState()) || f.GetWaiting().GetCause() == sealanev1.WaitCause_DECISION):
		return append(list, fmt.Sprintf("`sealane message get %s` says how to send it again", m.GetId()))
	case m == nil && f.GetWaiting() == nil && fate != sealanev1.Fate_NOT_KNOWN && !e.GetEntryRemoved():
		if fate == sealanev1.Fate_FILTERED_OUT {
			list = append(list, "if the event is wanted, first apply a filter that includes it")
		}
		return append(list, resendAdvice(e, f))
	}
	return list
}

// resendAdvice names the command that sends an event of which a receiver has no message.
func resendAdvice(e *sealanev1.EventTrace, f *sealanev1.EventFate) string {
	published := cli.Time(e.GetPublishedAt())
	if f.GetDestination() != "" {
		return fmt.Sprintf("`sealane recover %s --include-skipped --since %s --dry-run` counts this event and all "+
			"that was missed since; --reason TEXT in place of --dry-run sends them", f.GetDestination(), published)
	}
	return fmt.Sprintf("`sealane subscription seek %s --to %s --dry-run` counts this event and all later ones; "+
		"--reason TEXT in place of --dry-run sends those that match the filter, delivered or not",
		f.GetSubscription(), published)
}

// receiverOf also names a push subscription, because a destination may have several.
func receiverOf(f *sealanev1.EventFate) string {
	name := cmp.Or(f.GetDestination(), f.GetSubscription())
	if f.GetSubscription() == "" || f.GetSubscription() == name {
		return name
	}
	return fmt.Sprintf("%s (subscription %s)", name, f.GetSubscription())
}

func untilText(w *sealanev1.Waiting) string {
	if w.GetUntil() == nil {
		return ""
	}
	return " It waits until " + cli.Time(w.GetUntil()) + "."
}
