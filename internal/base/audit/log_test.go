package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testcheck"
)

var (
	errCredential = status.Error(codes.Unauthenticated, "unknown key")
	errRole       = status.Error(codes.PermissionDenied, "no role")
)

var must = testcheck.NoError

// withLog runs a test on fake time, with a log in a directory of its own.
func withLog(t *testing.T, test func(t *testing.T, l *Log, path string)) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		l, err := Open(path, "n1")
		must(t, err)
		defer l.Close()
		test(t, l, path)
	})
}

func written(t *testing.T, path string) (lines []record) {
	t.Helper()
	synctest.Wait()
	b, err := os.ReadFile(path)
	must(t, err)
	for line := range bytes.Lines(b) {
		var r record
		must(t, json.Unmarshal(line, &r))
		lines = append(lines, r)
	}
	return lines
}

func wantProblem(t *testing.T, l *Log, words string) {
	t.Helper()
	synctest.Wait()
	if err := l.Problem(); (err == nil) != (words == "") || !strings.Contains(fmt.Sprint(err), words) {
		t.Errorf("the problem is %v, want %q", err, words)
	}
}

func TestNoLog(t *testing.T) {
	l, err := Open("", "n1")
	must(t, err)
	l.Event("Join", "node/n2", "", errors.New("no"))
	l.Call(Caller{}, sealanev1.ClusterService_Backup_FullMethodName, nil, nil, Changes{}, errRole)
	l.Reopen()
	if l != nil || l.Problem() != nil || l.Close() != 0 {
		t.Error("there is a log")
	}
}

func TestRenamedAndDeleted(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, path string) {
		must(t, os.Rename(path, path+".1"))
		l.Event("before", "", "", nil)
		synctest.Wait()
		l.Reopen()
		l.Event("after", "a\n{\"call\":\"forged\"}", "", nil)
		if old, now := written(t, path+".1"), written(t, path); len(old) != 1 || len(now) != 1 || now[0].Call != "after" {
			t.Fatalf("the old file has %v, the new one %v", old, now)
		}
		wantProblem(t, l, "")

		must(t, os.Remove(path))
		time.Sleep(checkEvery)
		wantProblem(t, l, "was deleted")
		l.Event("again", "", "", nil)
		if now := written(t, path); len(now) != 1 {
			t.Errorf("the next file has %v", now)
		}
		time.Sleep(problemLasts)
		wantProblem(t, l, "")
	})
}

func TestUnopenableFileKeepsAndCountsLines(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, path string) {
		must(t, os.Rename(path, path+".1"))
		must(t, os.Mkdir(path, 0o700))
		l.Reopen()
		for range maxQueued + 7 {
			l.Event("Join", "", "", nil)
		}
		time.Sleep(time.Hour)
		wantProblem(t, l, "is a directory")
		must(t, os.Remove(path))
		time.Sleep(checkEvery)
		if lines := written(t, path); len(lines) != maxQueued || lines[0].Lost != 7 || lines[1].Lost != 0 {
			t.Errorf("%d lines, beginning with %v", len(lines), lines[:2])
		}
		time.Sleep(problemLasts)
		wantProblem(t, l, "")
	})
}

// A limit on the size of files makes a write stop within a line, as a full disk does.
func TestFullFileHasNoPartialLine(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, path string) {
		const limit, size = 1 << 30, 1<<30 - 10
		must(t, os.Truncate(path, size)) // sparse
		var before syscall.Rlimit
		must(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before))
		must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: limit, Max: before.Max}))
		defer func() { must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before)) }()
		l.Event("Join", "", "", nil)
		wantProblem(t, l, "too large")
		if info, err := os.Stat(path); err != nil || info.Size() != size {
			t.Errorf("the file has grown: %v", err)
		}
		must(t, os.Truncate(path, 0))
		time.Sleep(checkEvery)
		if lines := written(t, path); len(lines) != 1 {
			t.Errorf("once there is room: %v", lines)
		}
	})
}

// A pipe that nobody reads blocks the writer, and no caller.
func TestSlowFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(path, 0o600))
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer pipe.Close()
	l, err := Open(path, "n1")
	must(t, err)
	defer l.Close()
	const events = 4 * maxQueued
	for range events {
		l.Event("Join", strings.Repeat("n", maxTextBytes), "", nil)
	}
	var seen, lost uint64
	for lines := bufio.NewScanner(pipe); seen+lost < events && lines.Scan(); seen++ {
		var r record
		must(t, json.Unmarshal(lines.Bytes(), &r))
		lost += r.Lost
	}
	if lost == 0 || seen+lost != events {
		t.Errorf("%d lines and %d lost, want %d together", seen, lost, events)
	}
	stuck := &Log{progress: time.Now().Add(-2 * slowAfter)}
	if err := stuck.Problem(); !strings.Contains(fmt.Sprint(err), "hangs") {
		t.Errorf("a writer without progress: %v", err)
	}
}

func TestRefusalsAreCounted(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, path string) {
		const submit, hosts = sealanev1.DeliveryService_Submit_FullMethodName, 10_000
		for port := range 50 {
			l.Event("Join", "node/n9", fmt.Sprintf("10.0.0.1:%d", port), errors.New("no proof"))
		}
		for host := range hosts {
			l.Call(Caller{Source: fmt.Sprintf("[::%x]:1", host)}, submit, nil, nil, Changes{}, errCredential)
		}
		l.Call(Caller{Actor: "alice"}, submit, nil, nil, Changes{}, errRole)
		lines := written(t, path)
		if len(lines) != maxRefusals+1 || lines[0].Error != "no proof" || lines[maxRefusals].Actor != "alice" {
			t.Fatalf("%d lines at once, from %v to %v", len(lines), lines[0], lines[len(lines)-1])
		}
		time.Sleep(refusalWindow)
		counts := map[string]uint64{}
		for _, r := range written(t, path)[len(lines):] {
			counts[r.Call+" "+r.Source+" "+r.Result] = r.Count
		}
		if len(counts) != 2 || counts["Join 10.0.0.1 REFUSED"] != 49 || counts["other  UNAUTHENTICATED"] != hosts-maxRefusals+1 {
			t.Errorf("the counts are %v", counts)
		}
		l.Event("Join", "node/n9", "10.0.0.1:1", errors.New("no proof"))
		if got := len(written(t, path)); got != len(lines)+3 {
			t.Errorf("the next window brings it to %d lines", got)
		}
	})
}
