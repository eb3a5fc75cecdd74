//go:build linux

package outbox

import (
	"regexp"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/testwait"
)

// recordIsolation notes the isolation level of each statement that changes the outbox's rows.
const recordIsolation = `
CREATE TABLE levels (operation text, level text);
CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO levels VALUES (TG_OP, current_setting('transaction_isolation'));
  RETURN NULL;
END $$;
CREATE TRIGGER record AFTER UPDATE OR DELETE ON sealane_outbox FOR EACH STATEMENT EXECUTE FUNCTION record()`

// misplacedSet matches a warning that each statement of a relay would add to the log, which all tests share.
var misplacedSet = regexp.MustCompile(`SET \w+ can only be used in transaction blocks`)

func (f *fixture) text(query string) (value string) {
	f.t.Helper()
	check(f.t, f.db.QueryRow(f.t.Context(), query).Scan(&value))
	return value
}

func (f *fixture) beginAt(level pgx.TxIsoLevel) pgx.Tx {
	f.t.Helper()
	conn, err := pgx.ConnectConfig(f.t.Context(), f.db.Config().ConnConfig)
	check(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close(f.t.Context()) })
	tx, err := conn.BeginTx(f.t.Context(), pgx.TxOptions{IsoLevel: level})
	check(f.t, err)
	return tx
}

func TestRelayAndCommandsSetTheirOwnIsolation(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ owner, level, pooler string }{
		"database":         {"DATABASE", "serializable", ""},
		"role":             {"ROLE app IN DATABASE", "repeatable read", ""},
		"transaction pool": {"ROLE app IN DATABASE", "serializable", "transaction"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t).startNode()
			f.exec(recordIsolation)
			database := f.db.Config().ConnConfig.Database
			// The test's own session is older than this setting, and stays at READ COMMITTED.
			f.exec("ALTER " + c.owner + " " + database + " SET default_transaction_isolation = '" + c.level + "'")
			if c.pooler != "" {
				f.usePooler(c.pooler, 1)
			}
			// PostgreSQL keeps the predicate locks of a serializable transaction while an overlapping one is open.
			application := f.beginAt(pgx.Serializable)
			_, err := outbox.Insert(t.Context(), application, order("a", "late"))
			check(t, err)

			stop := f.startRelay(outboxrelay.Options{PollInterval: quickly.PollInterval, Retention: time.Second}, nil)
			f.fill(30, mixedKeys)
			f.awaitRows(0, "true")
			f.cli(0, "outbox status")
			f.cli(0, "outbox retry --all")
			stop()

			levels := f.text("SELECT string_agg(DISTINCT operation || ' ' || level, ', ') FROM levels")
			if levels != "DELETE read committed, UPDATE read committed" {
				t.Errorf("the table was changed by %s", levels)
			}
			locks := f.text(`SELECT count(*)::text FROM pg_locks JOIN pg_database d ON d.oid = database
				WHERE mode = 'SIReadLock' AND datname = current_database()`)
			if locks != "0" {
				t.Errorf("%s predicate locks can abort the application's transactions", locks)
			}
			check(t, application.Commit(t.Context()))
			if warning := misplacedSet.FindString(f.postgres.Output()); warning != "" {
				t.Errorf("PostgreSQL logs %s", warning)
			}

			// Behind the pooler, this is the session that the relay has used.
			f.connect(f.url)
			if level := f.text("SHOW transaction_isolation"); level != c.level {
				t.Errorf("the next client of the database gets %s", level)
			}
		})
	}
}

// Two instances of an application start at once, and the second takes its snapshot before the table exists.
func TestSchemaRunsTwiceAtOnceAtEachIsolation(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, level := range []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable} {
		f.exec("DROP TABLE sealane_outbox; DROP FUNCTION sealane_outbox_notify")
		first, second := f.beginAt(level), f.beginAt(level)
		_, err := first.Exec(t.Context(), outbox.Schema())
		check(t, err)
		result := make(chan error, 1)
		go func() {
			// A migration tool may have looked for the table, which leaves its absence in the session's cache.
			_, err := second.Exec(t.Context(), "SELECT to_regclass('sealane_outbox');"+outbox.Schema())
			result <- err
		}()
		testwait.Until(t, "the second instance to wait", func() bool {
			return f.text(`SELECT count(*)::text FROM pg_stat_activity
				WHERE wait_event = 'advisory' AND datname = current_database()`) == "1"
		})
		check(t, first.Commit(t.Context()))
		if err := <-result; err != nil {
			t.Fatalf("%s: %v", level, err)
		}
		check(t, second.Commit(t.Context()))
	}
}
