//go:build linux

package outbox

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
)

// useReleasedSchema replaces the table with one as the release of data format 8 creates it.
func (f *fixture) useReleasedSchema() {
	schema, err := os.ReadFile("testdata/schema-8.sql")
	check(f.t, err)
	f.exec("DROP TABLE sealane_outbox")
	f.exec(string(schema))
}

func (f *fixture) triggerSource() (source string) {
	query := "SELECT prosrc FROM pg_proc WHERE proname = 'sealane_outbox_notify'"
	check(f.t, f.db.QueryRow(f.t.Context(), query).Scan(&source))
	return source
}

func TestTableOfARelease(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	current := f.triggerSource()
	f.useReleasedSchema()
	released := f.triggerSource()
	f.startRelay(outboxrelay.Options{}, nil)
	f.fill(30, mixedKeys)
	f.audit()

	// Applications run the schema at every start, also with a role that does not own the table.
	tx := f.begin()
	_, err := tx.Exec(t.Context(), "CREATE ROLE stranger; SET LOCAL ROLE stranger;"+outbox.Schema())
	check(t, err)
	check(t, tx.Rollback(t.Context()))

	f.cli(0, "outbox init")
	if got := f.triggerSource(); got != current || got == released {
		t.Errorf("init left the trigger function at %s", got)
	}
	f.fill(30, mixedKeys)
	f.audit()

	edited := strings.Replace(released, "NOTIFY", "NOTIFY audit; NOTIFY", 1)
	f.exec("CREATE OR REPLACE FUNCTION sealane_outbox_notify() RETURNS trigger LANGUAGE plpgsql AS '" + edited + "'")
	f.cli(0, "outbox init")
	if got := f.triggerSource(); got != edited {
		t.Errorf("init replaced an edited function with %s", got)
	}
}

// An open transaction must neither collect locks nor keep later ones from notifying.
func TestLongTransactionSilencesNoOther(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	listener, err := pgx.Connect(t.Context(), f.url)
	check(t, err)
	defer listener.Close(t.Context())
	_, err = listener.Exec(t.Context(), "LISTEN sealane_outbox")
	check(t, err)
	long := f.begin(order("a", "1"))
	f.exec("SELECT pg_sleep(0.11)") // into the next tenth of a second
	_, err = outbox.Insert(t.Context(), long, order("a", "2"))
	check(t, err)
	f.commit(order("b", "1"))
	f.awaitRows(1, `1 = (SELECT count(*) FROM pg_locks l JOIN pg_database d ON d.oid = l.database
		WHERE locktype = 'advisory' AND datname = current_database())`)
	_, err = listener.WaitForNotification(t.Context())
	check(t, err)
}

// BenchmarkWriters measures what the trigger costs 32 writers that commit one row each, with fsync. No relay runs.
func BenchmarkWriters(b *testing.B) {
	p := initPostgres(b, "writers")
	p.Start(b, "--fsync=on")
	b.Cleanup(p.Crash)
	for _, trigger := range []string{"off", "default", "every-commit"} {
		b.Run("trigger="+trigger, func(b *testing.B) {
			f := newFixtureOn(b, p)
			switch trigger {
			case "off":
				f.exec("ALTER TABLE sealane_outbox DISABLE TRIGGER sealane_outbox_notify")
			case "every-commit":
				f.useReleasedSchema()
			}
			var conns []*pgx.Conn
			for range 32 {
				conn, err := pgx.Connect(b.Context(), f.url)
				check(b, err)
				defer conn.Close(b.Context())
				conns = append(conns, conn)
			}
			b.ResetTimer()
			var begun atomic.Int64
			var writers errgroup.Group
			for i, conn := range conns {
				writers.Go(func() (err error) {
					for err == nil && begun.Add(1) <= int64(b.N) {
						err = pgx.BeginFunc(b.Context(), conn, func(tx pgx.Tx) error {
							_, err := outbox.Insert(b.Context(), tx, order(fmt.Sprint(i), "payload"))
							return err
						})
					}
					return err
				})
			}
			check(b, writers.Wait())
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "commits/s")
		})
	}
}
