package messages

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const cancelHelp = `Cancels one message by its ID, or the waiting messages of a destination or consumer group in one
operation. A consumer group also skips the matching entries that it has not read yet. With --include-held, so does
a destination whose events wait in a stream because it is disabled or full.

  sealane message cancel --destination mail --event-type reminder --since 10m --reason "sent by mistake" --dry-run
  sealane message cancel --all-namespaces --event-type invoice.paid --include-held --reason "wrong totals" --dry-run

A message in flight or UNCERTAIN is not cancelled, nor one that arrives after the operation has begun. After
a restore, the receiver may have any message of the old cluster: add --include-restored to cancel those that wait.
Delivery goes on meanwhile, so pause the lane first if the messages are due. A cancellation cannot be undone.`

// cancelChoice holds the flags of a cancellation by filter.
type cancelChoice struct {
	sealanev1.CancelMessages
	accepted cli.Period
	yes      bool
}

// filterFlags are the flags that go only with a cancellation by filter.
var filterFlags = []string{
	"destination", "subscription", "event-type", "accepted-after", "accepted-before", "since", "deliver-after", "rate",
	"dry-run", "operation-id", "include-held", "include-restored", "all-destinations", "all-namespaces",
}

func messageCancel(a *cli.App) *cobra.Command {
	var generation uint32
	var o operations.Flags
	var choice cancelChoice
	c := &cobra.Command{
		Use:   "cancel [ID]",
		Short: "Cancel messages that wait for their first attempt or a retry",
		Long:  cancelHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && choice.scope() != "" {
				return choice.start(a, cmd, o)
			}
			if err := cli.Args("ID")(cmd, args); err != nil {
				return err
			}
			for _, name := range filterFlags {
				if cmd.Flags().Changed(name) {
					return cli.Usagef("%s is for a cancellation by filter, and does not go with an ID", name)
				}
			}
			return cancelOne(a, cmd, &sealanev1.CancelRequest{Id: args[0], Generation: generation, Reason: o.Reason})
		},
	}
	o.Register(c)
	f := c.Flags()
	f.Lookup("reason").Usage = "reason to record, up to 256 bytes; required with a filter"
	f.Uint32Var(&generation, "generation", 0, "with an ID: fail unless this generation is the current one; 0: any")
	f.StringVar(&choice.Destination, "destination", "", "cancel the waiting messages of this destination")
	f.StringVar(&choice.Subscription, "subscription", "", "cancel what waits for this consumer group")
	operations.SweepFlags(c, &choice.AllDestinations, &choice.AllNamespaces)
	f.StringVar(&choice.EventType, "event-type", "", "only of this event type, or of a prefix such as order.*")
	choice.accepted.Register(a, c, "accepted")
	a.TimeVar(f, &choice.DeliverAfter, "deliver-after", cli.FromNow,
		"only what is scheduled for this time or later, or for this long from now")
	f.Uint32Var(&choice.RatePerSecond, "rate", 0, "messages per second across all shards, up to 100000; 0 means 1000")
	f.BoolVar(&choice.IncludeHeld, "include-held", false,
		"also cancel the events that wait in a stream, and keep a portal link from sending the cancelled ones again")
	f.BoolVar(&choice.IncludeRestored, "include-restored", false,
		"also cancel the waiting messages from a restore, although the old cluster may have sent them")
	f.BoolVar(&choice.DryRun, "dry-run", false, "count, show a sample, and change nothing")
	f.BoolVarP(&choice.yes, "yes", "y", false, "skip the confirmation prompt")
	return c
}

// scope names what the cancellation works on. It is empty if no flag says that.
func (p *cancelChoice) scope() string {
	switch {
	case p.AllNamespaces:
		return "all namespaces"
	case p.AllDestinations:
		return "all destinations"
	}
	return p.Destination + p.Subscription
}

func (p *cancelChoice) start(a *cli.App, cmd *cobra.Command, o operations.Flags) (err error) {
	if err := a.RepeatableTimes(cmd, "operation-id"); err != nil {
		return err
	}
	if err := cli.CheckReason(o.Reason); err != nil {
		return err
	}
	if cmd.Flags().Changed("generation") {
		return cli.Usagef("generation goes with an ID")
	}
	if p.AcceptedAfter, p.AcceptedBefore, err = p.accepted.Bounds("accepted"); err != nil {
		return err
	}
	req := operations.Request(&p.CancelMessages)
	// The resume that follows in a script must not overtake the cancellation.
	o.Wait = o.Wait || (p.AllDestinations || p.AllNamespaces) && !o.NoWait
	if err := operations.Confirm(a, cmd, p.yes, req, "Cancel %s of "+p.scope()+"?"); err != nil {
		return err
	}
	return operations.Start(a, cmd, o, req)
}

func cancelOne(a *cli.App, cmd *cobra.Command, req *sealanev1.CancelRequest) error {
	return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		resp, err := c.Delivery().Cancel(ctx, req)
		return a.Print(resp, err, func() error {
			_, err = fmt.Fprintf(a.Out, "%s cancelled%s\n", resp.GetMessageId(),
				a.Verbose.Detail(" in generation %d at %s", resp.GetGeneration(), resp.GetPosition()))
			return err
		})
	})
}
