package operations

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const recoverHelp = `Sends what a destination has missed, to its newest version. It enables the destination if it was
disabled, resets its circuit, replays dead letters and expired messages, makes waiting retries due, and
relays what was published while it was disabled. Messages with the same ordering key keep their order.
It does not lift a pause by an operator, and it keeps each message's deliver_at and expire_at. Preview
with --dry-run.

--include-skipped adds the events that the present filter selects and that the destination has never had:
it was off, had another filter or did not exist yet, or they were skipped or cancelled. --include-delivered
adds those that it has had. Both cover all that the stream keeps, and make new messages with the same event ID.

--since and --until select by the time at which a message was published or submitted. Messages that
still wait to be sent are included whatever their age and type.

The operation goes no faster than the receiver, so that new events need not wait behind it. Ctrl-C ends only
the waiting; "sealane operation cancel" stops the operation.

  sealane recover billing --since 2h --reason "the URL was wrong"
  sealane recover billing --since 30d --include-delivered --event-type 'invoice.*' --reason "they lost their data"
  sealane recover --all-namespaces --since 2h --reason "our network was down"`

// IgnoreExpireAtUsage is the help of the flag --ignore-expire-at.
const IgnoreExpireAtUsage = "lift the expire_at of the replayed messages, so that those past it are sent too"

// SweepFlags adds the flags that apply a command to all destinations.
func SweepFlags(c *cobra.Command, destinations, namespaces *bool) {
	c.Flags().BoolVar(destinations, "all-destinations", false, "every destination of the namespace, in place of one")
	c.Flags().BoolVar(namespaces, "all-namespaces", false,
		"every destination of every namespace; needs the role platform")
}

func recoverCommand(a *cli.App) *cobra.Command {
	var p sealanev1.Recover
	var all bool
	c := NewCommand(a, "recover DESTINATION --since TIME", "Send what a destination has missed", recoverHelp,
		[]string{"DESTINATION"},
		func(cmd *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			switch {
			case p.MessageId != "" && (all || p.Since != nil || p.Until != nil):
				return nil, cli.Usagef("message excludes --since, --until and --all")
			case p.MessageId == "" && all == (p.Since != nil):
				return nil, cli.Usagef("give either --since, for example --since 2h, or --all")
			}
			p.Destination = strings.Join(args, "")
			return Request(&p), a.RepeatableTimes(cmd, "operation-id")
		})
	c.Args = func(cmd *cobra.Command, args []string) error {
		if p.AllDestinations || p.AllNamespaces {
			return cli.Args()(cmd, args)
		}
		return cli.Args("DESTINATION")(cmd, args)
	}
	SweepFlags(c, &p.AllDestinations, &p.AllNamespaces)
	f := c.Flags()
	a.TimeVar(f, &p.Since, "since", cli.Ago, "how long ago, for example 2h, or a time")
	a.TimeVar(f, &p.Until, "until", cli.Ago, "only messages from before then, written like --since")
	f.BoolVar(&all, "all", false, "everything that is still kept, in place of --since")
	f.StringVar(&p.MessageId, "message", "",
		"only the message with this ID, in place of --since; one that waits for a retry is sent now")
	f.BoolVar(&p.AllowDuplicate, "allow-duplicate", false, "also send messages whose outcome is unknown")
	f.BoolVar(&p.IgnoreExpireAt, "ignore-expire-at", false, IgnoreExpireAtUsage)
	f.StringArrayVar(&p.EventTypes, "event-type", nil,
		"only of this event type, or of a prefix such as order.*; may be repeated")
	f.BoolVar(&p.IncludeSkipped, "include-skipped", false, "also send the events that the destination has never had")
	f.BoolVar(&p.IncludeDelivered, "include-delivered", false, "also send again what was delivered")
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "most messages per second across all shards, up to 100000; 0 means 100")
	f.BoolVar(&p.DryRun, "dry-run", false, "count, and change nothing")
	a.ClientFlags(c)
	return c
}

// printRecovered prints the result of a recover, below the line that names the operation.
func printRecovered(a *cli.App, w io.Writer, op *sealanev1.Operation) {
	r, name := op.GetProgress().GetRecover(), op.GetRecover().GetDestination()
	total, verb := op.GetProgress().GetApplied()+r.GetUnrelayed(), "queued for delivery"
	if isDryRun(op) {
		verb = "would be " + verb + " (nothing was changed)"
	}
	if op.GetProgress().GetMatched()+total == 0 && !r.GetAtLeast() {
		verb += ": none matched" + searched(op)
	}
	fmt.Fprintf(w, "  %s %s %s\n", cli.AtLeast(total, r.GetAtLeast()), countNoun(op, total), verb)
	printGroups(w, "of them", []group{
		{r.GetDeadLettered(), "dead-lettered"},
		{r.GetExpired(), "expired"},
		{r.GetWaiting(), "waiting"},
		{r.GetUncertain(), "uncertain"},
		{r.GetDelivered(), "delivered"},
		{r.GetSkipped(), "skipped"},
		{r.GetNotKnown(), "of which it is not known whether they were delivered"},
		{r.GetUnrelayed(), "not yet relayed from a stream"},
	})
	printGroups(w, "left out", leftOutGroups(op))
	if at := r.GetKeptSince(); at != nil {
		fmt.Fprintf(w, "  %-8s the range begins before the oldest event that is kept, which is from %s\n", "note",
			cli.Time(at))
	}
	if isDryRun(op) && op.GetRecover().GetMessageId() == "" {
		fmt.Fprintln(a.Err, "the recover itself also sends what has come to match by then")
	}
	if r.GetEnabled() && isDryRun(op) {
		fmt.Fprintf(w, "  %s is disabled, and would be enabled\n", name)
	} else if r.GetEnabled() {
		fmt.Fprintf(w, "  %s was disabled, and is enabled again\n", name)
	}
}

// leftOutGroups returns what a recover has not sent, by cause.
func leftOutGroups(op *sealanev1.Operation) []group {
	left := op.GetProgress().GetRecover().GetLeftOut()
	groups := []group{
		{left.GetUncertain(), "that the receiver may already have; --allow-duplicate sends them"},
		{left.GetPastExpireAt(), "past their expire_at; --ignore-expire-at sends them"},
		{left.GetNotKnown(), "that the destination may have had; --include-delivered sends them"},
		{left.GetWithdrawn(), "withdrawn; for a customer, that includes what the platform has cancelled or skipped"},
		{left.GetPayloadRemoved(), "without a payload, which payload_retention removed"},
		{left.GetErased(), "erased"},
		{left.GetDropped(), "that the stream's retention removed before they were relayed"},
	}
	listed := []string{
		client.ReasonAllowDuplicateRequired, client.ReasonExpireAtPassed, client.ReasonPayloadRemoved,
		client.ReasonEventWithdrawn,
	}
	for _, c := range counts(op, (*sealanev1.OperationTarget).GetRefusals) {
		if c.GetReason() == client.ReasonNotReplayable {
			const why = "whose event has another waiting message, or of a deleted destination with another URL; " +
				"a replay by ID can send the latter"
			groups = append(groups, group{c.GetCount(), why})
		} else if !slices.Contains(listed, c.GetReason()) {
			groups = append(groups, group{c.GetCount(), c.GetReason()})
		}
	}
	return groups
}

// group is one line of a recover's result.
type group struct {
	count uint64
	what  string
}

func printGroups(w io.Writer, title string, groups []group) {
	for _, g := range groups {
		if g.count > 0 {
			fmt.Fprintf(w, "  %-8s %d %s\n", title, g.count, g.what)
			title = ""
		}
	}
}
