//go:build linux

package outbox

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

const deafWarning = "notifications do not arrive"

// usePooler starts PgBouncer, and makes relays and commands connect through it.
func (f *fixture) usePooler(mode string, size int) {
	t, database := f.t, f.db.Config().ConnConfig.Database
	program := programs.Find(t, "pgbouncer")
	pooler := newPostgres(t, "pooler-"+database)
	// Round robin gives each transaction another session, which exposes any reliance on one.
	settings := fmt.Sprintf(`[databases]
%s = host=%s user=app password=%s
[pgbouncer]
unix_socket_dir = %s
listen_port = 5432
auth_type = any
pool_mode = %s
default_pool_size = %d
server_round_robin = 1
`, database, f.postgres.Dir, password, pooler.Dir, mode, size)
	if pooler.Owner != nil {
		settings += "user = nobody\n" // it starts as root, since nobody may be unable to reach the program
	}
	file := filepath.Join(pooler.Dir, "pgbouncer.ini")
	check(t, os.WriteFile(file, []byte(settings), 0o644))
	realnode.Background(t, exec.Command(program, file)).Await(t, "process up")
	f.url = pooler.url(database)
}

func TestPoolerInTransactionMode(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.usePooler("transaction", 3)
	f.exec("DROP TABLE sealane_outbox")
	f.cli(0, "outbox init")
	f.startRelay(outboxrelay.Options{}, nil)
	f.fill(300, mixedKeys)
	f.audit()
	f.log.Await(t, deafWarning)
	f.fill(300, mixedKeys)
	f.audit()
	f.cli(0, "outbox status")
	f.cli(0, "outbox retry --all")
	if log := f.log.String(); strings.Count(log, deafWarning) != 1 || strings.Contains(log, "database failed") {
		t.Error("want one warning about notifications, and no failure")
	}
}

func TestPoolerInSessionModeNotifies(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.usePooler("session", 100)
	f.startRelay(outboxrelay.Options{PollInterval: time.Hour}, nil)
	f.awaitListener()
	f.commit(order("a", "1"))
	f.audit()
}

func (f *fixture) awaitListener() {
	f.t.Helper()
	testwait.Until(f.t, "a listener", func() (found bool) {
		check(f.t, f.db.QueryRow(f.t.Context(), `SELECT EXISTS (SELECT FROM pg_stat_activity
			WHERE query = 'LISTEN sealane_outbox' AND state = 'idle' AND datname = current_database())`).Scan(&found))
		return found
	})
}
