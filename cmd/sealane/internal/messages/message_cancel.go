package messages

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
	"github.com/sealane/sealane/internal/stream"
)

const cancelHelp = `Cancels one message by its ID, or one delayed publish by its event ID or by --stream, --idempotency-key and
--ordering-key. Without those, it cancels the waiting messages of a destination or consumer group, or the delayed
publishes of a stream, in one operation. A consumer group also skips the matching entries that it has not read yet.
With --include-held, so does a destination whose events wait in a stream because it is disabled or full.

  sealane message cancel --destination mail --event-type reminder --since 10m --reason "sent by mistake" --dry-run
  sealane message cancel --attribute user=42 --reason "unsubscribed" --dry-run
  sealane message cancel --all-namespaces --event-type invoice.paid --include-held --reason "wrong totals" --dry-run

With a state, an attribute, an event ID, a key or attempts among the selectors, the command lists the pending messages
that match, and cancels them one by one. That leaves the entries that have not become messages yet.

A message in flight or UNCERTAIN is not cancelled, nor one that arrives after the operation has begun. After
a restore, the receiver may have any message of the old cluster: add --include-restored to cancel those that wait.
Delivery goes on meanwhile, so pause the lane first if the messages are due. A cancellation cannot be undone.

The last example is a withdrawal: all destinations, --include-held, and a type or a time. Only a replay by a
message's ID still sends those events. The same command with --undo takes the withdrawal back, after which
"sealane recover --include-skipped", or a seek of a consumer group, can send them. To stop one event for good,
erase it with "sealane stream erase EVENT_ID".`

// cancelChoice holds the flags of a cancellation.
type cancelChoice struct {
	sealanev1.CancelMessages
	selectors
	orderingKey string
	generation  uint32
	yes         bool
}

// filterFlags are the flags that go only with a cancellation by filter.
var filterFlags = []string{
	"destination", "subscription", "state", "event-id", "event-type", "attribute", "accepted-after", "accepted-before",
	"since", "attempted-after", "attempted-before", "attempt-failed", "deliver-after", "rate", "dry-run",
	"operation-id", "include-held", "include-restored", "all-destinations", "all-namespaces", "undo",
}

func messageCancel(a *cli.App) *cobra.Command {
	var o operations.Flags
	var choice cancelChoice
	c := &cobra.Command{
		Use:   "cancel [ID]",
		Short: "Cancel messages that wait for their first attempt or a retry",
		Long:  cancelHelp,
		RunE:  func(cmd *cobra.Command, args []string) error { return choice.run(a, cmd, args, o) },
	}
	o.Register(c)
	choice.register(a, c)
	f := c.Flags()
	f.Lookup("reason").Usage = "reason to record, up to 256 bytes; required with a filter"
	f.Uint32Var(&choice.generation, "generation", 0,
		"with an ID: fail unless this generation is the current one; 0: any")
	f.StringVar(&choice.Stream, "stream", "", "only the delayed publishes of this stream")
	f.StringVar(&choice.orderingKey, "ordering-key", "", orderingKeyUsage)
	operations.SweepFlags(c, &choice.AllDestinations, &choice.AllNamespaces)
	a.TimeVar(f, &choice.DeliverAfter, "deliver-after", cli.FromNow,
		"only what is scheduled for this time or later, or for this long from now")
	f.Uint32Var(&choice.RatePerSecond, "rate", 0, "messages per second across all shards, up to 100000; 0 means 1000")
	f.BoolVar(&choice.IncludeHeld, "include-held", false,
		"also cancel the events that wait in a stream, and keep a portal link from sending the cancelled ones again")
	f.BoolVar(&choice.IncludeRestored, "include-restored", false,
		"also cancel the waiting messages from a restore, although the old cluster may have sent them")
	f.BoolVar(&choice.Undo, "undo", false, "take back the withdrawal that the other flags describe")
	f.BoolVar(&choice.DryRun, "dry-run", false, "count, show a sample, and change nothing")
	f.BoolVarP(&choice.yes, "yes", "y", false, "skip the confirmation prompt")
	return c
}

