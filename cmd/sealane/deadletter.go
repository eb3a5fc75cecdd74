package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

func (a *app) deadLetterCommand() *cobra.Command {
	commands := []*cobra.Command{a.deadLetterList(), a.deadLetterCount(), a.deadLetterGet(), a.deadLetterReplay(), a.deadLetterPurge(), a.deadLetterAbandon()}
	a.clientFlags(commands...)
	c := group("deadletter", "Messages that failed for good", commands...)
	c.Aliases = []string{"dlq"}
	return c
}

// groupFlags select the dead letters of consumer groups.
func groupFlags(c *cobra.Command, subscription, stream *string) {
	c.Flags().StringVar(subscription, "subscription", "", "only of this consumer group")
	c.Flags().StringVar(stream, "stream", "", "only of the consumer groups of this stream")
}

func (a *app) deadLetterList() *cobra.Command {
	var r reading
	var p paging
	var destination, subscription, stream, state, why, class string
	var failed period
	c := &cobra.Command{
		Use: "list", Short: "List dead letters, newest first", Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := a.listDeadLetters(state, why, failed, r)
			if err == nil {
				err = p.check()
			}
			if err != nil {
				return err
			}
			req.Destination, req.Subscription, req.Stream, req.ErrorClass = destination, subscription, stream, class
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				rows, next, err := fetch(p, func(size int32, token string) ([]*sealanev1.DeadLetter, string, error) {
					req.PageSize, req.PageToken = size, token
					resp, err := c.Query().ListDeadLetters(ctx, req)
					if err == nil {
						err = pending(r.position, resp.GetReads()...)
					}
					return resp.GetDeadLetters(), resp.GetNextPageToken(), err
				})
				if err != nil {
					return err
				}
				a.warnOfUnknownDestination(ctx, c, cmd, len(rows))
				if a.output == outputJSON {
					return rowsJSON(a, "dead_letters", rows, next)
				}
				t := &table{}
				t.add("MESSAGE", "GEN", "DESTINATION", "REASON", "LAST ERROR", "ATTEMPTS", "FAILED", "MAY BE DELIVERED", "REPLAYED", "EXPORT")
				for _, d := range rows {
					t.add(d.GetMessageId(), number(d.GetGeneration()), d.GetDestination(), d.GetReason().String(), or(d.GetLastErrorClass(), "-"),
						number(d.GetAttemptCount()), at(d.GetFailedAt()), yesNo(mayBeDelivered(d)), replayedAs(d), d.GetExport().GetState().String())
				}
				addEntryColumns(t, rows)
				addKeyColumn(t, rows)
				a.printRows(t, len(rows), "no dead letters", next)
				return nil
			})
		},
	}
	r.flags(c)
	p.flags(c)
	groupFlags(c, &subscription, &stream)
	c.Flags().StringVar(&destination, "destination", "", "only of this destination")
	c.Flags().StringVar(&state, "state", "", "DEAD_LETTERED (default) or EXPIRED")
	c.Flags().StringVar(&why, "reason", "", "only with this reason, for example EXHAUSTED or PERMANENT_FAILURE")
	c.Flags().StringVar(&class, "error-class", "", "only with this last error class, for example TIMEOUT")
	failed.flags(c, "failed")
	return c
}

// addEntryColumns widens the table if any dead letter came from a stream.
func addEntryColumns(t *table, rows []*sealanev1.DeadLetter) {
	if !slices.ContainsFunc(rows, func(d *sealanev1.DeadLetter) bool { return d.GetOriginalStream() != "" }) {
		return
	}
	t.rows[0] = append(t.rows[0], "STREAM", "ENTRY", "SUBSCRIPTION", "RETRIES", "CONSUMER")
	for i, d := range rows {
		t.rows[i+1] = append(t.rows[i+1], or(d.GetOriginalStream(), "-"), or(d.GetOriginalId(), "-"),
			or(d.GetConsumerGroup(), "-"), number(d.GetRetryCount()), or(printable(d.GetConsumer()), "-"))
	}
}

