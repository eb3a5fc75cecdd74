//go:build linux

package outbox

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/sdks"
	"github.com/sealane/sealane/test/support/testscale"
)

// TestLibraryVersions runs the clients with the oldest and the newest version of each library that the manual names.
func TestLibraryVersions(t *testing.T) {
	testscale.OnlyFull(t, "it needs two more sets of libraries, and starts Celery")
	base := sdks.Install(t)
	everySet := []string{"pg", "pg-wrapper", "pg-autocommit", "knex", "postgres.js", "neon", "typeorm", "pg-promise"}
	for _, set := range []struct {
		name        string
		nodeDrivers []string
		goModules   string
	}{
		{
			"oldest", everySet,
			"gorm.io/gorm@v1.25.0 gorm.io/driver/postgres@v1.5.0 github.com/jmoiron/sqlx@v1.3.1 github.com/lib/pq@v1.10.0",
		},
		{
			"newest", append(everySet, "postgres.js-reserved"),
			"gorm.io/gorm@v1.31.2 gorm.io/driver/postgres@v1.6.3 github.com/jmoiron/sqlx@v1.4.0 github.com/lib/pq@v1.12.3",
		},
	} {
		t.Run(set.name, func(t *testing.T) {
			site := withLibraries(t, base, set.name)
			t.Run("go-libraries", func(t *testing.T) { insertThroughGoLibraries(t, set.goModules) })
			t.Run("node-drivers", func(t *testing.T) { insertThroughNodeDrivers(t, site, set.nodeDrivers...) })
			t.Run("python-libraries", func(t *testing.T) { insertThroughPythonLibraries(t, site, "psycopg2") })
			t.Run("sqlalchemy", func(t *testing.T) { insertThroughSessions(t, site) })
			t.Run("celery", func(t *testing.T) { runUnderCelery(t, site) })
		})
	}
}

// withLibraries returns a site inside base, whose programs import a set of libraries that the script install provides.
func withLibraries(t *testing.T, base *sdks.Site, set string) *sdks.Site {
	site := *base
	site.Python = programs.Find(t, "outbox-"+set)
	site.Dir = filepath.Join(base.Dir, set)
	check(t, os.Mkdir(site.Dir, 0o700))
	modules := filepath.Join(filepath.Dir(site.Python), ".outbox-"+set, "node_modules")
	check(t, os.Symlink(modules, filepath.Join(site.Dir, "node_modules")))
	check(t, os.Symlink("../python", filepath.Join(site.Dir, "python")))
	return &site
}

// pytest prepares a file of testdata.
func pytest(t *testing.T, site *sdks.Site, file string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), site.Python, "-m", "pytest", "--quiet", "--tb=short", file)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "PYTHONPATH=" + filepath.Join(site.Dir, "python")}
	check(t, os.CopyFS(cmd.Dir, os.DirFS("testdata")))
	return cmd
}

// insertThroughNodeDrivers expects one committed row from each driver, and none of its other inserts.
func insertThroughNodeDrivers(t *testing.T, site *sdks.Site, drivers ...string) {
	f := newFixture(t)
	db, err := pgx.ParseConfig(f.url)
	check(t, err)
	args := append([]string{db.Host, db.User, db.Password, db.Database}, drivers...)
	realnode.Run(t, site.Command(t, site.Add(t, "testdata/drivers.mjs"), args...))
	f.wantOneRowEach(drivers, binaryRow)
	f.wantEachRowChanged()
}

// binaryRow describes the row that drivers.mjs and golibraries insert.
const binaryRow = `payload = '\x00ff' AND attributes = '{"a": "b?$1"}' AND headers = '{"x-tenant": "acme"}'
	AND deliver_at = '2020-01-02 03:04:05Z' AND expire_at IS NULL AND stream IS NULL`

