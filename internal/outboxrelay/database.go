package outboxrelay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/sealane/sealane/outbox"
)

const (
	connectTimeout = 10 * time.Second
	queryTimeout   = 30 * time.Second
	// stopGrace bounds each wait of a stopping relay for the database.
	stopGrace = 2 * time.Second
)

// errConnectionString quotes nothing: in a malformed string, any part may be the password.
var errConnectionString = errors.New("is not a PostgreSQL connection string: want " +
	"postgres://user:password@host:port/database, with special characters percent-encoded, or keyword=value pairs")

// Database is a PostgreSQL database with an outbox table.
type Database struct{ pool *pgxpool.Pool }

// Parse checks a connection string. The caller puts the setting's name before an error.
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

// Open does not connect yet, so it fails only as Parse does.
func Open(connection string) (*Database, error) {
	cfg, err := Parse(connection)
	if err != nil {
		return nil, err
	}
	c := cfg.ConnConfig
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, connectTimeout)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "sealane-outbox")
	c.RuntimeParams["client_encoding"] = "UTF8"
	// A plan that was prepared while the table was small would scan all of a later backlog.
	c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		return nil, errConnectionString
	}
	return &Database{pool}, nil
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

// Close closes the connections. Those to a server that does not answer are left to time out.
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

// Init creates the table unless it exists.
func (d *Database) Init(ctx context.Context) error {
	_, err := d.exec(ctx, outbox.Schema())
	return err
}

// useIndexes makes the planner walk indexes for the rest of a transaction. A queue's statistics are wrong whenever a
// backlog is new, and the planner would then read or sort all of it for each batch.
const useIndexes = `SELECT set_config(name, 'off', true)
FROM unnest('{enable_seqscan,enable_bitmapscan,enable_sort,enable_hashjoin,enable_mergejoin,jit}'::text[]) name`

// run executes a statement in one transaction and one round trip.
func (d *Database) run(ctx context.Context, read func(pgx.Rows) error, sql string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var b pgx.Batch
	b.Queue(useIndexes)
	b.Queue(sql, args...).Query(read)
	return explain(d.pool.SendBatch(ctx, &b).Close())
}

// exec returns the number of rows that a statement changed.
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
		return errors.New("the database has no table sealane_outbox; `sealane outbox init` creates it")
	}
	return err
}

// listen calls notified after commits that add rows, until the connection fails or the context ends.
func (d *Database) listen(ctx context.Context, notified func()) error {
	conn, err := pgx.ConnectConfig(ctx, d.pool.Config().ConnConfig)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	// A silent loss of the connection is left to TCP keep-alives; polling covers the gap.
	_, err = conn.Exec(ctx, "LISTEN sealane_outbox")
	for err == nil {
		notified() // the first time, for what was committed while nobody listened
		_, err = conn.WaitForNotification(ctx)
	}
	return err
}
