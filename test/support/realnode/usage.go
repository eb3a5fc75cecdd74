package realnode

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// Usage is what a process has used since its start. Only Linux reports it.
type Usage struct {
	CPU            time.Duration // user and system time
	Read           int           // bytes from files, cached or not, and from sockets
	Resident, Peak int           // bytes of memory: now, and at most
}

// Usage is UsageOf for a process that must be running.
func (p *Process) Usage(t testing.TB) Usage {
	t.Helper()
	u, err := UsageOf(p.PID())
	check(t, err)
	return u
}

// UsageOf returns an error for a process that has ended.
func UsageOf(pid int) (u Usage, err error) {
	after := func(file, label string) string {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file)) // an empty text fails to parse below
		_, rest, _ := strings.Cut(string(text), label)
		return rest
	}
	const userTimeField, clockTick = 11, 10 * time.Millisecond
	stat := strings.Fields(after("stat", ") "))
	if len(stat) < userTimeField+2 {
		return u, ErrEnded
	}
	var user, system int
	for value, text := range map[*int]string{
		&user:       stat[userTimeField],
		&system:     stat[userTimeField+1],
		&u.Read:     after("io", "rchar:"),
		&u.Resident: after("status", "VmRSS:"),
		&u.Peak:     after("status", "VmHWM:"),
	} {
		if _, err := fmt.Sscan(text, value); err != nil {
			return u, fmt.Errorf("the usage of process %d: %w", pid, err)
		}
	}
	u.CPU = time.Duration(user+system) * clockTick
	u.Resident <<= 10 // from KiB
	u.Peak <<= 10
	return u, nil
}
