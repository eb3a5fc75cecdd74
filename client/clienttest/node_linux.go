package clienttest

import (
	"os/exec"
	"syscall"
)

// endWithParent keeps the node from outliving a test that crashes or times out, when no clean-up runs.
func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
