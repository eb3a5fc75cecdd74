package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const consumeHelp = `Reads as a real consumer until --count entries are printed or it is interrupted. Each line has the entry ID, the event
type and the payload; with --output json it is the whole delivery.

What is printed counts as handled: a group's message is acknowledged, and an event_store position moves on. To look
without consuming, use ` + "`sealane stream read`."

type consumeFlags struct {
	count, batch       int
	consumer, nack     string
	permanent, standby bool
	delay              time.Duration
	delayed            bool
}

func subscriptionConsume(a *cli.App) *cobra.Command {
	var o consumeFlags
	c := &cobra.Command{
		Use: "consume NAME", Short: "Print entries and acknowledge them", Long: consumeHelp, Args: cli.Args("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.delayed = cmd.Flags().Changed("delay")
			switch {
			case o.nack == "" && (o.permanent || o.delayed || cmd.Flags().Changed("nack")):
				return cli.Usagef("nack is missing or empty: say why the messages fail with --nack TEXT")
			case o.permanent && o.delayed:
				return cli.Usagef("delay excludes permanent")
			case o.delay < 0 || o.delay > client.MaxRetryDelay:
				return cli.Usagef("delay is %s, want 0s to %s", o.delay, client.MaxRetryDelay)
			case o.count < 1 && cmd.Flags().Changed("count"):
				return cli.Usagef("count is %d, want at least 1", o.count)
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				s, err := getSubscription(ctx, c, args[0])
				if err != nil {
					return err
				}
				return consume(cmd.Context(), a, c, s, o)
			})
		},
	}
	f := c.Flags()
	f.IntVar(&o.count, "count", 0, "stop after this many entries; default: go on until interrupted")
	f.IntVar(&o.batch, "batch-size", 0, "entries per read, 1 to 1000; default: messages_per_tick")
	f.StringVar(&o.consumer, "consumer", "", "consumer name; default: NAME-HOST-PID-RANDOM")
	f.StringVar(&o.nack, "nack", "", "stream: fail each message with this error text")
	f.BoolVar(&o.permanent, "permanent", false, "with --nack: fail each message permanently, without retries")
	cli.DurationVar(f, &o.delay, "delay", 0, "with --nack: the wait before the retry; default: the subscription's")
	f.BoolVar(&o.standby, "standby", false, "event_store: wait while another consumer owns it")
	return c
}

func (o consumeFlags) options(log *slog.Logger) []client.ConsumeOption {
	options := []client.ConsumeOption{client.WithLogger(log)}
	if o.count != 0 {
		options = append(options, client.WithLimit(o.count))
	}
	if o.batch != 0 {
		options = append(options, client.WithBatchSize(o.batch))
	}
	if o.consumer != "" {
		options = append(options, client.WithConsumerName(o.consumer))
	}
	if o.standby {
		options = append(options, client.WithStandby())
	}
	return options
}

// result returns the handler's result for a printed delivery: nil to ack it, or the error that --nack asks for.
func (o consumeFlags) result() error {
	switch {
	case o.permanent:
		return client.Permanent(errors.New(o.nack))
	case o.delayed:
		return client.RetryAfter(errors.New(o.nack), o.delay)
	case o.nack != "":
		return errors.New(o.nack)
	}
	return nil
}

func consume(ctx context.Context, a *cli.App, c *client.Client, s *sealanev1.Subscription, o consumeFlags) error {
	run := c.Consume
	switch s.GetType() {
	case "push":
		return &cli.UsageError{
			Err: fmt.Errorf("subscription %s has type push: Sealane sends its entries itself", s.GetName()),
			Try: "`sealane message list --destination " + s.GetDestination() + "` shows them",
		}
	case "event_store":
		if o.nack != "" {
			return cli.Usagef("nack is only for subscriptions of type stream; %s has type event_store", s.GetName())
		}
		run = c.Follow
	}
	if s.GetBlocked() != "" {
		fmt.Fprintf(a.Err, "waiting: %s\n", cli.Printable(s.GetBlocked()))
	}
	ctx, stop := cli.UntilSignal(ctx)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	// Catch SIGPIPE, so that a closed pipe fails the write instead of ending the process, which must still release its
	// leases.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	defer signal.Stop(pipe)

	var writeErr error
	err := run(ctx, s.GetName(), func(_ context.Context, d *client.Delivery) error {
		if writeErr = printDelivery(a, d); writeErr != nil {
			stop()
			return client.ErrNotHandled
		}
		return o.result()
	}, o.options(slog.New(slog.NewTextHandler(a.Err, nil)))...)
	if errors.Is(err, client.ErrOptions) {
		return &cli.UsageError{Err: err}
	}
	return cmp.Or(writeErr, err)
}

func printDelivery(a *cli.App, d *client.Delivery) error {
	if a.JSON() {
		return a.PrintLine(d)
	}
	eventType := typeText(d.GetEventType(), d.GetVersions(), d.GetWithdrawn())
	_, err := fmt.Fprintln(a.Out, d.GetEntryId(), cli.Printable(eventType),
		payloadText(d.GetPayload()))
	return err
}
