package nodes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/server"
)

func TestOwnClusterKeyLeavesNothingBehind(t *testing.T) {
	var memory server.Config
	cleanup, err := OwnClusterKey(&memory, "")
	if _, missing := os.Stat(memory.ClusterKey); err != nil || missing != nil {
		t.Fatal(err, missing)
	}
	cleanup()
	if _, err := os.Stat(memory.ClusterKey); err == nil {
		t.Error("the temporary key is still there")
	}
	mistyped := server.Config{DataDir: filepath.Dir(t.TempDir())}
	if _, err := OwnClusterKey(&mistyped, ""); err != nil || mistyped.ClusterKey != "" {
		t.Errorf("in a directory with other contents: %q, %v", mistyped.ClusterKey, err)
	}
}
