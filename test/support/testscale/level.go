package testscale

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
)

const levelVariable = "SEALANE_TEST_LEVEL"

// levels are the values of levelVariable, which are named after their make targets.
var levels = []string{"test", "check", "nightly"}

// reaches reports whether the environment asks for a level or a higher one. The full scale includes every level.
func reaches(level string) bool {
	given := os.Getenv(levelVariable)
	if given != "" && !slices.Contains(levels, given) {
		panic(fmt.Sprintf("%s is %q; it must be test, check or nightly", levelVariable, given))
	}
	return Full() || slices.Index(levels, given) >= slices.Index(levels, level)
}

// askedByName reports whether the command names its tests or benchmarks, and no level. Whoever names a test wants it to
// run, and would take a silent skip for a pass.
func askedByName() bool {
	named := func(name string) bool { return flag.Lookup(name).Value.String() != "" }
	return os.Getenv(levelVariable) == "" && (named("test.run") || named("test.bench"))
}

func includes(level string) bool {
	if !flag.Parsed() { // in TestMain
		flag.Parse()
	}
	return reaches(level) || askedByName()
}

func skipBelow(t testing.TB, level string) {
	t.Helper()
	if !includes(level) {
		t.Skipf("it belongs to make %s; name it with -run, or set %s=%[1]s", level, levelVariable)
	}
}

// InCheck reports whether the tests of make check run.
func InCheck() bool { return includes("check") }

// Check leaves a test to make check, because it needs more than Go or is too long for make test.
func Check(t testing.TB) {
	t.Helper()
	skipBelow(t, "check")
}

// InNightly reports whether the environment asks for make nightly, or for more.
func InNightly() bool { return reaches("nightly") }

// Nightly leaves a test to make nightly, because it is long and is not the main path of its suite.
func Nightly(t testing.TB) {
	t.Helper()
	skipBelow(t, "nightly")
}

// OnlyFull skips a test at the normal scale. The reason says what makes the test long.
func OnlyFull(t testing.TB, reason string) {
	t.Helper()
	if !Full() {
		t.Skipf("%s; it runs with %s=full", reason, scaleVariable)
	}
}
