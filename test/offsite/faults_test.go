package offsite

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func writeError(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected</Message></Error>", code)
}

// refuse answers with an error the requests whose method and path, joined by a space, match a pattern.
func (s *store) refuse(pattern string, status int, code string) {
	match := regexp.MustCompile(pattern)
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if match.MatchString(r.Method + " " + r.URL.Path) {
			writeError(w, status, code)
			return
		}
		server.ServeHTTP(w, r)
	})
}

func isCompletion(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
}

func TestTransientFaultsAreWaitedOut(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	n := s.startNode()
	fill(t, n)
	create := func(prefix string) []string { return []string{"backup", "create", at(prefix), "--addr", n.GRPC} }

	// Every request fails once. The completion fails within a 200, then loses its response, and then finds no upload.
	var seen sync.Map
	var completions atomic.Int32
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if !isCompletion(r) {
			if _, again := seen.LoadOrStore(r.Method+r.URL.String(), true); again {
				server.ServeHTTP(w, r)
			} else {
				writeError(w, http.StatusServiceUnavailable, "SlowDown")
			}
			return
		}
		switch completions.Add(1) {
		case 1:
			writeError(w, http.StatusOK, "InternalError")
		case 2:
			server.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		default:
			writeError(w, http.StatusNotFound, "NoSuchUpload")
		}
	})
	if out := s.run(create("a")...); !regexp.MustCompile("waiting.*SlowDown").MatchString(out) || completions.Load() != 3 {
		t.Errorf("%d completions, want 3 and a report of the waiting:\n%s", completions.Load(), out)
	}
	s.fault.Store(nil)
	s.run("backup", "verify", at("a"))

	// An upload that is really gone is not mistaken for an object that somebody else has put there.
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if isCompletion(r) {
			s.put("b/shard-00000.state", s.get("a/shard-00000.state"))
			writeError(w, http.StatusNotFound, "NoSuchUpload")
			return
		}
		server.ServeHTTP(w, r)
	})
	s.refused("NoSuchUpload", nil, create("b")...)

	s.refuse("PUT .*state", http.StatusServiceUnavailable, "SlowDown")
	creating := realnode.Background(t, s.command(nil, create("c")...))
	creating.Await(t, "SlowDown")
	must(t, creating.Signal(syscall.SIGINT))
	creating.Await(t, "interrupted; nothing of it is left")

	scratch := t.TempDir()
	s.refuse("GET .*shard", http.StatusServiceUnavailable, "SlowDown")
	drilling := realnode.Background(t, s.command(nil, "backup", "drill", at("a"), "--scratch-dir", scratch))
	drilling.Await(t, "SlowDown")
	during, _ := os.ReadDir(scratch)
	must(t, drilling.Signal(syscall.SIGINT))
	drilling.Await(t, "the drill was interrupted")
	if left, _ := os.ReadDir(scratch); len(during) != 1 || len(left) != 0 {
		t.Errorf("the scratch directory held %v during the drill, and holds %v", during, left)
	}
}

func TestProfileWithAHashInItsKey(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	file := filepath.Join(t.TempDir(), "credentials")
	const profile = "[default]\naws_access_key_id = " + accessKey + "\naws_secret_access_key = " + secretKey
	must(t, os.WriteFile(file, []byte(profile), 0o600))
	s.env = append(s.env, "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_SHARED_CREDENTIALS_FILE="+file)
	s.run("backup", "list", at("a"))
}

func TestArchivedBackupStopsNothingElse(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	n := s.startNode(schedule(at("prod"), "1h", "5")...)
	awaitBackup(t, n)
	n.Stop()
	old := s.list(at("prod"), backup.Complete)[0]
	s.refuse("GET .*"+path.Base(old.Location)+"/MANIFEST$", http.StatusForbidden, "InvalidObjectState")
	s.refused("InvalidObjectState.*archived", nil, "backup", "verify", at("prod"))

	n.Start(schedule(at("prod"), "1h", "2")...)
	n.Await(t, "a scheduled backup is complete")
	n.Stop()
	out := s.run("backup", "list", at("prod"))
	if !regexp.MustCompile("(?s)unreadable.*unverified.*InvalidObjectState").MatchString(out) || strings.Contains(out, "complete") {
		t.Errorf("the list:\n%s", out)
	}
	good := s.list(at("prod"), backup.Complete)[0]
	if out := s.run("backup", "verify", at("prod")); !strings.Contains(out, good.ID) || good.Checked != "manifest_and_sizes" {
		t.Errorf("the newest backup is %+v, but verify says:\n%s", good, out)
	}

	// The newest is not passed over, and does not count as one that is kept.
	s.refuse("GET .*"+path.Base(good.Location)+"/MANIFEST$", http.StatusForbidden, "InvalidObjectState")
	s.refused(path.Base(good.Location)+".*InvalidObjectState", nil, "backup", "verify", at("prod"))
	n.Start(schedule(at("prod"), "1s", "2")...)
	n.Await(t, "an old backup was removed")
	n.Stop()
	if taken := strings.Count(n.Output(), "a scheduled backup is complete"); taken < 2 {
		t.Errorf("a backup was removed after only %d new ones", taken)
	}
	if keys := s.keys("prod/" + path.Base(good.Location)); len(keys) > 0 {
		t.Errorf("%v are left of an unreadable backup that is older than those to keep", keys)
	}
}

func TestEveryFailureIsAFinding(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	s.refuse("DELETE .*MANIFEST$", http.StatusForbidden, "AccessDenied")
	n := s.startNode(schedule(at("prod"), "1s", "1")...)
	await := func(what string, shown bool, patterns ...string) {
		t.Helper()
		testwait.Until(t, what, func() bool {
			out, _ := s.command(nil, "cluster", "status", "--addr", n.GRPC).Output()
			differs := func(pattern string) bool { return regexp.MustCompile(pattern).Match(out) != shown }
			return len(out) > 0 && !slices.ContainsFunc(patterns, differs)
		})
	}
	await("a failed removal is a finding", true, "backup_failed.*\n.*could not remove old ones.*AccessDenied")
	s.fault.Store(nil)
	await("the finding ends", false, "backup_failed")
	s.refuse("GET .*MANIFEST$", http.StatusForbidden, "AccessDenied")
	await("both findings have the cause", true, "backup_failed.*\n.*cannot be read back", "backup_overdue.*\n.*cannot be read back")
}
