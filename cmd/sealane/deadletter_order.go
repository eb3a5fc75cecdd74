package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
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
	failed                             period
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
	d.failed.flags(c, "failed")
	f.BoolVar(&d.all, "all", false, "every dead letter there is")
}

// filter reads the flags; nil where messages are named.
func (a *app) deadLetterFilter(cmd *cobra.Command, d *deadLetterChoice, ids []string) (*sealanev1.DeadLetterFilter, error) {
	chosen := *d != deadLetterChoice{all: d.all}
	switch {
	case cmd.Flags().Changed("operation-id") && d.failed.fromNow():
		return nil, usagef("a time counted from now is another one in each repetition; with operation-id give it as 2006-01-02T15:04:05Z")
	case len(ids) > 0 && (chosen || d.all):
		return nil, usagef("name messages, or select dead letters with flags, not both")
	case len(ids) > 0:
		return nil, nil
	case chosen && d.all:
		return nil, usagef("all means every dead letter; leave it out, or the flags that select some")
	case !chosen && !d.all:
		return nil, usagef("which? name messages, select dead letters with --destination, --subscription, --stream, " +
			"--failed-for, --error-class, --state or --failed-after, or say --all")
	}
	// The listing reads the same flags in the same way.
	req, err := a.listDeadLetters(d.state, d.failure, d.failed, reading{})
	if err != nil {
		return nil, err
	}
	return &sealanev1.DeadLetterFilter{
		Destination: d.destination, Reason: req.GetReason(), ErrorClass: d.class, FailedAfter: req.GetFailedAfter(), FailedBefore: req.GetFailedBefore(),
		State: req.GetState(), Subscription: d.subscription, Stream: d.stream,
	}, nil
}

// orderingDeadLetters makes a command that gives an operation on dead letters, which are named or selected. build gets which.
func (a *app) orderingDeadLetters(use, short, long string, dryRun *bool,
	build func(req *sealanev1.CreateOperationRequest, filter *sealanev1.DeadLetterFilter, ids []string) error) *cobra.Command {
	var d deadLetterChoice
	c := a.ordering(use+" [MESSAGE_ID...]", short, long, nil, func(cmd *cobra.Command, ids []string, req *sealanev1.CreateOperationRequest) error {
		filter, err := a.deadLetterFilter(cmd, &d, ids)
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

func (a *app) deadLetterReplay() *cobra.Command {
	var p sealanev1.Replay
	c := a.orderingDeadLetters("replay", "Deliver dead letters again", replayHelp, &p.DryRun,
		func(req *sealanev1.CreateOperationRequest, filter *sealanev1.DeadLetterFilter, ids []string) error {
			p.Filter, p.MessageIds = filter, ids
			req.Parameters = &sealanev1.CreateOperationRequest_Replay{Replay: &p}
			return nil
		})
	f := c.Flags()
	f.StringVar(&p.Version, "version", pinned, "destination version of the new generations: pinned (the one that failed), latest, or a number")
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "messages per second over all shards, up to 100000; 0: 100")
	f.BoolVar(&p.AllowDuplicate, "allow-duplicate", false, "also what the receiver may already have")
	return c
}

// pinned is the version of a replay that keeps the one under which a message failed.
const pinned = "pinned"

// maxHinted is how many messages of a replay are looked at for a hint.
const maxHinted = 20

// hintNewest tells who replays under the version that failed that there is a newer one. It is advice about an operation that is registered already: what
// cannot be read now gives no hint, and no error.
func (a *app) hintNewest(ctx context.Context, c *client.Client, p *sealanev1.Replay) {
	newest := map[string]uint32{}
	for _, m := range replayedMessages(ctx, c, p) {
		name := m.GetDestination()
		if groupOf(name) != "" {
			continue // it has no URL to correct
		}
		if _, known := newest[name]; !known {
			resp, err := c.Destinations().GetDestination(ctx, &sealanev1.GetDestinationRequest{Name: name})
			if err != nil {
				return
			}
			newest[name] = resp.GetDestination().GetVersion()
		}
		if v := m.GetDestinationVersion(); v < newest[name] {
			fmt.Fprintf(a.err, "%s keeps version %d of %s, and its URL; the newest is %d: replay with --version latest to use that\n",
				m.GetMessageId(), v, printable(name), newest[name])
			return
		}
	}
}

// replayedMessages are the first messages that a replay is about, as far as they can be read.
func replayedMessages(ctx context.Context, c *client.Client, p *sealanev1.Replay) (list []*sealanev1.DeadLetter) {
	if f := p.GetFilter(); f != nil {
		resp, err := c.Query().ListDeadLetters(ctx, &sealanev1.ListDeadLettersRequest{
			Destination: f.GetDestination(), State: f.GetState(), Reason: f.GetReason(), ErrorClass: f.GetErrorClass(),
			FailedAfter: f.GetFailedAfter(), FailedBefore: f.GetFailedBefore(), PageSize: maxHinted,
			Subscription: f.GetSubscription(), Stream: f.GetStream(),
		})
		if err != nil {
			return nil
		}
		return resp.GetDeadLetters()
	}
	for _, id := range p.GetMessageIds()[:min(len(p.GetMessageIds()), maxHinted)] {
		if resp, err := c.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: id}); err == nil {
			m := resp.GetMessage()
			list = append(list, &sealanev1.DeadLetter{MessageId: id, Destination: m.GetDestination(), DestinationVersion: m.GetDestinationVersion()})
		}
	}
	return list
}

func (a *app) deadLetterPurge() *cobra.Command {
	var p sealanev1.Purge
	var yes bool
	c := a.orderingDeadLetters("purge", "Remove dead letters for good", purgeHelp, &p.DryRun,
		func(req *sealanev1.CreateOperationRequest, filter *sealanev1.DeadLetterFilter, ids []string) error {
			p.Filter, p.MessageIds = filter, ids
			req.Parameters = &sealanev1.CreateOperationRequest_Purge{Purge: &p}
			if filter == nil || p.DryRun {
				return nil
			}
			return a.confirm(yes, "Remove every dead letter that matches, for good?")
		})
	f := c.Flags()
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "messages per second over all shards, up to 100000; 0: 1000")
	f.BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}

// confirm asks on a terminal whether something that cannot be undone is meant. Where nobody can be asked, --yes is needed.
func (a *app) confirm(yes bool, question string) error {
	if yes {
		return nil
	}
	if !isTerminal(a.in) {
		return usagef("yes is missing: this cannot be undone, and nobody can be asked here; look first with --dry-run")
	}
	fmt.Fprintf(a.err, "%s [y/N] ", question)
	answer, err := bufio.NewReader(a.in).ReadString('\n')
	if err != nil || !strings.EqualFold(strings.TrimSpace(answer), "y") {
		return usagef("not confirmed; nothing was done (--yes confirms without asking)")
	}
	return nil
}
