package messages

import (
	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const replayHelp = `Delivers failed messages again: each gets a new generation with a fresh budget and lifetime. Nothing old is changed.

Name the messages, or select dead letters by destination, consumer group, stream, why they failed, last error class and time;
--all means every one. Look first with --dry-run.

What the receiver may already have is refused unless --allow-duplicate is given. The work is done page by page at --rate, whichever node
leads, goes on after a crash where it was, and never replays one twice: repeating the command with its --operation-id is safe.

A message that was delivered can be sent again by its id.`

const purgeHelp = `Removes payloads and listings of messages that ended, and keeps who removed them, when and why. What an export still needs is left alone.

Name the messages, or select dead letters as with replay; --all means every one. Look first with --dry-run. It cannot be undone.`

// deadLetterChoice is which dead letters an operation means: some messages, or what a filter finds.
type deadLetterChoice struct {
	destination, state, failure, class string
	failed                             cli.Period
	subscription, stream               string
	all                                bool
}

func (d *deadLetterChoice) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&d.destination, "destination", "", "only of this destination")
	groupFlags(c, &d.subscription, &d.stream)
	f.StringVar(&d.state, "state", "", "DEAD_LETTERED (default) or EXPIRED")
	f.StringVar(&d.failure, "failed-for", "", "only those that failed for this reason, for example EXHAUSTED or PERMANENT_FAILURE")
	f.StringVar(&d.class, "error-class", "", "only with this last error class, for example TIMEOUT")
	d.failed.Register(c, "failed")
	f.BoolVar(&d.all, "all", false, "every dead letter there is")
}

// filter reads the flags; nil where messages are named.
func deadLetterFilter(a *cli.App, cmd *cobra.Command, d *deadLetterChoice, ids []string) (*sealanev1.DeadLetterFilter, error) {
	chosen := *d != deadLetterChoice{all: d.all}
	switch {
	case cmd.Flags().Changed("operation-id") && d.failed.FromNow():
		return nil, cli.Usagef("a time counted from now is another one in each repetition; with operation-id give it as 2006-01-02T15:04:05Z")
	case len(ids) > 0 && (chosen || d.all):
		return nil, cli.Usagef("name messages, or select dead letters with flags, not both")
	case len(ids) > 0:
		return nil, nil
	case chosen && d.all:
		return nil, cli.Usagef("all means every dead letter; leave it out, or the flags that select some")
	case !chosen && !d.all:
		return nil, cli.Usagef("which? name messages, select dead letters with --destination, --subscription, --stream, " +
			"--failed-for, --error-class, --state or --failed-after, or say --all")
	}
	// The listing reads the same flags in the same way.
	req, err := listDeadLetters(a, d.state, d.failure, d.failed, cli.ReadFlags{})
	if err != nil {
		return nil, err
	}
	return &sealanev1.DeadLetterFilter{
		Destination: d.destination, Reason: req.GetReason(), ErrorClass: d.class, FailedAfter: req.GetFailedAfter(),
		FailedBefore: req.GetFailedBefore(),
		State:        req.GetState(), Subscription: d.subscription, Stream: d.stream,
	}, nil
}

// orderingDeadLetters makes a command that gives an operation on dead letters, which are named or selected. build gets which.
func orderingDeadLetters(a *cli.App, use, short, long string, dryRun *bool,
	build func(req *sealanev1.CreateOperationRequest, filter *sealanev1.DeadLetterFilter,
		ids []string) error) *cobra.Command {
	var d deadLetterChoice
	c := operations.NewCommand(a, use+" [MESSAGE_ID...]", short, long,
		nil, func(cmd *cobra.Command, ids []string, req *sealanev1.CreateOperationRequest) error {
			filter, err := deadLetterFilter(a, cmd, &d, ids)
			if err != nil {
				return err
			}
			return build(req, filter, ids)
		})
	c.Args = cobra.ArbitraryArgs
	d.flags(c)
	c.Flags().BoolVar(dryRun, "dry-run", false, "count, show a sample, and change nothing")
	return c
}

func deadLetterReplay(a *cli.App) *cobra.Command {
	var p sealanev1.Replay
	c := orderingDeadLetters(a, "replay", "Deliver dead letters again", replayHelp, &p.DryRun,
		func(req *sealanev1.CreateOperationRequest, filter *sealanev1.DeadLetterFilter, ids []string) error {
			p.Filter, p.MessageIds = filter, ids
			req.Parameters = &sealanev1.CreateOperationRequest_Replay{Replay: &p}
			return nil
		})
	f := c.Flags()
	f.StringVar(&p.Version, "version", operations.Pinned,
		"destination version of the new generations: pinned (the one that failed), latest, or a number")
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "messages per second over all shards, up to 100000; 0: 100")
	f.BoolVar(&p.AllowDuplicate, "allow-duplicate", false, "also what the receiver may already have")
	return c
}

func deadLetterPurge(a *cli.App) *cobra.Command {
	var p sealanev1.Purge
	var yes bool
	c := orderingDeadLetters(a, "purge", "Remove dead letters for good", purgeHelp, &p.DryRun,
		func(req *sealanev1.CreateOperationRequest, filter *sealanev1.DeadLetterFilter, ids []string) error {
			p.Filter, p.MessageIds = filter, ids
			req.Parameters = &sealanev1.CreateOperationRequest_Purge{Purge: &p}
			if filter == nil || p.DryRun {
				return nil
			}
			return a.Confirm(yes, "Remove every dead letter that matches, for good?")
		})
	f := c.Flags()
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "messages per second over all shards, up to 100000; 0: 1000")
	f.BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}
