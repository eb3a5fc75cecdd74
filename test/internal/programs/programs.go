// Package programs finds the outside programs that tests start. The script install, which make runs, provides them.
package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Find returns the path of a program. Without it the test is skipped, or fails if CI is true.
func Find(t testing.TB, name string) string {
	t.Helper()
	for _, candidate := range append(installed(name), name) {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	report := t.Skipf
	if os.Getenv("CI") == "true" {
		report = t.Fatalf
	}
	report("%s is not installed; run test/internal/programs/install %[1]s", name)
	return ""
}

// installed lists where install may have put a program. It searches upwards from the test's directory, because source
// paths are not known under -trimpath.
func installed(name string) (paths []string) {
	dir, _ := os.Getwd()
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		paths = append(paths, filepath.Join(dir, "bin/programs", name))
	}
	return paths
}
