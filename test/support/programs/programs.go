// Package programs provides the programs that tests start. It builds those of this repository, and finds the others
// where the script install, which make runs, has put them.
package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/test/support/testscale"
)

// Find returns the path of a program. If the program is missing, the test is skipped, or fails if CI is true. Under
// make test, which must need nothing but Go, the test is always skipped.
func Find(t testing.TB, name string) string {
	t.Helper()
	testscale.Check(t)
	for _, candidate := range []string{filepath.Join(Root(t), "bin/programs", name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	missing(t, name, "test/support/programs/install "+name)
	return ""
}

// NeedModules acts like Find for the npm packages that the package.json of a directory names.
func NeedModules(t testing.TB, dir string) {
	t.Helper()
	testscale.Check(t)
	modules := filepath.Join(dir, "node_modules")
	if _, err := os.Stat(filepath.Join(modules, ".package-lock.json")); err != nil {
		missing(t, modules, "make test-programs")
	}
}

func missing(t testing.TB, what, command string) {
	t.Helper()
	report := t.Skipf
	if os.Getenv("CI") == "true" {
		report = t.Fatalf
	}
	report("%s is not installed; run %s", what, command)
}

// Files returns the directory that the script install has filled for a program, such as the jars of a Java program.
// Without the program it acts like Find.
func Files(t testing.TB, name string) string {
	t.Helper()
	return filepath.Join(filepath.Dir(Find(t, name)), "."+name)
}

// QuickJava is a value of JAVA_TOOL_OPTIONS that saves a short program the threads of the optimizing compiler and of the
// parallel garbage collector.
const QuickJava = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
