package outboxrelay

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/outbox"
)

// PostgreSQL's codes for a statement that another session has got in the way of.
const (
	lockNotAvailable = "55P03"
	deadlockDetected = "40P01"
	duplicateIndex   = "42P07"
	// Two sessions that change one row of PostgreSQL's catalog at once get no code of their own.
	internalError = "XX000"
)

// maxInternalErrors ends the tries of an init whose internal errors have another cause than a second session.
const maxInternalErrors = 5

// lockPause is the time for which inserts go on between two waits for a lock.
var lockPause = wait.Backoff{First: 400 * time.Millisecond, Longest: 400 * time.Millisecond}

// laterIndexes are the name and the definition of each index that outbox.Schema leaves out for a large table.
var laterIndexes = regexp.MustCompile(`CREATE INDEX IF NOT EXISTS (\w+) ([^;]+)`).
	FindAllStringSubmatch(outbox.Schema(), -1)

func indexNames() (names []string) {
	for _, index := range laterIndexes {
		names = append(names, index[1])
	}
	return names
}

// requireCurrent follows outbox.Schema, which only warns. A migration tool would otherwise record a success.
const requireCurrent = `DO $$
BEGIN
  IF NOT EXISTS (
    SELECT FROM pg_attribute JOIN pg_class t ON t.oid = attrelid JOIN pg_class state USING (relnamespace)
    WHERE t.oid = 'sealane_outbox'::regclass AND attname = 'published_event_id'
      AND state.relname = 'sealane_outbox_state'
  ) THEN
    RAISE 'sealane_outbox was not brought up to date; '
      'the warning before this error, or "sealane outbox init", says why';
  END IF;
END $$;
`

// InitScript returns the SQL that creates the table or brings it up to date, and fails if it cannot. Unless
// subscribersReady is set, it refuses a table that a logical publication includes.
func InitScript(subscribersReady bool) string {
	const declaration = "subscribers_ready CONSTANT boolean := "
	schema := strings.Replace(outbox.Schema(), declaration+"false", fmt.Sprint(declaration, subscribersReady), 1)
	return schema + requireCurrent
}

// RecordStatement returns the statement that gives the rows without a namespace to one. As the column's default, the
// name also hides new rows from relays of release 0.13 and earlier.
func RecordStatement(namespace string) (string, error) {
	if !catalog.ValidObjectName(namespace) {
		return "", fmt.Errorf("namespace is %.64q, want %s", namespace, catalog.ObjectNameRule)
	}
	return fmt.Sprintf("ALTER TABLE sealane_outbox ALTER COLUMN namespace SET DEFAULT '%s';\n", namespace), nil
}

// InitOptions are the options of Init.
type InitOptions struct {
	Namespace        string       // is recorded, unless it is empty
	SubscribersReady bool         // see InitScript
	Progress         func(string) // gets each slow step, and each warning
}

// migration is one run of Init.
type migration struct {
	InitOptions
	conn           *pgx.Conn
	refusal        *pgconn.Notice // why outbox.Schema has left the table as it was
	internalErrors int
}

// Init creates the table or brings it up to date. No step makes inserts wait for long. It may be interrupted and run
// again.
func (d *Database) Init(ctx context.Context, o InitOptions) (err error) {
	m := &migration{InitOptions: o}
	config := d.pool.Config().ConnConfig
	config.OnNotice = m.onNotice
	if m.conn, err = pgx.ConnectConfig(ctx, config); err != nil {
		return err
	}
	defer m.conn.Close(ctx)
	if err := m.upgrade(ctx); err != nil {
		return err
	}
	for _, index := range laterIndexes {
		if err := m.buildIndex(ctx, index[1], index[2]); err != nil {
			return fmt.Errorf("build the index %s: %w", index[1], err)
		}
	}
	if o.Namespace == "" {
		return nil
	}
	return m.record(ctx)
}

func (m *migration) onNotice(_ *pgconn.PgConn, n *pgconn.Notice) {
	switch {
	case n.SeverityUnlocalized != "WARNING":
	case n.TableName == "sealane_outbox": // only a refusal names the table
		m.refusal = n
	default:
		m.Progress("warning: " + n.Message)
	}
}

// liftTimeouts lifts the role's timeouts, which are meant for the application's statements. Its argument says whether
// that ends with the transaction.
const liftTimeouts = `SELECT set_config(name, '0', %t) FROM pg_settings
WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout')`

// exec runs SQL as it is. Conn.Exec would refuse to if standard_conforming_strings is off.
func (m *migration) exec(ctx context.Context, sql string) error {
	return m.conn.PgConn().Exec(ctx, sql).Close()
}

