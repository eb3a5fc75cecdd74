package messages

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const deadLetterListHelp = `Lists dead letters with their errors, newest first. The same flags select dead letters
for count, replay and purge. A replay or purge leaves out what was replayed before, and so does --unreplayed.

What a destination's lifetime has ended is a dead letter. Other expired messages need --state EXPIRED.`

func deadLetterList(a *cli.App) *cobra.Command {
	var r cli.ReadFlags
	var d deadLetterChoice
	var wide, unreplayed bool
	var filter *sealanev1.DeadLetterFilter
	var req *sealanev1.ListDeadLettersRequest
	page := func(
		ctx context.Context, c *client.Client, size int32, token string,
	) ([]*sealanev1.DeadLetter, string, error) {
		req.PageSize = size
		req.PageToken = token
		resp, err := c.Query().ListDeadLetters(ctx, req)
		err = cmp.Or(err, cli.CheckReads(r.Position, resp.GetReads()...))
		return resp.GetDeadLetters(), resp.GetNextPageToken(), err
	}
	c := cli.List[*sealanev1.DeadLetter]{
		Name: "dead_letters", None: "no dead letters", Page: page, AllNamespaces: true,
		Table: func(rows []*sealanev1.DeadLetter) *cli.Table {
			if wide {
				return wideDeadLetterTable(rows)
			}
			return deadLetterTable(rows, a.Now())
		},
		Notes: func(ctx context.Context, c *client.Client, _ []*sealanev1.DeadLetter) {
			operations.NoteExpired(ctx, a, c, filter, unreplayed)
		},
	}.Command(a, "List dead letters, newest first")
	c.Long = deadLetterListHelp
	c.PreRunE = func(*cobra.Command, []string) (err error) {
		if filter, err = d.filter(); err != nil {
			return err
		}
		req = operations.ListingOf(filter)
		req.Unreplayed = unreplayed
		return r.Fill(req)
	}
	r.Register(c)
	d.flags(a, c)
	c.Flags().StringVar(&d.failure, "reason", "", "the same as --failed-for")
	c.Flags().BoolVar(&unreplayed, "unreplayed", false, "leave out what was replayed or is covered by another message")
	c.Flags().BoolVar(&wide, "wide", false, "show all columns, and the whole error")
	return c
}

func deadLetterTable(rows []*sealanev1.DeadLetter, now time.Time) *cli.Table {
	t := &cli.Table{Fitted: true}
	t.Add("MESSAGE", "DESTINATION", "AGE", "ERROR")
	for _, d := range rows {
		marks := ""
		if d.GetReplayedAs() != 0 {
			marks += "[replayed] "
		} else if d.GetCoveredBy() != "" {
			marks += "[covered] "
		}
		if mayBeDelivered(d) {
			marks += "[may be delivered] "
		}
		t.Add(d.GetMessageId(), d.GetDestination(), age(now.Sub(d.GetFailedAt().AsTime())), marks+errorOf(d))
	}
	return t
}

// errorOf returns a dead letter's error. Without a text it returns the error's class, and a message that was never sent
// has only a reason.
func errorOf(d *sealanev1.DeadLetter) string {
	return cmp.Or(d.GetError(), d.GetLastErrorClass(), d.GetReason().String())
}

// age formats a duration in its largest unit.
func age(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%dd", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return fmt.Sprintf("%ds", max(d, 0)/time.Second)
}

func wideDeadLetterTable(rows []*sealanev1.DeadLetter) *cli.Table {
	t := cli.NewTable("MESSAGE", "GEN", "DESTINATION", "REASON", "LAST ERROR", "ATTEMPTS", "FAILED", "MAY BE DELIVERED",
		"REPLAYED", "EXPORT", "STREAM", "ENTRY", "SUBSCRIPTION", "EVENT TYPE", "RETRIES", "CONSUMER", "KEY")
	for _, d := range rows {
		t.Add(d.GetMessageId(), cli.Number(d.GetGeneration()), d.GetDestination(), d.GetReason().String(),
			cmp.Or(d.GetError(), d.GetLastErrorClass(), "-"),
			cli.Number(d.GetAttemptCount()), cli.Time(d.GetFailedAt()), cli.YesNo(mayBeDelivered(d)),
			replayedAs(d), d.GetExport().GetState().String(),
			cmp.Or(d.GetOriginalStream(), "-"), cmp.Or(d.GetOriginalId(), "-"), cmp.Or(d.GetConsumerGroup(), "-"),
			cmp.Or(cli.Printable(d.GetEventType()), "-"), cli.Number(d.GetRetryCount()),
			cmp.Or(cli.Printable(d.GetConsumer()), "-"), cmp.Or(d.GetIdempotencyKey(), "-"))
	}
	if !slices.ContainsFunc(rows, func(d *sealanev1.DeadLetter) bool { return d.GetOriginalStream() != "" }) {
		t.Omit("STREAM", "ENTRY", "SUBSCRIPTION", "EVENT TYPE", "RETRIES", "CONSUMER")
	}
	return t
}
