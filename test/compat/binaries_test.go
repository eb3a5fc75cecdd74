package compat

import (
	"context"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/robustness"
)

const root = "../.."

// program is the path of an executable.
type program string

// output runs the program and returns what it printed. The error includes standard error.
func (p program) output(ctx context.Context, stdin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, string(p), args...)
	cmd.Stdin, cmd.Stderr, cmd.Env = strings.NewReader(stdin), &stderr, robustness.Environment()
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// run is output for a command that must succeed.
func (p program) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := p.output(t.Context(), "", args...)
	must(t, err)
	return out
}

// release returns the path of the released "source" or "binary", and skips the test where git history lacks them.
func release(t *testing.T, what string) string {
	t.Helper()
	path := program("./release").run(t, what)
	if path == "" {
		t.Skip("the released commit is not in this checkout's git history")
	}
	return path
}

// binaries returns the released binary and one built from the working tree with the given build tags. Call it
// before t.Parallel, so that no build replaces a binary that is in use.
func binaries(t *testing.T, tags string) (released, current program) {
	t.Helper()
	released = program(release(t, "binary"))
	must(t, dependOnSources())
	// A fixed path lets go build skip the link step for all but the first test.
	path, err := filepath.Abs(filepath.Join(root, "bin/compat", tags, "sealane"))
	must(t, err)
	program("go").run(t, "build", "-tags", tags, "-o", path, root+"/cmd/sealane")
	return released, program(path)
}

// dependOnSources lists the source directories, which makes go test discard its cached result when a file in them
// changes. It does not see what a child process reads.
var dependOnSources = sync.OnceValue(func() error {
	return filepath.WalkDir(root, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (d.Name() == ".git" || d.Name() == "bin") {
			return fs.SkipDir
		}
		return err
	})
})
