package messages

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/wait"
)

const errNotWatched = cli.SignalError("the message is not watched any more; it goes on")

func messageWatch(a *cli.App) *cobra.Command {
	var limit time.Duration
	var position string
	c := &cobra.Command{
		Use: "watch ID", Short: "Follow a message until it reaches a final state", Args: cli.Args("ID"),
		Long: "Prints a line for the present state and for each change until the message has ended. While it waits, " +
			"standard\nerror says what for. With --output json each line is one JSON object.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Watch(cmd, limit, func(ctx context.Context, c *client.Client) error {
				return watch(ctx, a, c, &sealanev1.WatchMessageRequest{Id: args[0], Position: position})
			})
		},
	}
	cli.DurationVar(c.Flags(), &limit, "for", time.Hour, "maximum time to watch")
	c.Flags().StringVar(&position, "position", "", "report only changes after this log position (shard:index)")
	return c
}

func watch(ctx context.Context, a *cli.App, c *client.Client, req *sealanev1.WatchMessageRequest) error {
	stopExplaining := func() {}
	defer func() { stopExplaining() }()
	for resp, err := range c.Watch(ctx, req) {
		stopExplaining()
		if e, ok := client.AsError(err); ok && e.Code == codes.DeadlineExceeded && ctx.Err() != nil {
			return fmt.Errorf("the message has not ended in the time that --for allows")
		}
		if err != nil && errors.Is(ctx.Err(), context.Canceled) {
			return errNotWatched
		}
		if err != nil {
			return err
		}
		if err := printChange(a, resp); err != nil {
			return err
		}
		if !a.JSON() {
			stopExplaining = startExplaining(ctx, a, c, req.GetId())
		}
	}
	return nil
}

// explainEvery is long enough that a message which is simply on its way gets no explanation.
const explainEvery = 2 * time.Second

// startExplaining prints what a message waits for, each time that changes. It polls, because a pause or a receiver
// that is down changes nothing in the message. Nothing is printed after stop has returned.
func startExplaining(ctx context.Context, a *cli.App, c *client.Client, id string) (stop func()) {
	told := ""
	return wait.Repeat(ctx, explainEvery, func(ctx context.Context) {
		resp, _ := c.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: id}) // the watch reports errors
		if m := resp.GetMessage(); m.GetWaiting() != nil && m.GetWaiting().GetExplanation() != told {
			told = m.GetWaiting().GetExplanation()
			printWait(a, m)
		}
	})
}

func printWait(a *cli.App, m *sealanev1.Message) {
	w := m.GetWaiting()
	fmt.Fprintf(a.Err, "%s%s\n", cli.WaitText(w.GetExplanation(), w), untilText(w))
	if w.GetCause() == sealanev1.WaitCause_DECISION {
		(&historyPrinter{w: a.Err, m: m, app: a}).safe()
		return
	}
	for _, text := range remedies(w, m.GetDestination(), lastErrorClass(m)) {
		fmt.Fprintf(a.Err, "  try: %s\n", a.Advice(text))
	}
}

func printChange(a *cli.App, resp *sealanev1.WatchMessageResponse) error {
	if a.JSON() {
		return a.PrintLine(resp)
	}
	m := resp.GetMessage()
	text := a.Verbose.Detail("%s  ", resp.GetRead().GetAppliedPosition())
	text += fmt.Sprintf("%-13s  %s", m.GetState(), stateText(m))
	if last := lastAttempt(m); last.GetOutcome() != nil {
		text += fmt.Sprintf(" (attempt %d, %s)", last.GetNumber(), outcomeText(last.GetOutcome()))
		text += a.Verbose.Detail("; %s", evidence(last.GetOutcome()))
	}
	_, err := fmt.Fprintln(a.Out, text)
	return err
}

func lastAttempt(m *sealanev1.Message) *sealanev1.Attempt {
	gs := m.GetGenerations()
	if len(gs) == 0 || len(gs[len(gs)-1].GetAttempts()) == 0 {
		return nil
	}
	as := gs[len(gs)-1].GetAttempts()
	return as[len(as)-1]
}
