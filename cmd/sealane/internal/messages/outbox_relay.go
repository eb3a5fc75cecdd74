package messages

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/outboxrelay"
)

const outboxRelayHelp = `Publishes the rows of sealane_outbox until SIGTERM or SIGINT, and logs to standard error. It keeps trying while the
database or the cluster is unreachable. Several relays may share a table.

It needs the role submitter, and takes the rows of its credential's namespace. With --namespace '*' and the role
platform, it takes those of every namespace. A node started with --outbox-database runs a relay itself.`

func outboxRelayCommand(a *cli.App) *cobra.Command {
	var o outboxrelay.Options
	var metricsAddr string
	c := &cobra.Command{
		Use: "relay", Short: "Publish committed rows until stopped", Long: outboxRelayHelp, Args: noOutboxArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.PollInterval < 10*time.Millisecond:
				return cli.Usagef("poll-interval is %s, want at least 10ms", o.PollInterval)
			case o.ClaimTimeout < time.Second:
				return cli.Usagef("claim-timeout is %s, want at least 1s", o.ClaimTimeout)
			case o.Retention < time.Second:
				return cli.Usagef("retention is %s, want at least 1s", o.Retention)
			}
			o.AllNamespaces = a.TakeNamespace(cmd, outboxrelay.AllNamespaces)
			// -o json also selects the format of the log.
			log := cli.NewLogger(a.Err, a.Output, "")
			return withOutbox(a, cmd, func(db *outboxrelay.Database) error {
				return a.Dial(cmd, func(c *client.Client) error {
					return runRelay(cmd.Context(), a, outboxrelay.New(db, outboxrelay.Remote(c), log, o), metricsAddr)
				})
			})
		},
	}
	f := c.Flags()
	cli.DurationVar(f, &o.PollInterval, "poll-interval", outboxrelay.DefaultPollInterval,
		"how often to poll the table while no notification arrives, at least 10ms")
	cli.DurationVar(f, &o.ClaimTimeout, "claim-timeout", outboxrelay.DefaultClaimTimeout,
		"how long other relays wait before taking over this one's rows if it dies, at least 1s")
	cli.DurationVar(f, &o.Retention, "retention", outboxrelay.DefaultRetention,
		"how long published rows are kept, at least 1s")
	f.StringVar(&metricsAddr, "metrics-addr", "", "host:port at which to serve /metrics, without authentication")
	a.ClientFlags(c)
	return c
}

func runRelay(ctx context.Context, a *cli.App, relay *outboxrelay.Relay, metricsAddr string) error {
	ctx, stop := cli.UntilSignal(ctx)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	started := "sealane: outbox relay started"
	if metricsAddr != "" {
		l, err := net.Listen("tcp", metricsAddr)
		if err != nil {
			return cli.Usagef("metrics-addr: %w", err)
		}
		registry, mux := prometheus.NewRegistry(), http.NewServeMux()
		registry.MustRegister(relay.Metrics())
		mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
		srv := &http.Server{Handler: mux, ReadTimeout: cli.DefaultTimeout, WriteTimeout: cli.DefaultTimeout}
		go srv.Serve(l) // a failure shows as failed scrapes, and is no reason to stop publishing
		defer srv.Close()
		started += " metrics=" + l.Addr().String()
	}
	fmt.Fprintln(a.Out, started)
	relay.Run(ctx)
	return nil
}
