package trust

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testfile"
)

func TestInstallRemovesWhatAPowerCutLeft(t *testing.T) {
	shared, err := NewShared(nil, nil, time.Now())
	check(t, err)
	dir := Dir(filepath.Join(t.TempDir(), "state", "credentials"))
	check(t, dir.Create(shared, NewMemberKey()))
	left := dir.Path(".cluster.keys.1234")
	testfile.Write(t, left, shared.ClusterKeys)
	check(t, dir.Install(shared, true))
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the leftover is still there; error %v", err)
	}
}
