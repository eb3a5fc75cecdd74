package realnode

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/peertest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

// loggedLines is how much of a process's output a failed test shows.
const loggedLines = 60

// Environment returns the test's environment without SEALANE_ variables, because a node refuses those that it does not
// know. It also lacks GOGC, which would keep a node from tuning its heap.
func Environment() []string {
	return slices.DeleteFunc(os.Environ(), func(pair string) bool {
		return strings.HasPrefix(pair, "SEALANE_") || strings.HasPrefix(pair, "GOGC=")
	})
}

// Command prepares a command of the sealane binary.
func Command(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), programs.Sealane(t), args...)
	cmd.Env = Environment()
	return cmd
}

// Run runs a command that must succeed, and returns its standard output.
func Run(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// Background launches any program for the rest of a test.
func Background(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{}
	check(t, p.Launch(cmd))
	p.KillAfter(t, filepath.Base(cmd.Path))
	return p
}

// KillAfter kills the process when a test ends, and fails the test if the process has logged a bug. If the test has
// failed, it logs the end of the output under the name.
func (p *Process) KillAfter(t testing.TB, name string) {
	t.Cleanup(func() {
		state := "was running"
		if !p.Running() {
			state = "had ended"
		}
		if err := p.Kill(); err != nil {
			t.Errorf("kill %s: %v", name, err)
		}
		if err := p.CheckBugs(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if t.Failed() {
			t.Logf("%s %s; its output ends:\n%s", name, state, LastLines(p.AllOutput(), loggedLines))
		}
	})
}

// Await is AwaitOutput that fails the test.
func (p *Process) Await(t testing.TB, text string) {
	t.Helper()
	check(t, p.AwaitOutput(limit(t), text))
}

// FreeAddress returns a loopback address that no other test is given, in this test package or any other.
func FreeAddress(t testing.TB) string {
	t.Helper()
	address, err := peertest.FreeAddress()
	check(t, err)
	return address
}

// limit bounds one wait. The test's own context does not serve, because clean-ups wait too.
func limit(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	t.Cleanup(cancel)
	return ctx
}

var check = testcheck.NoError
