package messages

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func deadLetterCommand(a *cli.App) *cobra.Command {
	c := a.ClientGroup("deadletter", "Inspect, replay and purge messages that failed permanently",
		deadLetterList(a), deadLetterCount(a), deadLetterGet(a), deadLetterReplay(a),
		deadLetterPurge(a), deadLetterAbandon(a))
	c.Aliases = []string{"dlq"}
	return c
}

// replayedAs returns the table cell that names the generation created by a dead letter's replay, or "-".
func replayedAs(d *sealanev1.DeadLetter) string {
	if d.GetReplayedAs() == 0 && d.GetCoveredBy() != "" {
		return "covered"
	}
	if d.GetReplayedAs() == 0 {
		return "-"
	}
	return "as " + cli.Number(d.GetReplayedAs())
}

const coveredText = "Nothing needs to be done: %s has delivered this event, or has taken it over."

func mayBeDelivered(d *sealanev1.DeadLetter) bool {
	return d.GetPossibleDuplicate() || d.GetAttemptsUnknown() > 0 || d.GetHadReceiverError()
}

func deadLetterGet(a *cli.App) *cobra.Command {
	var r cli.ReadFlags
	var generation uint32
	c := &cobra.Command{
		Use: "get MESSAGE_ID", Short: "Show a dead letter with its attempts", Args: cli.Args("MESSAGE_ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &sealanev1.GetDeadLetterRequest{MessageId: args[0], Generation: generation}
			if err := r.Fill(req); err != nil {
				return err
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Query().GetDeadLetter(ctx, req)
				show := func(w io.Writer, d *sealanev1.DeadLetter) { printDeadLetter(w, d, a.Verbose) }
				return cli.PrintRead(a, &r, resp.GetDeadLetter(), resp.GetRead(), err, show)
			})
		},
	}
	r.Register(c)
	c.Flags().Uint32Var(&generation, "generation", 0, "the generation; 0: the newest that failed")
	return c
}

func printExport(line func(string, ...any), x *sealanev1.DeadLetterExport, verbose cli.Verbosity) {
	if x.GetDestination() == "" && !verbose {
		return
	}
	line("  export     %s%s", x.GetState(), cli.Prefixed(" to ", x.GetDestination()))
	if x.GetExportId() == "" {
		return
	}
	line("             as %s: %d attempts, %d not delivered, %d unknown", x.GetExportId(), x.GetAttempts(),
		x.GetAttemptsNotPublished(), x.GetAttemptsUnknown())
	if x.GetNextAttemptAt() != nil {
		line("             next %s", cli.Time(x.GetNextAttemptAt()))
	}
	if e := x.GetLastOutcome(); e != nil {
		line("             last %s%s%s", outcomeText(e), verbose.Detail(" (%s)", evidence(e)),
			cli.Prefixed(": ", cli.Printable(e.GetEvidence().GetDetail())))
	}
	if x.GetAbandonedBy() != "" {
		line("             by %s%s", cli.Printable(x.GetAbandonedBy()),
			cli.Prefixed(": ", cli.Printable(x.GetAbandonedReason())))
	}
}

func printDeadLetter(w io.Writer, d *sealanev1.DeadLetter, verbose cli.Verbosity) {
	line := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	line("%s to %s%s", d.GetMessageId(), d.GetDestination(),
		verbose.Detail(" (version %d), generation %d", d.GetDestinationVersion(), d.GetGeneration()))
	printOrigin(line, d.GetOriginalStream(), d.GetOriginalId(), d.GetConsumerGroup())
	if d.GetConsumer() != "" {
		line("  consumer   %s", cli.Printable(d.GetConsumer()))
	}
	line("  failed     %s: %s", cli.Time(d.GetFailedAt()), d.GetState())
	if d.GetError() != "" {
		line("  error      %s", cli.Printable(d.GetError()))
	}
	line("  why        %s", endingText(d.GetReason(), verbose))
	line("  accepted   %s, %s", cli.Time(d.GetAcceptedAt()), cli.Count(d.GetPayloadSize(), "byte"))
	if at := d.GetErasedAt(); at != nil {
		line("  payload    erased %s with its entry, so the message cannot be replayed", cli.Time(at))
	}
	if verbose {
		line("  attempts   %d, %d of them retries that counted, %d unknown", d.GetAttemptCount(), d.GetRetryCount(),
			d.GetAttemptsUnknown())
		line("  classes    first %s, last %s", cmp.Or(d.GetFirstErrorClass(), "-"), cmp.Or(d.GetLastErrorClass(), "-"))
	}
	printExport(line, d.GetExport(), verbose)
	if d.GetReplayedAs() != 0 {
		line("  replayed   as generation %d", d.GetReplayedAs())
	}
	s := historyPrinter{w: w, verbose: verbose}
	s.ledger(d.GetAttempts())
	line("")
	if d.GetCoveredBy() != "" {
		line(coveredText, d.GetCoveredBy())
		return
	}
	if mayBeDelivered(d) {
		line("The receiver may have it although it is listed here: look for %s before it is sent again.",
			receiverKey(d.GetMessageId(), d))
		return
	}
	line("The receiver does not have it: every attempt is known not to have been accepted.")
}
