package messages

import (
	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const replayHelp = `Delivers failed messages again. Each gets a new generation with a fresh retry budget and lifetime. Its
history is kept, and so are its deliver_at and expire_at.

Give message IDs, or select dead letters by destination, consumer group, stream, error, event type,
failure reason and time; --all selects all. Preview with --dry-run. A delivered message can also be sent
again, by its ID. What a destination's lifetime has ended is a dead letter, although its state is EXPIRED.
A filter selects other expired messages only with --state EXPIRED.

Messages that are past their expire_at are left out without --ignore-expire-at. An EXPIRED message that
you select by its ID, or with --state EXPIRED --failed-for EXPIRE_AT, is sent without that flag.

Messages that were delivered, or whose outcome is unknown, are refused without --allow-duplicate. A replay
keeps the webhook-id, so a receiver that has seen it may drop the message. The replay runs at --rate,
continues after a crash or a change of leader, and never replays a message twice. Repeating the command
with its --operation-id is safe.`

const purgeHelp = `Deletes the payloads of messages in a final state and removes them from lists. A record of who deleted
them, when and why is kept. Dead letters that wait for export are skipped. This cannot be undone.
The entry that a message was made of stays in its stream; "sealane stream erase" removes both.

Give message IDs, or select dead letters with the same flags as for replay; --all selects all. Preview
with --dry-run. Dead letters include what a destination's lifetime has ended, as in a long outage. A filter
leaves out what was replayed: purge such a message by its ID.`

// deadLetterChoice holds the flags that select dead letters.
type deadLetterChoice struct {
	destination, subscription, stream string
	state, failure, class             string
	errorText, eventType, selector    string
	failed                            cli.Period
}

func (d *deadLetterChoice) flags(a *cli.App, c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&d.destination, "destination", "", "filter by destination")
	f.StringVar(&d.subscription, "subscription", "", "filter by consumer group")
	f.StringVar(&d.stream, "stream", "", "filter by the stream that the consumer groups read")
	f.StringVar(&d.state, "state", "",
		"DEAD_LETTERED (default; includes what a destination's lifetime has ended) or EXPIRED")
	f.StringVar(&d.failure, "failed-for", "",
		"only those that failed for this reason, for example EXHAUSTED or PERMANENT_FAILURE")
	f.StringVar(&d.class, "error-class", "", "only with this last error class, for example TIMEOUT")
	f.StringVar(&d.errorText, "error", "",
		"only with this text in the error, in any case; =TEXT: only exactly this error, as count --by error shows it")
	f.StringVar(&d.selector, "selector", "", "only those of the row of count that has this selector")
	f.StringVar(&d.eventType, "event-type", "", "only of this event type, or of a prefix such as order.*")
	d.failed.Register(a, c, "failed")
}

func (d *deadLetterChoice) filter() (f *sealanev1.DeadLetterFilter, err error) {
	f = &sealanev1.DeadLetterFilter{
		Destination: d.destination, Subscription: d.subscription, Stream: d.stream,
		ErrorClass: d.class, Error: d.errorText, EventType: d.eventType, Selector: d.selector,
	}
	f.State, err = cli.EnumFlag[sealanev1.GenerationState_Value]("state", d.state, "DEAD_LETTERED or EXPIRED")
	if err != nil {
		return nil, err
	}
	reasons := cli.EnumChoices(sealanev1.TerminalReason_REASON_UNSPECIFIED.Descriptor())
	if f.Reason, err = cli.EnumFlag[sealanev1.TerminalReason_Value]("reason", d.failure, reasons); err != nil {
		return nil, err
	}
	f.FailedAfter, f.FailedBefore, err = d.failed.Bounds("failed")
	return f, err
}

// operationFilter builds the filter of an operation from the flags. It returns nil if message IDs are given.
func (d *deadLetterChoice) operationFilter(
	a *cli.App, cmd *cobra.Command, ids []string, all bool,
) (*sealanev1.DeadLetterFilter, error) {
	chosen := *d != deadLetterChoice{}
	if err := a.RepeatableTimes(cmd, "operation-id"); err != nil {
		return nil, err
	}
	switch {
	case len(ids) > 0 && (chosen || all):
		return nil, cli.Usagef("name messages, or select dead letters with flags, not both")
	case len(ids) > 0:
		return nil, nil
	case all && *d != deadLetterChoice{state: d.state}:
		return nil, cli.Usagef("all means every dead letter; leave it out, or the flags that select some")
	case !chosen && !all:
		return nil, cli.Usagef("which? name messages, select dead letters with --destination, --subscription, " +
			"--stream, --error, --event-type, --failed-for, --error-class, --state or --failed-after, or say --all")
	}
	return d.filter()
}

// deadLetterOperation builds a command that starts an operation on dead letters. build receives either a filter or
// message IDs.
func deadLetterOperation(
	a *cli.App, use, short, long string, dryRun *bool,
	build func(filter *sealanev1.DeadLetterFilter, ids []string) (*sealanev1.CreateOperationRequest, error),
) *cobra.Command {
	var d deadLetterChoice
	var all bool
	c := operations.NewCommand(a, use+" [MESSAGE_ID...]", short, long,
		nil, func(cmd *cobra.Command, ids []string) (*sealanev1.CreateOperationRequest, error) {
			filter, err := d.operationFilter(a, cmd, ids, all)
			if err != nil {
				return nil, err
			}
			return build(filter, ids)
		})
	c.Args = cobra.ArbitraryArgs
	d.flags(a, c)
	c.Flags().BoolVar(&all, "all", false, "select all dead letters")
	c.Flags().BoolVar(dryRun, "dry-run", false, "count, show a sample, and change nothing")
	return a.ArgsFromFile(c, cli.MessageIDs)
}

func deadLetterReplay(a *cli.App) *cobra.Command {
	var p sealanev1.Replay
	c := deadLetterOperation(a, "replay", "Deliver dead letters again", replayHelp, &p.DryRun,
		func(filter *sealanev1.DeadLetterFilter, ids []string) (*sealanev1.CreateOperationRequest, error) {
			p.Filter = filter
			p.MessageIds = ids
			return operations.Request(&p), nil
		})
	f := c.Flags()
	f.StringVar(&p.Version, "version", operations.Pinned,
		"destination version of the new generations: pinned (the one that failed; "+
			"the latest if that has another target, or with follow_newest), latest, "+
			"or, with --destination or message IDs, a number")
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "messages per second across all shards, up to 100000; 0 means 100")
	f.BoolVar(&p.AllowDuplicate, "allow-duplicate", false,
		"also replay messages that were delivered, or whose outcome is unknown")
	f.BoolVar(&p.IgnoreExpireAt, "ignore-expire-at", false, operations.IgnoreExpireAtUsage)
	return c
}

func deadLetterPurge(a *cli.App) *cobra.Command {
	var p sealanev1.Purge
	var yes bool
	var c *cobra.Command
	c = deadLetterOperation(a, "purge", "Delete dead letters permanently", purgeHelp, &p.DryRun,
		func(filter *sealanev1.DeadLetterFilter, ids []string) (*sealanev1.CreateOperationRequest, error) {
			p.Filter = filter
			p.MessageIds = ids
			req := operations.Request(&p)
			if filter == nil {
				return req, nil
			}
			return req, operations.Confirm(a, c, yes, req, "Remove %s, for good?")
		})
	f := c.Flags()
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "messages per second across all shards, up to 100000; 0 means 1000")
	f.BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return c
}
