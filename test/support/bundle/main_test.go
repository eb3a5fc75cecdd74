package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/sealane/sealane/test/support/testscale"
)

// failsIf is a statement that fails in the place that the environment names.
func failsIf(place string) string {
	return `if os.Getenv("FAIL") == "` + place + `" { panic("planted") }`
}

// sample has each kind of test, and each kind of package that cannot simply be imported.
var sample = map[string]string{
	"go.mod": "module m\ngo 1.27\n",
	"a/a.go": "package a\nconst hidden = 1\n",
	"a/a_test.go": `package a
		import ("os"; "testing"; _ "m/b")
		func TestSame(t *testing.T) { _ = hidden; ` + failsIf("own") + ` }
		func FuzzIt(f *testing.F) { f.Fuzz(func(t *testing.T, s string) { ` + failsIf("corpus") + ` }) }`,
	"a/testdata/fuzz/FuzzIt/seed": "go test fuzz v1\nstring(\"x\")\n",
	"a/x_test.go": `package a_test
		import ("fmt"; "os"; "testing")
		func TestExternal(t *testing.T) { ` + failsIf("external") + ` }
		func Example() {
			fmt.Println(os.Getenv("FAIL") == "example")
			// Output: false
		}`,
	"b/b.go": "package b\n",
	"b/b_test.go": `package b
		import ("os"; "testing"; _ "m/a")
		func TestSame(t *testing.T) { ` + failsIf("cycle") + ` }`,
	"c/internal/d/d.go": "package main\nfunc main() {}\n",
	"c/internal/d/d_test.go": "package main\n" + `import ("os"; "testing")
		func TestMain(m *testing.M) { ` + failsIf("main") + `; m.Run() }
		func TestSame(t *testing.T) { if os.Getenv("FAIL") == "program" { t.Fail() } }`,
}

func TestEveryKindOfTestCanFail(t *testing.T) {
	testscale.Check(t)
	t.Chdir(t.TempDir())
	for _, name := range slices.Sorted(maps.Keys(sample)) {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(sample[name]), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	suites, err := build([]string{"m/a", "m/b", "m/c/internal/d"})
	if err != nil {
		t.Fatal(err)
	}
	for _, simulated := range []string{"^$", "."} {
		for _, place := range []string{"", "own", "corpus", "external", "example", "cycle", "main", "program"} {
			t.Setenv("FAIL", place)
			if passed := run(suites, regexp.MustCompile(simulated), regexp.MustCompile("^$")); passed != (place == "") {
				t.Errorf("with -simulated %s and a failure in %q, passed is %t", simulated, place, passed)
			}
		}
	}
}
