//go:build linux

package outbox

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sealane/sealane/test/support/postgres"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testscale"
)

const password = "hunter2-secret"

// server is a PostgreSQL server in a temporary directory. It listens only on a socket there, so a restart needs no free
// port.
type server struct {
	*postgres.Server
	databases atomic.Int64
}

// shared is what all tests use. A test that stops the server must not be parallel.
var shared struct {
	sync.Mutex
	dir      string
	postgres *server

	lastRelease string // its name
	released    string // its binary; empty without the git history
}

func TestMain(m *testing.M) {
	// The tests mostly wait for polls, so more of them than there are cores can run at once.
	if err := flag.Set("test.parallel", "5"); err != nil {
		panic(err)
	}
	var err error
	if shared.dir, err = os.MkdirTemp("", "sealane-outbox-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(shared.dir)
	programs.PrepareForCheck(programs.Node, "examples/outbox")
	if testscale.InCheck() && !testing.Short() {
		names := strings.Fields(programs.MustRun("../compat/release", "names"))
		shared.lastRelease = names[len(names)-1]
		shared.released = programs.MustRun("../compat/release", "binary", shared.lastRelease)
	}
	m.Run()
	if shared.postgres != nil {
		shared.postgres.Crash()
	}
}

func releasedBinary(t testing.TB) string {
	if shared.released == "" {
		t.Skip("it runs the last release, which make check builds from the git history")
	}
	return shared.released
}

func sharedPostgres(t testing.TB) *server {
	shared.Lock()
	defer shared.Unlock()
	if shared.postgres == nil {
		shared.postgres = initPostgres(t, "pg")
	}
	if !shared.postgres.Running() {
		shared.postgres.Start(t)
	}
	return shared.postgres
}

// newPostgres makes the directory of a server.
func newPostgres(t testing.TB, name string) *server {
	dir := filepath.Join(shared.dir, name)
	check(t, os.Chmod(shared.dir, 0o711))
	check(t, os.RemoveAll(dir)) // of an earlier run with -count
	check(t, os.Mkdir(dir, 0o700))
	return &server{Server: postgres.New(t, dir)}
}

func initPostgres(t testing.TB, name string) *server {
	p := newPostgres(t, name)
	check(t, os.WriteFile(filepath.Join(p.Dir, "password"), []byte(password), 0o644))
	p.Init(t, "--pwfile=password", "--auth=md5")
	return p
}

func (p *server) url(database string) string {
	return fmt.Sprintf("postgres://app:%s@/%s?host=%s&port=5432", password, database, p.Dir)
}

func (p *server) exec(t testing.TB, sql string) error {
	conn, err := pgx.Connect(t.Context(), p.url("postgres"))
	if err != nil {
		return err
	}
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), sql)
	return err
}

// newDatabase returns the URL of an empty database.
func (p *server) newDatabase(t testing.TB, options ...string) string {
	name := fmt.Sprint("test", p.databases.Add(1))
	check(t, p.exec(t, "CREATE DATABASE "+name+" "+strings.Join(options, " ")))
	return p.url(name)
}
