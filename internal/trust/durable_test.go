package trust

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/testfile"
)

func TestInstallRemovesWhatAPowerCutLeft(t *testing.T) {
	shared, err := NewShared(nil, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := Dir(filepath.Join(t.TempDir(), "state", "credentials"))
	if err := dir.Create(shared, NewMemberKey()); err != nil {
		t.Fatal(err)
	}
	left := dir.Path(".cluster.keys.1234")
	testfile.Write(t, left, shared.ClusterKeys)
	if err := dir.Install(shared, true); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the leftover is still there; error %v", err)
	}
}
