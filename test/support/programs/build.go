package programs

import (
	"flag"
	"log"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testbuild"
	"github.com/sealane/sealane/test/support/testscale"
)

// The names of the nodes, and the flag that builds NodeWithFaults; see package testbuild.
const (
	Node           = testbuild.Node
	NodeWithFaults = testbuild.NodeWithFaults
	FaultTags      = testbuild.FaultTags
)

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
		binary, err := testbuild.Build(name)
		if err != nil {
			log.Fatal(err)
		}
		binaries[name] = binary
	}
}

// PrepareForCheck is Prepare for programs that are needed only from make check on. Under make test it builds nothing.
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

// DependOnSources makes go test discard its cached result when a file of the repository changes.
func DependOnSources(t testing.TB) {
	t.Helper()
	testbuild.DependOnSources(Root(t))
}

// Root returns the repository's root.
func Root(t testing.TB) string {
	t.Helper()
	root, err := testbuild.Root()
	if err != nil {
		t.Fatal(err)
	}
	return root
}
