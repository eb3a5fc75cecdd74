package cli

import (
	"path/filepath"
	"syscall"
	"testing"
)

// The unit does not restart a node after exit code 2. SIGQUIT ends a Go program as a panic does.
func TestCrashUnderSystemdIsNoWrongSetting(t *testing.T) {
	dir := t.TempDir()
	cmd := serveCommand(t, filepath.Join(dir, "node"))
	cmd.Env = append(cmd.Environ(), "NOTIFY_SOCKET="+filepath.Join(dir, "notify"))
	p := start(t, cmd)
	p.ready(`^sealane: ready`)
	p.signal(syscall.SIGQUIT)
	p.wantExit(-1, "SIGQUIT: quit")
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT || status.CoreDump() {
		t.Errorf("the process ended with %s, want SIGABRT and no core file", cmd.ProcessState)
	}
}