func (a *app) listDeadLetters(state, why string, failed period, r reading) (*sealanev1.ListDeadLettersRequest, error) {
	req := &sealanev1.ListDeadLettersRequest{Positions: r.positions(), Wait: durationpb.New(r.wait)}
	var err error
	if req.State, err = word[sealanev1.GenerationState_Value]("state", state, "DEAD_LETTERED or EXPIRED"); err != nil {
		return nil, err
	}
	if req.Reason, err = word[sealanev1.TerminalReason_Value]("reason", why, words(sealanev1.TerminalReason_REASON_UNSPECIFIED.Descriptor())); err != nil {
		return nil, err
	}
	if req.Consistency, err = r.level(); err != nil {
		return nil, err
	}
	req.FailedAfter, req.FailedBefore, err = a.bounds(failed, "failed")
	return req, err
}

// replayedAs names the generation that a replay made of a dead letter.
func replayedAs(d *sealanev1.DeadLetter) string {
	if d.GetReplayedAs() == 0 {
		return "-"
	}
	return "as " + number(d.GetReplayedAs())
}

func mayBeDelivered(d *sealanev1.DeadLetter) bool {
	return d.GetPossibleDuplicate() || d.GetAttemptsUnknown() > 0
}

func (a *app) deadLetterGet() *cobra.Command {
	var r reading
	var generation uint32
	c := &cobra.Command{
		Use: "get MESSAGE_ID", Short: "Show a dead letter with its attempts", Args: args("MESSAGE_ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			level, err := r.level()
			if err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Query().GetDeadLetter(ctx, &sealanev1.GetDeadLetterRequest{
					MessageId: args[0], Generation: generation, Consistency: level, Position: r.position, Wait: durationpb.New(r.wait),
				})
				return answerOne(a, &r, resp.GetDeadLetter(), resp.GetRead(), err, printDeadLetter)
			})
		},
	}
	r.flags(c)
	c.Flags().Uint32Var(&generation, "generation", 0, "the generation; 0: the newest that failed")
	return c
}

func printExport(line func(string, ...any), x *sealanev1.DeadLetterExport) {
	line("  export     %s%s", x.GetState(), prefixed(" to ", x.GetDestination()))
	if x.GetExportId() == "" {
		return
	}
	line("             as %s: %d attempts, %d not published, %d unknown", x.GetExportId(), x.GetAttempts(), x.GetAttemptsNotPublished(), x.GetAttemptsUnknown())
	if x.GetNextAttemptAt() != nil {
		line("             next %s", at(x.GetNextAttemptAt()))
	}
	if e := x.GetLastOutcome(); e != nil {
		line("             last %s %s%s", e.GetSideEffect(), e.GetEvidence().GetRule(), prefixed(": ", printable(e.GetEvidence().GetDetail())))
	}
	if x.GetAbandonedBy() != "" {
		line("             by %s%s", printable(x.GetAbandonedBy()), prefixed(": ", printable(x.GetAbandonedReason())))
	}
}

func printDeadLetter(w io.Writer, d *sealanev1.DeadLetter) {
	line := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	line("%s generation %d to %s (version %d)", d.GetMessageId(), d.GetGeneration(), d.GetDestination(), d.GetDestinationVersion())
	printOrigin(line, d.GetOriginalStream(), d.GetOriginalId(), d.GetConsumerGroup())
	if d.GetConsumer() != "" {
		line("  consumer   %s", printable(d.GetConsumer()))
	}
	line("  failed     %s at %s: %s", at(d.GetFailedAt()), d.GetFailedPosition(), d.GetState())
	line("  why        %s: %s", d.GetReason(), reasonMeans[d.GetReason()])
	line("  accepted   %s, %s", at(d.GetAcceptedAt()), size(d.GetPayloadSize()))
	line("  attempts   %d, %d of them retries that counted, %d unknown", d.GetAttemptCount(), d.GetRetryCount(), d.GetAttemptsUnknown())
	line("  errors     first %s, last %s", or(d.GetFirstErrorClass(), "-"), or(d.GetLastErrorClass(), "-"))
	printExport(line, d.GetExport())
	if d.GetReplayedAs() != 0 {
		line("  replayed   as generation %d", d.GetReplayedAs())
	}
	s := story{w: w}
	for _, t := range d.GetAttempts() {
		s.attempt(t)
	}
	line("")
	if mayBeDelivered(d) {
		line("The receiver may have it although it is listed here: look for %s before it is sent again.", receiverKey(d.GetMessageId(), d))
		return
	}
	line("The receiver does not have it: every attempt is known not to have been accepted.")
}
