package programs

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/sealane/sealane/internal/testscale"
)

// A program of this repository is named by the directory of its main package.
const (
	// Node is the sealane command.
	Node = "cmd/sealane"
	// NodeWithFaults is Node with the fault injection of server/fault.
	NodeWithFaults = Node + faultsSuffix

	faultsSuffix = "-faults"
)

// FaultTags is the flag of a build with fault injection. It replaces the tags that make sets, and so repeats them.
const FaultTags = "-tags=faults,pebblegozstd"

// binaries holds the path of each prepared program. It is written only before the first test.
var binaries = map[string]string{}

// Prepare builds programs of this repository, except under -short. TestMain calls it, so that no deadline of a test
// includes a build, which can take minutes.
//
// All test packages share the binaries in bin/test. The go command leaves a current one alone, so only the first package
// pays for linking.
func Prepare(names ...string) {
	flag.Parse()
	if testing.Short() {
		return
	}
	for _, name := range names {
		binary, err := build(name)
		if err != nil {
			log.Fatal(err)
		}
		binaries[name] = binary
	}
}

// PrepareForCheck is Prepare for programs that make test does without. There the tests that need them are skipped.
func PrepareForCheck(names ...string) {
	if testscale.InCheck() {
		Prepare(names...)
	}
}

// MustRun runs a build or an install for TestMain, and returns its standard output. A failure ends the process.
func MustRun(program string, args ...string) string {
	command := exec.Command(program, args...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	if err != nil {
		log.Fatalf("%s: %v\n%s", command, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Built returns the path of a program that TestMain has prepared.
func Built(t testing.TB, name string) string {
	t.Helper()
	if testing.Short() {
		t.Skipf("it runs %s", name)
	}
	binary, ok := binaries[name]
	if !ok {
		testscale.Check(t)
		t.Fatalf("TestMain must prepare %s", name)
	}
	DependOnSources(t)
	return binary
}

// Sealane returns the path of the sealane command of this checkout, or the path in SEALANE_TEST_BINARY.
func Sealane(t testing.TB) string {
	t.Helper()
	return Built(t, Node)
}

// SealaneWithFaults returns the path of NodeWithFaults.
func SealaneWithFaults(t testing.TB) string {
	t.Helper()
	return Built(t, NodeWithFaults)
}

var listSources sync.Once

// DependOnSources lists the repository's directories, which makes go test discard its cached result when a file in them
// changes. It does not see what a child process reads.
func DependOnSources(t testing.TB) {
	t.Helper()
	root := Root(t)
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

// build returns the path of a program's binary. It holds a file lock while it runs the go command, because test
// packages run side by side.
func build(name string) (string, error) {
	if given := os.Getenv("SEALANE_TEST_BINARY"); given != "" && name == Node {
		return given, nil
	}
	root, err := findRoot()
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
	MustRun("go", append(args, "./"+dir)...)
	return binary, nil
}

// Root returns the repository's root.
func Root(t testing.TB) string {
	t.Helper()
	root, err := findRoot()
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// findRoot searches upwards from the test's directory, because source paths are not known under -trimpath.
func findRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "test/internal/programs/install")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the test does not run inside the repository")
}
