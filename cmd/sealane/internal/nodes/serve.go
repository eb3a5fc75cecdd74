package nodes

import (
	"context"
	"errors"
	"fmt"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/server"
)

const serveHelp = `Starts a node that stores its data on disk. It prints one line when it is ready, and logs to standard
error.

Each setting comes from its flag, else from its environment variable (--data-dir is SEALANE_DATA_DIR),
else from the YAML file of --config, else from its default. An unknown setting is an error. Given neither
a file nor a data directory, it reads ~/.config/sealane/sealane.yaml or /etc/sealane/sealane.yaml, which
` + "`sealane init`" + ` writes.

Without TLS and authentication a node listens only on loopback addresses. --tls-cert, --tls-key and
--tls-ca secure the traffic between nodes. --auth-config lists who may call, and turns on TLS for clients
with the same certificate or that of --api-tls-cert. Give every node the same --cluster-key, which a node
needs in order to join. Certificates, keys and principals are reloaded when their files change.

A node bootstraps a cluster with the nodes in --initial-cluster, joins one through --join, or runs alone.
Once its data directory belongs to a cluster, both flags are ignored and can stay in its settings.

On SIGTERM or SIGINT the node stops accepting calls, waits for requests in flight (--drain-timeout), and
exits with 0. A second signal stops it at once. Attempts that were in flight then become UNKNOWN at the
next start.`

func serveCommand(a *cli.App) *cobra.Command {
	cfg := server.DefaultConfig()
	var config string
	c := &cobra.Command{
		Use: "serve [--config FILE | --data-dir DIRECTORY]", Short: "Start a node", Long: serveHelp, Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, set := a.LookupEnv(envPrefix + "DATA_DIR"); config == "" && !set && !cmd.Flags().Changed("data-dir") {
				config = defaultSettings(a)
			}
			if err := fillFlags(cmd.Flags(), config, a.Env); err != nil {
				return err
			}
			if err := cfg.Validate(); err != nil {
				return configError(err)
			}
			return serve(cmd.Context(), a, cfg, func(n *server.Node) {
				fmt.Fprintf(a.Out, "sealane: ready node=%s grpc=%s http=%s data-dir=%s version=%s\n", cfg.NodeID,
					n.GRPCAddr(), n.HTTPAddr(), cfg.DataDir, server.Version)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&config, "config", "", "YAML file with these settings")
	serveFlags(f, &cfg)
	return c
}

// configError shows what Validate found, one problem a line, without the name of the package that found it.
func configError(err error) error {
	text := strings.ReplaceAll(err.Error(), server.ErrConfig.Error()+": ", "")
	return &cli.UsageError{Err: errors.New(text), Try: "`sealane serve --help` shows the settings and their limits"}
}

// serve runs a node until a signal or a failure ends it.
func serve(ctx context.Context, a *cli.App, cfg server.Config, ready func(*server.Node)) error {
	defer limitHeap(server.GoMemoryLimit(cfg))()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	log := cli.NewLogger(a.Err, cfg.LogFormat, cfg.LogLevel)
	libraryLog(log)
	var restarted time.Time
	for {
		damaged, err := runNode(ctx, cfg, log, signals, ready)
		if damaged == nil || time.Since(restarted) < damageRestartGap {
			return err
		}
		log.Warn("the node starts again to check its data directory")
		restarted = time.Now()
		if closing := damaged.Close(ctx); closing != nil {
			log.Debug("the damaged node was not closed cleanly", "error", closing) // its store's failure, at least
		}
	}
}

// damageRestartGap keeps a node that meets damage again and again from hiding that from its supervisor.
const damageRestartGap = time.Minute

// runNode runs one start of a node. If that ends because of a damaged file, it also returns the node, still open.
func runNode(ctx context.Context, cfg server.Config, log *slog.Logger, signals <-chan os.Signal,
	ready func(*server.Node)) (damaged *server.Node, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type opened struct {
		node *server.Node
		err  error
	}
	starting := make(chan opened, 1)
	go func() {
		n, err := server.Open(ctx, cfg, log)
		starting <- opened{n, err}
	}()
	var node *server.Node
	select {
	case o := <-starting:
		if o.err != nil {
			return nil, startError(o.err)
		}
		node = o.node
	case <-signals:
		cancel()
		o := <-starting
		if o.node == nil {
			return nil, nil
		}
		return nil, stopNode(o.node, signals)
	}
	ready(node)
	select {
	case <-signals:
		return nil, stopNode(node, signals)
	case <-ctx.Done():
		return nil, stopNode(node, signals)
	case err := <-node.Failed():
		// Fail-stop: closing would write to the store that has just failed. The next start recovers the state from the log.
		if node.Damaged() {
			damaged = node
		}
		return damaged, fmt.Errorf("the node had to stop: %w", err)
	}
}

func startError(err error) error {
	if errors.Is(err, server.ErrConfig) {
		return configError(err)
	}
	return fmt.Errorf("the node did not start: %w", err)
}

// stopNode drains and closes a node; a second signal does not wait for that.
func stopNode(n *server.Node, signals <-chan os.Signal) error {
	closed := make(chan error, 1)
	go func() { closed <- n.Close(context.Background()) }()
	select {
	case err := <-closed:
		return err
	case <-signals:
		return errSecondSignal
	}
}

// libraryLog redirects the standard logger, which libraries use, to debug level. net/http logs there about receivers,
// and a receiver could otherwise flood the log.
func libraryLog(to *slog.Logger) {
	bridge := slog.NewLogLogger(to.Handler(), slog.LevelDebug)
	stdlog.SetFlags(0)
	stdlog.SetOutput(bridge.Writer())
}

// errSecondSignal ends a stop that somebody did not want to wait for.
const errSecondSignal = cli.SignalError("stopped at once by a second signal; requests in flight become UNKNOWN at the next start")
