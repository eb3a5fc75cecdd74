//go:build linux && !cgo

package timerslack

import (
	"syscall"
	"time"
)

const (
	kernelDefault = 50 * time.Microsecond
	slack         = time.Millisecond
)

// Raise sets the slack of every thread. A slack other than the kernel's default was chosen by whoever started the
// process, and stays.
func Raise() {
	current, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
	if errno != 0 || time.Duration(current) != kernelDefault {
		return
	}
	// A sandbox may refuse the call. That costs only processor time.
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(slack), 0)
}
