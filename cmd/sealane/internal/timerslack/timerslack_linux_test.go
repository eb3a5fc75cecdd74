package timerslack

import (
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"
)

const envWant = "TIMERSLACK_TEST_WANT"

func ownSlack() time.Duration {
	slack, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
	return time.Duration(slack)
}

// A process inherits its slack from the thread that starts it, so each case runs this test in a new process.
func TestOnlyTheDefaultIsRaised(t *testing.T) {
	if want, isChild := os.LookupEnv(envWant); isChild {
		Raise()
		if got := ownSlack(); got.String() != want {
			t.Fatalf("the slack is %v, want %s", got, want)
		}
		return
	}
	runtime.LockOSThread() // never unlocked, so that the changed thread ends with the test
	const chosen = 10 * time.Microsecond
	for inherited, want := range map[time.Duration]time.Duration{50 * time.Microsecond: time.Millisecond, chosen: chosen} {
		if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(inherited), 0); errno != 0 {
			t.Skip("the slack cannot be set here: " + errno.Error())
		}
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
		child.Env = append(os.Environ(), envWant+"="+want.String())
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("from %v: %v: %s", inherited, err, strconv.Quote(string(out)))
		}
	}
}
