package outboxrelay

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sealane/sealane/internal/base/wait"
)

// probeWait is how long a test NOTIFY may take before the connection is reported as unable to listen.
const probeWait = 3 * time.Second

// followCommits calls committed after commits that add rows, until the context ends.
func (r *Relay) followCommits(ctx context.Context, home string, committed func()) {
	noNotifications := sync.OnceFunc(func() {
		r.log.Warn("outbox notifications do not arrive, as behind a connection pooler in transaction mode; "+
			"rows are found by polling", "poll_interval", r.options.PollInterval)
	})
	for ; ctx.Err() == nil; wait.Idle(ctx, nil, time.Second) {
		r.databaseFailed(ctx, r.db.listen(ctx, home, committed, noNotifications))
	}
}

// listen calls notified after commits that add rows, and noNotifications if the connection cannot receive
// notifications. The connection also announces the relay's namespace. listen returns nil when the context ends or the
// connections are replaced.
func (d *Database) listen(ctx context.Context, home string, notified, noNotifications func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d.mu.Lock()
	d.endListen = cancel
	d.mu.Unlock()
	err := d.awaitNotifications(ctx, home, notified, noNotifications)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (d *Database) awaitNotifications(ctx context.Context, home string, notified, noNotifications func()) error {
	conn, err := pgx.ConnectConfig(ctx, d.pool.Config().ConnConfig)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := d.awaitProbe(ctx, conn, noNotifications); err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, announce, home); err != nil {
		return err
	}
	// A silent loss of the connection is left to TCP keep-alives; polling covers the gap.
	_, err = conn.Exec(ctx, "LISTEN sealane_outbox")
	for err == nil {
		notified() // the first call covers commits from before LISTEN
		_, err = conn.WaitForNotification(ctx)
	}
	return err
}

// awaitProbe returns once a connection is known to get notifications.
//
// A connection pooler in transaction mode accepts LISTEN and then lends the session to its other clients, which would
// get a notification for every commit. The probe therefore uses a channel of its own.
func (d *Database) awaitProbe(ctx context.Context, conn *pgx.Conn, noNotifications func()) error {
	var pid uint32
	if err := conn.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&pid); err != nil {
		return err
	}
	// A direct connection: a pooler would have announced an invented process ID when connecting.
	if pid == conn.PgConn().PID() {
		return nil
	}
	if _, err := conn.Exec(ctx, "LISTEN sealane_outbox_probe"); err != nil {
		return err
	}
	if _, err := d.exec(ctx, "NOTIFY sealane_outbox_probe"); err != nil {
		return err
	}
	defer time.AfterFunc(probeWait, noNotifications).Stop()
	_, err := conn.WaitForNotification(ctx)
	return err
}