func (p *cancelChoice) run(a *cli.App, cmd *cobra.Command, args []string, o operations.Flags) error {
	if err := p.parse(); err != nil {
		return err
	}
	if cmd.Flags().Changed("attempt-failed") && !p.req.AttemptFailed {
		return cli.Usagef("attempt-failed is false, which would select every message; leave the flag out")
	}
	byKey := p.Stream != "" && p.req.IdempotencyKey != "" && !slices.ContainsFunc(filterFlags, cmd.Flags().Changed)
	if len(args) == 0 && !byKey && (p.listedOnly() || p.scope() != "") {
		if err := cli.CheckReason(o.Reason); err != nil && !(p.DryRun && p.listedOnly()) {
			return err
		}
		if p.listedOnly() {
			return p.cancelListed(a, cmd, o.Reason)
		}
		return p.start(a, cmd, o)
	}
	if len(args) == 0 && slices.ContainsFunc(filterFlags, cmd.Flags().Changed) {
		return cli.Usagef("a filter needs --destination, --subscription, --stream, " +
			"--all-destinations or --all-namespaces")
	}
	id, err := namedID(cmd, args)
	if err != nil {
		return err
	}
	for _, name := range filterFlags {
		if cmd.Flags().Changed(name) {
			return cli.Usagef("%s is for a cancellation by filter, and does not go with an ID", name)
		}
	}
	return cancelOne(a, cmd, &sealanev1.CancelRequest{
		Id: id, Stream: p.Stream, IdempotencyKey: p.req.IdempotencyKey, OrderingKey: p.orderingKey,
		Generation: p.generation, Reason: o.Reason,
	})
}

// scope names what the cancellation works on. It is empty if no flag says that.
func (p *cancelChoice) scope() string {
	switch {
	case p.AllNamespaces:
		return "all namespaces"
	case p.AllDestinations:
		return "all destinations"
	}
	return p.req.Destination + p.req.Subscription + p.Stream
}

func (p *cancelChoice) start(a *cli.App, cmd *cobra.Command, o operations.Flags) error {
	if err := a.RepeatableTimes(cmd, "operation-id"); err != nil {
		return err
	}
	if cmd.Flags().Changed("generation") {
		return cli.Usagef("generation goes with an ID")
	}
	if p.orderingKey != "" {
		return cli.Usagef("ordering-key goes with --stream and --idempotency-key")
	}
	p.Destination = p.req.Destination
	p.Subscription = p.req.Subscription
	p.EventType = p.req.EventType
	p.AcceptedAfter = p.req.AcceptedAfter
	p.AcceptedBefore = p.req.AcceptedBefore
	req := operations.Request(&p.CancelMessages)
	// The resume that follows in a script must not overtake the cancellation.
	o.Wait = o.Wait || (p.AllDestinations || p.AllNamespaces) && !o.NoWait
	if err := operations.Confirm(a, cmd, p.yes || p.Undo, req, "Cancel %s of "+p.scope()+"?"); err != nil {
		return err
	}
	return operations.Start(a, cmd, o, req)
}

func cancelOne(a *cli.App, cmd *cobra.Command, req *sealanev1.CancelRequest) error {
	return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		resp, err := c.Delivery().Cancel(ctx, req)
		return a.Print(resp, adviseOnEvent(ctx, c, req.Id, err), func() error {
			_, err = fmt.Fprintf(a.Out, "%s cancelled%s\n", resp.GetMessageId(),
				a.Verbose.Detail(" in generation %d at %s", resp.GetGeneration(), resp.GetPosition()))
			return err
		})
	})
}

// adviseOnEvent replaces the error if a cancellation or a reschedule is about an event that is in its stream. The node
// calls that DELIVERED, although receivers may still wait for it.
// id is empty if the request has the event's keys.
func adviseOnEvent(ctx context.Context, c *client.Client, id string, err error) error {
	if e, ok := client.AsError(err); !ok || e.Reason != client.ReasonAlreadyTerminal {
		return err
	}
	if id != "" && !strings.HasPrefix(id, stream.EventIDPrefix) {
		resp, _ := c.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: id})
		m := resp.GetMessage()
		if !stream.IsStream(m.GetDestination()) || m.GetState() != sealanev1.GenerationState_DELIVERED {
			return err
		}
		id = m.GetEventId()
	}
	try := fmt.Sprintf("`sealane trace %s` shows where it still waits; "+
		"`sealane message cancel --event-id %[1]s --reason TEXT` cancels its waiting messages", cmp.Or(id, "EVENT_ID"))
	what := "the event is in its stream already, and only a delayed event can be cancelled or rescheduled as a whole"
	return &cli.AboutError{What: what, Err: err, Try: try, Alone: true}
}
