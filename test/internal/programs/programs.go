// Package programs finds the outside programs that tests start. The script install, which make runs, provides them.
package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// Find returns the path of a program. Without it the test is skipped, or fails if CI is true.
func Find(t testing.TB, name string) string {
	t.Helper()
	_, source, _, _ := runtime.Caller(0)
	for _, candidate := range []string{filepath.Join(filepath.Dir(source), "../../../bin/programs", name), name} {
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
