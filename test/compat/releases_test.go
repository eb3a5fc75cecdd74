package compat

import (
	_ "embed"
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testscale"
)

//go:embed releases.txt
var releasesFile string

// release is a row of releases.txt.
type release struct {
	name    string
	version rules.Version
}

// releases lists every release, oldest first.
var releases = func() (all []release) {
	for _, row := range regexp.MustCompile(`(?m)^(\d\S*) (\d+) `).FindAllStringSubmatch(releasesFile, -1) {
		version, err := strconv.ParseUint(row[2], 10, 32)
		if err != nil {
			panic(err)
		}
		all = append(all, release{row[1], rules.Version(version)})
	}
	return all
}()

// lastRelease is a list of one.
var lastRelease = releases[len(releases)-1:]

// builtReleases lists the releases whose binaries the tests build and run.
func builtReleases() []release { return testscale.Pick(lastRelease, releases) }

// testdata returns the path of a file that was recorded with the release.
func (r release) testdata(name string) string { return fmt.Sprintf("testdata/%d/%s", r.version, name) }

// leaveOlderToCheck skips every release but the last in make test, which would otherwise grow with each release.
func leaveOlderToCheck(t *testing.T, r release) {
	t.Helper()
	if r != lastRelease[0] {
		testscale.Check(t)
	}
}

// raiseOneLevel leaves a case to make check for the last release, and to make nightly for the others.
func raiseOneLevel(t *testing.T, r release) {
	t.Helper()
	testscale.Check(t)
	if r != lastRelease[0] {
		testscale.Nightly(t)
	}
}

// forEach runs a parallel subtest for each release, so that -run selects a release by its name.
func forEach(t *testing.T, list []release, test func(*testing.T, release)) {
	t.Parallel()
	for _, r := range list {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// TestEveryOlderVersionIsReleased keeps a version from being left behind without its checks when the next one begins.
func TestEveryOlderVersionIsReleased(t *testing.T) {
	next := rules.Oldest
	for _, r := range releases {
		if r.version != next {
			t.Fatalf("releases.txt has version %d where %d belongs", r.version, next)
		}
		next++
	}
	if next < rules.Newest {
		t.Errorf("releases.txt lacks version %d", next)
	}
}
