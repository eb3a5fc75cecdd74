package outboxrelay

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/outbox"
)

// lockNotAvailable is PostgreSQL's code for a lock timeout.
const lockNotAvailable = "55P03"

// laterIndexes are the name and the definition of each index that outbox.Schema leaves out for a large table.
var laterIndexes = regexp.MustCompile(`CREATE INDEX IF NOT EXISTS (\w+) ([^;]+)`).
	FindAllStringSubmatch(outbox.Schema(), -1)

func indexNames() (names []string) {
	for _, index := range laterIndexes {
		names = append(names, index[1])
	}
	return names
}

// RecordStatement returns the statement that gives the rows without a namespace to one. As the column's default, the
// name also hides new rows from relays of release 0.13 and earlier.
func RecordStatement(namespace string) (string, error) {
	if !catalog.ValidObjectName(namespace) {
		return "", fmt.Errorf("namespace is %.64q, want %s", namespace, catalog.ObjectNameRule)
	}
	return fmt.Sprintf("ALTER TABLE sealane_outbox ALTER COLUMN namespace SET DEFAULT '%s';\n", namespace), nil
}

// Init creates the table or brings it up to date, and records a namespace unless that is empty. No step makes inserts
// wait for long. It may be interrupted and run again.
func (d *Database) Init(ctx context.Context, namespace string, progress func(string)) error {
	var warning *pgconn.Notice
	config := d.pool.Config().ConnConfig
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if n.SeverityUnlocalized == "WARNING" {
			warning = n
		}
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var f form
	for !f.Current {
		if _, err := conn.Exec(ctx, readCommitted+";"+outbox.Schema()); err != nil {
			return err
		}
		if f, err = d.readForm(ctx); err != nil {
			return err
		}
		switch {
		case f.Current:
		case warning == nil:
			return errors.New("sealane_outbox was not brought up to date; run this as the table's owner")
		case warning.Code != lockNotAvailable:
			return errors.New(warning.Message)
		default:
			progress(waitingForLock)
		}
	}
	if !f.Indexed {
		if err := buildIndexes(ctx, conn, progress); err != nil {
			return err
		}
	}
	if namespace == "" || namespace == f.Recorded {
		return nil
	}
	return record(ctx, conn, namespace, progress)
}

const waitingForLock = "waiting for a long transaction that uses sealane_outbox; inserts go on"

func buildIndexes(ctx context.Context, conn *pgx.Conn, progress func(string)) error {
	for _, index := range laterIndexes {
		name, definition := index[1], index[2]
		var valid bool
		const isValid = `SELECT EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass($1) AND indisvalid)`
		if err := conn.QueryRow(ctx, isValid, name).Scan(&valid); err != nil {
			return err
		}
		if valid {
			continue
		}
		progress("building the index " + name + "; inserts go on")
		// An interrupted build leaves an invalid index behind.
		if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY IF EXISTS "+name); err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, "CREATE INDEX CONCURRENTLY "+name+" "+definition); err != nil {
			return err
		}
	}
	return nil
}

// record runs RecordStatement. Inserts queue behind its wait for the table's lock, so it waits briefly and repeatedly.
func record(ctx context.Context, conn *pgx.Conn, namespace string, progress func(string)) error {
	const lockPause = 400 * time.Millisecond
	// The first lock stops autovacuum, and no insert.
	const lock = "DO $$BEGIN LOCK sealane_outbox IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = %d; END$$; %s"
	statement, err := RecordStatement(namespace)
	if err != nil {
		return err
	}
	try := 0
	return wait.Retry(ctx, wait.Backoff{First: lockPause, Longest: lockPause}, func() (bool, error) {
		try++
		_, err := conn.Exec(ctx, fmt.Sprintf(lock, 40*min(try, 15), statement))
		e, ok := errors.AsType[*pgconn.PgError](err)
		locked := ok && e.Code == lockNotAvailable
		if locked && try%10 == 0 {
			progress(waitingForLock)
		}
		return locked, err
	})
}
