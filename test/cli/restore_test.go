package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
)

// entries counts what lies below a directory.
func entries(dir string) (n int) {
	_ = filepath.WalkDir(dir, func(string, fs.DirEntry, error) error { n++; return nil }) // what vanishes meanwhile does not count
	return n
}

// TestRestoreKilled kills a restore with more and more of it on the disk. What is left never starts, and the next restore begins anew.
func TestRestoreKilled(t *testing.T) {
	node := realnode.Start(t)
	c := node.Dial(client.Options{})
	_, url := startSink(t)
	apply(t, c, "hook", url+"/hang")
	for i := range 20 {
		submit(t, c, "hook", fmt.Sprint(i))
	}
	dir, data := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "data")
	node.CLI("backup", "create", dir)
	killed := 0
	for files := 1; ; files += 3 {
		restore := realnode.Background(t, realnode.Command(t, "backup", "restore", dir, "--data-dir", data))
		for restore.Running() && entries(data) <= files {
			// A pause would let the restore pass this point.
		}
		if !restore.Running() {
			check(t, restore.Why())
			break
		}
		check(t, restore.Kill())
		if _, err := os.Stat(filepath.Join(data, "RESTORING")); err != nil {
			if _, err := os.Stat(filepath.Join(data, "IDENTITY")); err != nil {
				continue // it had not begun: there is nothing but a lock
			}
			break // it had finished, but not yet reported that
		}
		killed++
		start(t, serveCommand(t, data)).wantExit(exitRefused, "restore of this directory was not finished")
	}
	if killed == 0 {
		t.Error("no restore was killed")
	}
	realnode.Run(t, realnode.Command(t, "verify", "--data-dir", data))
}
