// Package postgres runs PostgreSQL servers for tests.
package postgres

import (
	"cmp"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
)

// Server is a PostgreSQL server whose superuser is app. Its caller stops it.
type Server struct {
	realnode.Process
	Bin   string              // has PostgreSQL's programs, such as psql
	Dir   string              // has the data and the socket
	Owner *syscall.Credential // nil unless the tests run as root, which PostgreSQL refuses
}

// New prepares a server in an empty directory. Every user must be able to reach that, which rules out t.TempDir.
// SEALANE_TEST_POSTGRES chooses a version, by a name for the script install such as postgresql-13.
func New(t testing.TB, dir string) *Server {
	t.Helper()
	name := cmp.Or(os.Getenv("SEALANE_TEST_POSTGRES"), "postgres")
	program, err := filepath.EvalSymlinks(programs.Find(t, name))
	check(t, err)
	s := &Server{Bin: filepath.Dir(program), Dir: dir}
	if os.Geteuid() != 0 {
		return s
	}
	nobody, err := user.Lookup("nobody")
	check(t, err)
	uid, err := strconv.Atoi(nobody.Uid)
	check(t, err)
	gid, err := strconv.Atoi(nobody.Gid)
	check(t, err)
	check(t, os.Chown(dir, uid, gid))
	s.Owner = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	return s
}

// Command prepares one of PostgreSQL's programs to run on the server's data.
func (s *Server) Command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(s.Bin, name), args...)
	cmd.Dir = s.Dir
	cmd.Env = []string{"PGDATA=data"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.Owner}
	return cmd
}

// Init creates the data. The options are those of initdb.
func (s *Server) Init(t testing.TB, options ...string) {
	t.Helper()
	defaults := []string{"-U", "app", "--no-sync", "--no-locale", "-E", "UTF8"}
	realnode.Run(t, s.Command("initdb", append(defaults, options...)...))
}

// Start returns when the server accepts connections. Unless a setting says otherwise, it listens only on its socket.
func (s *Server) Start(t testing.TB, settings ...string) {
	t.Helper()
	defaults := []string{"-k", s.Dir, "--listen_addresses=", "--fsync=off", "--max_connections=400"}
	check(t, s.Launch(s.Command("postgres", append(defaults, settings...)...)))
	s.Await(t, "database system is ready to accept")
}

// Crash stops the server without a checkpoint, so that the next start recovers from its log.
func (s *Server) Crash() {
	if s.Signal(syscall.SIGQUIT) == nil {
		<-s.Ended()
	}
}

var check = testcheck.NoError
