package nodes

import (
	"context"
	"errors"
	"fmt"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/systemd"
	"github.com/sealane/sealane/cmd/sealane/internal/timerslack"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/server"
)

// runner runs a node in this process, and connects it to signals and to systemd.
type runner struct {
	cfg     server.Config
	log     *slog.Logger
	service *systemd.Service
	ready   func(*server.Node) error // an error stops the node
	stops   chan os.Signal
	reloads chan os.Signal // buffers a SIGHUP that arrives while the node starts
}

// ignoreReloads keeps SIGHUP from ending the process before and after a node can act on it.
func ignoreReloads() { signal.Ignore(syscall.SIGHUP) }

// serve runs a node until a signal or a failure ends it.
func serve(ctx context.Context, a *cli.App, cfg server.Config, ready func(*server.Node) error) (err error) {
	timerslack.Raise()
	memoryLimit := server.GoMemoryLimit(cfg)
	defer limitHeap(memoryLimit)()
	defer limitMalloc(memoryLimit)()
	r := &runner{cfg: cfg, ready: ready, stops: make(chan os.Signal, 2), reloads: make(chan os.Signal, 1)}
	signal.Notify(r.stops, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(r.stops)
	signal.Notify(r.reloads, syscall.SIGHUP)
	defer ignoreReloads()

	r.service = systemd.Start(a.Getenv("NOTIFY_SOCKET"))
	defer func() { r.service.Exit(err) }()
	if err := r.checkPaths(); err != nil {
		return &cli.UsageError{Err: err} // a usage error exits with 2, after which systemd does not restart the node
	}
	r.log = r.service.Watch(cli.NewLogger(a.Err, cfg.LogFormat, cfg.LogLevel))
	libraryLog(r.log)
	if err := r.service.AbortOnCrash(a.Getenv("GOTRACEBACK") == "crash"); err != nil {
		r.log.Warn("core files cannot be turned off, so the node may not be restarted after a crash", "error", err)
	}
	var restarted time.Time
	for {
		damaged, err := r.run(ctx)
		if damaged == nil || time.Since(restarted) < damageRestartGap {
			return err
		}
		r.log.Warn("the node starts again to check its data directory")
		restarted = time.Now()
		if closing := damaged.Close(ctx); closing != nil {
			// Closing is expected to fail after the node's store has failed, so log the error only at debug level.
			r.log.Debug("the damaged node was not closed cleanly", "error", closing)
		}
	}
}

// damageRestartGap is the minimum time between two in-process restarts after a damaged file. If damage recurs sooner,
// the process exits, so that its supervisor sees the problem.
const damageRestartGap = time.Minute

// checkPaths returns an error for each setting whose path the systemd unit does not let the node write.
func (r *runner) checkPaths() error {
	var problems []error
	check := func(setting, path, dir string) {
		if path != "" {
			problems = append(problems, r.service.CheckWritable(setting, path, dir))
		}
	}
	check("data-dir", r.cfg.DataDir, r.cfg.DataDir)
	check("credentials-dir", r.cfg.CredentialsDir, r.cfg.CredentialsDir)
	if to := r.cfg.BackupTo; !strings.HasPrefix(to, "s3://") {
		check("backup-to", to, to)
	}
	if file := r.cfg.AuditLog; file != "stderr" && !strings.HasPrefix(file, "/dev/") {
		check("audit-log", file, filepath.Dir(file))
	}
	return errors.Join(problems...)
}

// run starts a node and runs it until it stops. If it stops because of a damaged file, run also returns the node, still
// open.
func (r *runner) run(ctx context.Context) (damaged *server.Node, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.service.Starting()

	type opened struct {
		node *server.Node
		err  error
	}
	starting := make(chan opened, 1)
	go func() {
		n, err := server.Open(ctx, r.cfg, r.log)
		starting <- opened{n, err}
	}()
	var node *server.Node
	select {
	case o := <-starting:
		if errors.Is(o.err, apierr.ErrRemoved) && r.service.Supervised() {
			// A removed node cannot start again. A usage error exits with 2, after which systemd does not restart it.
			return nil, &cli.UsageError{Err: startError(o.err)}
		}
		if o.err != nil {
			return nil, startError(o.err)
		}
		node = o.node
	case <-r.stops:
		cancel()
		o := <-starting
		if o.node == nil {
			return nil, nil
		}
		return nil, r.stop(o.node)
	}
	if err := r.ready(node); err != nil {
		return nil, errors.Join(err, r.stop(node))
	}
	r.service.Ready()
	for {
		select {
		case <-r.reloads:
			r.log.Info("reloading on SIGHUP")
			node.Reload()
		case <-r.stops:
			return nil, r.stop(node)
		case <-ctx.Done():
			return nil, r.stop(node)
		case err := <-node.Failed():
			// Fail-stop: closing would write to the store that has just failed. The next start recovers the state from
			// the log.
			if node.Damaged() {
				damaged = node
			}
			return damaged, fmt.Errorf("the node had to stop: %w", err)
		}
	}
}

func startError(err error) error {
	if errors.Is(err, apierr.ErrConfig) {
		return configError(err)
	}
	return fmt.Errorf("the node did not start: %w", err)
}

// stop drains and closes a node. A second signal makes it return without waiting.
func (r *runner) stop(n *server.Node) error {
	r.service.Stopping()
	closed := make(chan error, 1)
	go func() { closed <- n.Close(context.Background()) }()
	select {
	case err := <-closed:
		return err
	case <-r.stops:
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

// errSecondSignal is the result of a shutdown that a second signal cut short.
const errSecondSignal = cli.SignalError(
	"stopped at once by a second signal; requests in flight become UNKNOWN at the next start")
