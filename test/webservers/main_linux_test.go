package webservers

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testbuild"
	"github.com/sealane/sealane/test/support/testscale"
)

// isolatedVariable is set in the copy of the test binary that runs in the namespaces.
const isolatedVariable = "WEBSERVERS_ISOLATED"

// errNotIsolated says why the tests cannot run in this process. It is nil in the namespaces.
var errNotIsolated error

func TestMain(m *testing.M) {
	flag.Parse()
	switch {
	case os.Getenv(isolatedVariable) != "":
		programs.Prepare(programs.Node)
	case !testscale.InCheck() || testing.Short():
		errNotIsolated = errors.New("they belong to make check")
	case os.Geteuid() != 0:
		errNotIsolated = errors.New("a network namespace needs root")
	default:
		errNotIsolated = runIsolated()
	}
	m.Run()
}

// runIsolated runs the test binary again in new namespaces, and exits with its exit code. It returns only if the
// namespaces cannot be made. The namespace of process IDs ends the servers' workers too, even after a panic.
func runIsolated() error {
	node, err := testbuild.Build(programs.Node)
	if err != nil {
		log.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		log.Fatal(err)
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), isolatedVariable+"=true", "SEALANE_TEST_BINARY="+node)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		Pdeathsig:  syscall.SIGKILL,
	}
	runtime.LockOSThread() // the kernel kills the copy when the thread that started it ends
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("no namespaces: %w", err)
	}
	if err := cmd.Wait(); err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
	return nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
