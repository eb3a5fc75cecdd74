package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
)

// Bounds of --timeout.
const (
	DefaultTimeout = 10 * time.Second
	maxTimeout     = 10 * time.Minute
)

// ClientFlags gives a command the flags of a client.
func (a *App) ClientFlags(commands ...*cobra.Command) {
	for _, c := range commands {
		c.Flags().StringVar(&a.Addr, "addr", client.DefaultAddr,
			"gRPC addresses of nodes, separated by commas (SEALANE_ADDR)")
		c.Flags().DurationVar(&a.Timeout, "timeout", DefaultTimeout, "how long to wait for a response, 1ms to 10m")
		a.caller.flags(c)
	}
}

// Call runs f with a connected client, inside the timeout.
func (a *App) Call(cmd *cobra.Command, f func(ctx context.Context, c *client.Client) error) error {
	if a.Timeout < time.Millisecond || a.Timeout > maxTimeout {
		return Usagef("timeout is %s, want 1ms to 10m", a.Timeout)
	}
	return a.Dial(cmd, func(c *client.Client) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), a.Timeout)
		defer cancel()
		return f(ctx, c)
	})
}

func (a *App) Dial(cmd *cobra.Command, f func(c *client.Client) error) error {
	if v, ok := a.LookupEnv("SEALANE_ADDR"); ok && !cmd.Flags().Changed("addr") {
		a.Addr = v
	}
	secured, key, err := a.credentials()
	if err != nil {
		return err
	}
	c, err := client.Dial(a.Addr, client.Options{
		RetryFor: min(max(a.Timeout, time.Millisecond), client.MaxRetryFor), FailFast: true, TLS: secured, APIKey: key,
	})
	if err != nil {
		return &UsageError{err, "for example --addr " + client.DefaultAddr + ", or several separated by commas"}
	}
	err = f(c)
	if closed := c.Close(); err == nil {
		err = closed
	}
	return err
}

// AddrFlag is what a suggested command needs to reach the node that this command called.
func (a *App) AddrFlag() string { return AddrFlagFor(a.Addr) }

// AddrFlagFor returns the --addr flag for a node, with a leading space. It is empty for the default address.
func AddrFlagFor(addr string) string {
	if addr == client.DefaultAddr {
		return ""
	}
	return " --addr " + addr
}
