package nodes

import (
	"context"
	"errors"
	"fmt"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/server"
)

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