// transact runs statements in one transaction and one round trip. It leaves no setting behind in a pooler's session.
func (m *migration) transact(ctx context.Context, sql string) error {
	return m.exec(ctx, readCommitted+";"+fmt.Sprintf(liftTimeouts, true)+";"+sql)
}

func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, e.Code)
}

// mayHaveCollided reports whether a statement is worth repeating because another session, such as a second init or a
// GRANT, may have changed the catalog at the same time.
func (m *migration) mayHaveCollided(err error) bool {
	if !hasCode(err, internalError) {
		return false
	}
	m.internalErrors++
	return m.internalErrors <= maxInternalErrors
}

const waitingForLock = "waiting for a long transaction that uses sealane_outbox; inserts go on"

func (m *migration) upgrade(ctx context.Context) error {
	return wait.Retry(ctx, lockPause, func() (bool, error) {
		m.refusal = nil
		err := m.transact(ctx, InitScript(m.SubscribersReady))
		if m.refusal == nil {
			return m.mayHaveCollided(err), err
		}
		locked := m.refusal.Code == lockNotAvailable || m.refusal.Code == deadlockDetected
		if locked {
			m.Progress(waitingForLock)
		}
		return locked || m.mayHaveCollided((*pgconn.PgError)(m.refusal)), errors.New(m.refusal.Message)
	})
}

// indexState finds the index $1 in the table's own schema. A pooler shows itself by giving its clients another process
// ID than the server's, which is $2.
const indexState = `
SELECT name, EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass(name) AND indisvalid),
  EXISTS (
    SELECT FROM pg_stat_progress_create_index JOIN pg_locks USING (pid)
    WHERE datname = current_database() AND relation = c.oid),
  pg_backend_pid() <> $2::bigint
FROM pg_class c, format('%s.%s', relnamespace::regnamespace, $1::text) name WHERE oid = 'sealane_outbox'::regclass`

// buildIndex builds an index while inserts go on. Another init, or the session of an interrupted one, may be building
// one too. Waiting for that session's lock would deadlock, so this polls.
func (m *migration) buildIndex(ctx context.Context, name, definition string) error {
	announced := false
	return wait.Retry(ctx, lockPause, func() (bool, error) {
		var qualified string
		var valid, busy, pooled bool
		row := m.conn.QueryRow(ctx, indexState, name, m.conn.PgConn().PID())
		if err := row.Scan(&qualified, &valid, &busy, &pooled); err != nil || valid {
			return false, err
		}
		if !announced {
			m.Progress("building the index " + name + "; inserts go on")
			announced = true
		}
		if busy {
			return true, errors.New("another session is building an index")
		}
		// A concurrent build cannot share a transaction with a setting, and a pooler would pass the setting of a
		// session on to the application.
		if !pooled {
			if err := m.exec(ctx, fmt.Sprintf(liftTimeouts, false)); err != nil {
				return false, err
			}
		}
		// An interrupted build leaves an invalid index behind.
		err := m.exec(ctx, "DROP INDEX CONCURRENTLY IF EXISTS "+qualified)
		if err == nil {
			err = m.exec(ctx, "CREATE INDEX CONCURRENTLY "+name+" "+definition)
		}
		again := hasCode(err, deadlockDetected, duplicateIndex) || m.mayHaveCollided(err)
		if err != nil && pooled {
			err = fmt.Errorf("%w; run this again without the connection pooler, "+
				"behind which the role's timeouts apply", err)
		}
		return again, err
	})
}

// record runs RecordStatement. Inserts queue behind its wait for the table's lock, so it waits briefly and repeatedly.
func (m *migration) record(ctx context.Context) error {
	const isRecorded = `SELECT EXISTS (
  SELECT FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
  WHERE adrelid = 'sealane_outbox'::regclass AND attname = 'namespace'
    AND starts_with(pg_get_expr(adbin, adrelid), quote_literal($1::text) || '::'))`
	// The first lock stops autovacuum, and no insert.
	const lock = "DO $$BEGIN LOCK sealane_outbox IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = %d; END$$; %s"
	statement, err := RecordStatement(m.Namespace)
	if err != nil {
		return err
	}
	var recorded bool
	if err := m.conn.QueryRow(ctx, isRecorded, m.Namespace).Scan(&recorded); err != nil || recorded {
		return err
	}
	try := 0
	return wait.Retry(ctx, lockPause, func() (bool, error) {
		try++
		err := m.transact(ctx, fmt.Sprintf(lock, 40*min(try, 15), statement))
		locked := hasCode(err, lockNotAvailable, deadlockDetected)
		if locked && try%10 == 0 {
			m.Progress(waitingForLock)
		}
		return locked || m.mayHaveCollided(err), err
	})
}
