package offsite

import (
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// cutOff breaks the connection after some bytes of a response.
type cutOff struct {
	http.ResponseWriter
	left int
}

func (c *cutOff) Write(p []byte) (int, error) {
	if c.left -= len(p); c.left < 0 {
		panic(http.ErrAbortHandler)
	}
	return c.ResponseWriter.Write(p)
}

// The server refuses the first part once, and every download breaks after 3 MiB.
func TestRoundTripOverABadLine(t *testing.T) {
	s := startStore(t)
	n := s.startNode()
	fill(t, n)
	var refused, resumed atomic.Bool
	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Has("partNumber") && !refused.Swap(true) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		if r.Header.Get("Range") != "" {
			resumed.Store(true)
		}
		server.ServeHTTP(&cutOff{w, 3 << 20}, r)
	})
	const prefix = "by hand/ö+1"
	s.run("backup", "create", at(prefix), "--addr", n.GRPC)
	s.refused("is not empty", nil, "backup", "create", at(prefix), "--addr", n.GRPC)
	if out := s.run("backup", "verify", at(prefix)); strings.Contains(out, "checksum only") {
		t.Errorf("a small backup was not checked in full:\n%s", out)
	}
	s.checkRestore(at(prefix))
	if keys := s.keys(prefix); len(keys) != 3 || s.uploads() != 0 || !refused.Load() || !resumed.Load() {
		t.Errorf("keys %v, %d uploads, a part refused: %t, a download resumed: %t", keys, s.uploads(), refused.Load(), resumed.Load())
	}

	n.Stop()
	s.run("backup", "create", at("salvaged"), "--from-data-dir", n.Dir)
	s.run("backup", "verify", at("salvaged"))

	// A file that does not fit in memory is checked by its checksum.
	for _, pair := range s.env {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
	large := 0
	small := backup.VerifyOptions{Memory: 1 << 20, NotRecounted: func(string) { large++ }}
	if _, _, err := backup.Verify(t.Context(), at(prefix), small); err != nil || large != 1 {
		t.Errorf("%v, with %d large files", err, large)
	}
	const file = "shard-00000.state"
	data := s.get(prefix + "/" + file)
	data[len(data)/2] ^= 1
	s.put(prefix+"/"+file, data)
	if _, problems, err := backup.Verify(t.Context(), at(prefix), small); !errors.Is(err, backup.ErrDamaged) || len(problems) != 1 {
		t.Errorf("a flipped bit in a large file: %v, %v", problems, err)
	}
	s.refused("damaged.*"+file, nil, "backup", "verify", at(prefix))
	s.refused(file+": backup: damaged: storage: .*\n.*use another backup", nil, "backup", "restore", at(prefix), "--data-dir", filepath.Join(t.TempDir(), "data"))
}

func TestFailedCreateLeavesNothing(t *testing.T) {
	t.Parallel()
	s := startStore(t)
	n := s.startNode()
	fill(t, n)
	create := func(location string) []string { return []string{"backup", "create", location, "--addr", n.GRPC} }
	nothingLeft := func(after string) {
		t.Helper()
		if keys := s.keys(""); len(keys) > 0 || s.uploads() > 0 {
			t.Errorf("after %s: keys %v, %d uploads", after, keys, s.uploads())
		}
	}

	stalled := s.stallSecondPart()
	creating := realnode.Background(t, s.command(nil, create(at("a"))...))
	testwait.Until(t, "the upload stalls", stalled.Load)
	s.refused("another backup is being written", nil, create(at("a"))...)
	s.refused("no finished backup", nil, "backup", "verify", at("a"))
	must(t, creating.Signal(syscall.SIGINT))
	creating.Await(t, "interrupted; nothing of it is left")
	if err := creating.AwaitEnd(t.Context()); err == nil {
		t.Error("the interrupted command succeeded")
	}
	nothingLeft("an interruption")

	s.inject(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "control.state") {
			http.Error(w, "quota exceeded", http.StatusInsufficientStorage)
			return
		}
		server.ServeHTTP(w, r)
	})
	s.refused("control.state.*quota exceeded", nil, create(at("a"))...)
	s.refused("NoSuchBucket.*check the bucket", nil, create("s3://missing/a")...)
	s.refused("NoSuchBucket", nil, "backup", "verify", "s3://missing/a")
	s.refused("check the secret key", []string{"AWS_SECRET_ACCESS_KEY=" + secretKey + "x"}, create(at("a"))...)
	s.refused("check the access key", []string{"AWS_ACCESS_KEY_ID=OTHER"}, create(at("a"))...)
	s.refused("AWS_CA_BUNDLE", []string{"AWS_CA_BUNDLE="}, create(at("a"))...)
	s.refused("no credentials", nil, create("s3://"+accessKey+":"+secretKey+"@"+bucket)...)
	nothingLeft("failures")
}