// insertThroughGoLibraries builds its program in a module of its own, so that ours does not depend on the libraries.
func insertThroughGoLibraries(t *testing.T, modules string) {
	f := newFixture(t)
	db, err := pgx.ParseConfig(f.url)
	check(t, err)
	// lib/pq cannot read a socket from every form of URL.
	database := fmt.Sprintf("host=%s port=5432 user=%s password=%s dbname=%s sslmode=disable",
		db.Host, db.User, db.Password, db.Database)
	module := sdks.NewSite(t)
	check(t, os.CopyFS(module.Dir, os.DirFS("testdata/golibraries")))
	module.Shell(t, `go mod init shop
		cp "$1/go.sum" .
		go mod edit -require github.com/sealane/sealane@v0.0.0 -replace "github.com/sealane/sealane=$1"
		go get $2 .
		go run . "$3"`, programs.Root(t), modules, database)
	f.wantOneRowEach([]string{"gorm", "gorm with prepared statements", "sqlx with lib/pq"}, binaryRow)
	f.wantEachRowChanged()
}

// insertThroughPythonLibraries expects only the committed row of each library, with all its fields.
func insertThroughPythonLibraries(t *testing.T, site *sdks.Site, optional ...string) {
	f := newFixture(t)
	cmd := site.Command(t, site.Add(t, "testdata/libraries.py"), optional...)
	cmd.Env = append(cmd.Env, "SEALANE_OUTBOX_DATABASE="+f.url)
	realnode.Run(t, cmd)
	keys := []string{
		"psycopg", "psycopg with autocommit", "psycopg pipeline", "async psycopg", "asyncpg", "pooled asyncpg",
		"django", "django cursor", "django alias", "wrapper", "async wrapper",
		"Connection", "Connection with BEGIN", "Session", "scoped_session", "AsyncConnection", "AsyncSession",
	}
	for _, library := range optional {
		keys = append(keys, library, library+" with autocommit")
	}
	if n := f.count("ordering_key = 'refused'"); n != 0 {
		t.Errorf("%d rows were inserted outside a transaction", n)
	}
	f.wantOneRowEach(keys, `payload = convert_to('kept é''%s :p1 $1', 'UTF8') AND stream IS NULL
		AND attributes = '{"a": "b"}' AND deliver_at = '2020-01-02 03:04:05Z' AND expire_at IS NULL`)
	f.wantEachRowChanged()
}

// wantEachRowChanged checks that one row reschedules each message and one cancels it, and that no other row changes one.
func (f *fixture) wantEachRowChanged() {
	f.t.Helper()
	messages := f.count("destination IS NOT NULL")
	changed := f.count(`id IN (SELECT cancels FROM sealane_outbox WHERE deliver_at IS NULL AND expire_at IS NULL)
		AND id IN (SELECT reschedules FROM sealane_outbox
			WHERE deliver_at = '2020-02-02 03:04:05Z' AND expire_at = '2021-01-02 03:04:05Z')`)
	changes := f.count("cancels IS NOT NULL OR reschedules IS NOT NULL")
	if changed != messages || changes != 2*messages {
		f.t.Errorf("%d changes of %d messages, want 2 for each of %d", changes, changed, messages)
	}
}

// wantOneRowEach checks that each ordering key has exactly one row, and that the row meets the condition.
func (f *fixture) wantOneRowEach(keys []string, condition string) {
	f.t.Helper()
	for _, key := range keys {
		own := "ordering_key = '" + key + "'"
		all := f.count(own)
		right := f.count(own + " AND " + condition)
		if all != 1 || right != 1 {
			f.t.Errorf("%s: %d rows, of which %d are as committed; want 1 and 1", key, all, right)
		}
	}
}

func insertThroughSessions(t *testing.T, site *sdks.Site) {
	cmd := pytest(t, site, "test_sessions.py")
	cmd.Env = append(cmd.Env, "SEALANE_OUTBOX_DATABASE="+newFixture(t).url, "OTHER_DATABASE="+newFixture(t).url)
	t.Log(realnode.Run(t, cmd))
}

func runUnderCelery(t *testing.T, site *sdks.Site) {
	socket := filepath.Join(shared.dir, filepath.Base(site.Dir)+".sock")
	redis := exec.Command(programs.Find(t, "redis-server"), "--port", "0", "--unixsocket", socket, "--save", "")
	redis.Dir = t.TempDir()
	realnode.Background(t, redis).Await(t, "eady to accept connections") // versions differ in the case of the R
	cmd := pytest(t, site, "test_celery.py")
	cmd.Env = append(cmd.Env, "BROKER=redis+socket://"+socket, "SEALANE_TEST_BINARY="+programs.Sealane(t))
	t.Log(realnode.Run(t, cmd))
}
