package files

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testfile"
)

func TestSet(t *testing.T) {
	dir := t.TempDir()
	a, b := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	testfile.Write(t, a, "one")
	testfile.Write(t, b, "two")
	s := New(a, "", b)
	read := func(wantChanged, wantErr bool) [][]byte {
		t.Helper()
		got, changed, err := s.Read()
		if changed != wantChanged || (err != nil) != wantErr {
			t.Fatalf("changed %v, error %v; want %v, error %v", changed, err, wantChanged, wantErr)
		}
		return got
	}
	if got := read(true, false); string(got[0]) != "one" || got[1] != nil || string(got[2]) != "two" {
		t.Fatalf("contents %q", got)
	}
	read(false, false)
	testfile.Write(t, b, "six") // the same length, perhaps the same second
	if got := read(true, false); string(got[2]) != "six" {
		t.Fatalf("contents %q", got)
	}
	if err := os.Remove(a); err != nil {
		t.Fatal(err)
	}
	read(false, true)
	read(false, true) // the error lasts as long as its cause
	testfile.Write(t, a, "one")
	read(false, false) // back as it was
	testfile.Write(t, a, string(make([]byte, MaxBytes+1)))
	read(false, true)
}

// TestPipe: a pipe without a writer does not block the reader.
func TestPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Skip(err)
	}
	read := make(chan error, 1)
	go func() {
		_, err := Read(path)
		read <- err
	}()
	select {
	case err := <-read:
		if err == nil {
			t.Error("a pipe was read")
		}
	case <-time.After(20 * time.Second):
		t.Error("the reader waits for a writer")
	}
}
