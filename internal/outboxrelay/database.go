package outboxrelay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	connectTimeout = 10 * time.Second
	queryTimeout   = 30 * time.Second
	// stopGrace limits each wait for the database while a relay is stopping.
	stopGrace = 2 * time.Second
	// reconnectEvery is the minimum interval between two resets of the connection pool.
	reconnectEvery = time.Second
)

// errConnectionString does not quote the connection string, because in a malformed one any part may be the password.
var errConnectionString = errors.New("is not a PostgreSQL connection string: want " +
	"postgres://user:password@host:port/database, with special characters percent-encoded, or keyword=value pairs")

var errNoTable = errors.New("the database has no table sealane_outbox; `sealane outbox init` creates it")

// Database is a PostgreSQL database with an outbox table.
type Database struct {
	pool *pgxpool.Pool

	mu          sync.Mutex
	reconnected time.Time
	endListen   context.CancelFunc // ends the connection that waits for notifications; may be nil
}

// Parse parses and checks a connection string. Its errors continue a sentence that begins with the setting's name.
func Parse(connection string) (*pgxpool.Config, error) {
	cfg, err := pgxpool.ParseConfig(connection)
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("names a file that cannot be read: %w", file)
	}
	if err != nil || misplacedPassword(&cfg.ConnConfig.Config) {
		return nil, errConnectionString
	}
	return cfg, nil
}

// Open returns a Database for a connection string. It does not connect yet, so its only errors are those of Parse.
func Open(connection string) (*Database, error) {
	cfg, err := Parse(connection)
	if err != nil {
		return nil, err
	}
	c := cfg.ConnConfig
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, connectTimeout)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "sealane-outbox")
	c.RuntimeParams["client_encoding"] = "UTF8"
	// Do not cache prepared statements: a plan made while the table was small would scan all of a later backlog.
	c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	// Given several servers, pgx uses the first that answers, which after a failover may be a standby. Require a
	// writable one.
	otherServer := func(f *pgconn.FallbackConfig) bool { return f.Host != c.Host || f.Port != c.Port }
	if c.ValidateConnect == nil && slices.ContainsFunc(c.Fallbacks, otherServer) {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		return nil, errConnectionString
	}
	return &Database{pool: pool}, nil
}

// misplacedPassword reports whether a missing escape or value moved the password into a field that errors quote.
func misplacedPassword(c *pgconn.Config) bool {
	quoted := c.Host + c.Database
	for _, fallback := range c.Fallbacks {
		quoted += fallback.Host
	}
	for name := range c.RuntimeParams {
		quoted += name
	}
	return strings.Contains(quoted, "@") || strings.Contains(strings.ToLower(quoted+c.User), "password=")
}

// Close closes the connections. It waits at most stopGrace, and leaves connections to an unresponsive server to time
// out.
func (d *Database) Close() {
	closed := make(chan struct{})
	go func() {
		d.pool.Close()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(stopGrace):
	}
}

// readCommitted overrides the default isolation of the database or role for one transaction. At SERIALIZABLE, the
// relay's scans would abort the application's transactions. At REPEATABLE READ too, a statement fails if another relay
// has just changed one of its rows.
//
// A setting of the session would not hold behind a connection pooler. SET TRANSACTION means the same as this statement,
// but without BEGIN it makes PostgreSQL log a warning each time.
const readCommitted = `SET transaction_isolation = 'read committed'`

// useIndexes makes the planner walk indexes for the rest of a transaction. A queue's statistics are wrong whenever a
// backlog is new, and the planner would then read or sort all of it for each batch.
const useIndexes = `SELECT set_config(name, 'off', true)
FROM unnest('{enable_seqscan,enable_bitmapscan,enable_sort,enable_hashjoin,enable_mergejoin,jit}'::text[]) name`

// run executes a statement in one transaction and one round trip.
func (d *Database) run(ctx context.Context, read func(pgx.Rows) error, sql string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var b pgx.Batch
	b.Queue(readCommitted) // PostgreSQL accepts it only before the first query of a transaction
	b.Queue(useIndexes)
	b.Queue(sql, args...).Query(read)
	err := d.pool.SendBatch(ctx, &b).Close()
	if err != nil && !undecodable(err) && !errors.Is(err, context.Canceled) {
		d.reconnect()
	}
	return explain(err)
}

// reconnect replaces all connections; those in use finish their statements first. A session keeps the settings that it
// began with, and stays with a server that has become a standby. On an old connection, an error could therefore persist
// after its cause has been fixed.
func (d *Database) reconnect() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.reconnected) < reconnectEvery {
		return
	}
	d.reconnected = time.Now()
	d.pool.Reset()
	if d.endListen != nil {
		d.endListen()
	}
}

// checkWritable fails if the relay could not change the table. It changes no row, so PostgreSQL writes nothing.
func (d *Database) checkWritable(ctx context.Context) error {
	_, err := d.exec(ctx, `
WITH deleted AS (DELETE FROM sealane_outbox WHERE false) UPDATE sealane_outbox SET tries = tries WHERE false`)
	return err
}

// exec runs a statement and returns the number of rows that it changed.
func (d *Database) exec(ctx context.Context, sql string, args ...any) (changed int64, err error) {
	err = d.run(ctx, func(rows pgx.Rows) error {
		rows.Close()
		changed = rows.CommandTag().RowsAffected()
		return rows.Err()
	}, sql, args...)
	return changed, err
}

// query scans each row into the exported fields of a T, by position.
func query[T any](ctx context.Context, d *Database, sql string, args ...any) ([]T, error) {
	var out []T
	err := d.run(ctx, func(rows pgx.Rows) (err error) {
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	}, sql, args...)
	if err != nil {
		return nil, err
	}
	return out, nil
}

func explain(err error) error {
	const undefinedTable = "42P01"
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == undefinedTable {
		return errNoTable
	}
	return err
}
