// Package testbuild builds this repository's programs into bin/test, where all test packages share them. Only tests
// may use it, and the suites under test do so through test/support/programs.
package testbuild

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// A program of this repository is named by the directory of its main package.
const (
	// Node is the sealane command.
	Node = "cmd/sealane"
	// NodeWithFaults is Node with the fault injection of internal/base/fault.
	NodeWithFaults = Node + faultsSuffix

	faultsSuffix = "-faults"
)

// FaultTags is the flag of a build with fault injection. It replaces the tags that make sets, and so repeats them.
const FaultTags = "-tags=faults,pebblegozstd"

var listSources sync.Once

// DependOnSources lists the repository's directories, which makes go test discard its cached result when a file in them
// changes. It does not see what a child process reads.
func DependOnSources(root string) {
	listSources.Do(func() {
		// A file that vanishes meanwhile is no source.
		_ = filepath.WalkDir(root, func(_ string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "node_modules"}, d.Name()) {
				return fs.SkipDir
			}
			return nil
		})
	})
}

// Build returns the path of a program's binary. It holds a file lock while it runs the go command, because test
// packages run side by side.
func Build(name string) (string, error) {
	if given := os.Getenv("SEALANE_TEST_BINARY"); given != "" && name == Node {
		return given, nil
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	binary := filepath.Join(root, "bin/test", path.Base(name))
	if err := os.MkdirAll(filepath.Dir(binary), 0o755); err != nil {
		return "", err
	}
	lock, err := os.Create(binary + ".lock")
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	// The Makefile builds the nodes with the same flags.
	args := []string{"build", "-C", root, "-buildvcs=false", "-ldflags=-w", "-o", binary}
	dir, withFaults := strings.CutSuffix(name, faultsSuffix)
	if withFaults {
		args = append(args, FaultTags)
	}
	command := exec.Command("go", append(args, "./"+dir)...)
	command.Stderr = os.Stderr
	if err := command.Run(); err != nil {
		return "", fmt.Errorf("%s: %w", command, err)
	}
	return binary, nil
}

// Root returns the repository's root. It searches upwards from the test's directory, because source paths are not known
// under -trimpath.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "test/support/programs/install")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the test does not run inside the repository")
}
