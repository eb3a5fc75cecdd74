package cli

import (
	"context"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
)

// maxWatch is the limit of --for. A message can live longer, but no terminal stays open that long.
const maxWatch = 7 * 24 * time.Hour

// UntilSignal returns a context that ends with SIGTERM or SIGINT. After stop, those signals end the process again.
func UntilSignal(parent context.Context) (ctx context.Context, stop context.CancelFunc) {
	return signal.NotifyContext(parent, syscall.SIGTERM, syscall.SIGINT)
}

// Watch runs f with a client, under a context that ends with a signal or after limit, the value of the flag --for. If
// that flag defaults to zero and is not given, there is no limit.
func (a *App) Watch(cmd *cobra.Command, limit time.Duration, f func(context.Context, *client.Client) error) error {
	if err := a.CheckTimeout(); err != nil {
		return err
	}
	ctx, stop := UntilSignal(cmd.Context())
	defer stop()
	if limit != 0 || cmd.Flags().Changed("for") {
		if limit < time.Millisecond || limit > maxWatch {
			return Usagef("for is %s, want 1ms to %s", limit, maxWatch)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	return a.Dial(cmd, func(c *client.Client) error { return f(ctx, c) })
}
