package compat

import (
	_ "embed"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/sealane/sealane/internal/rules"
)

//go:embed releases.txt
var releasesFile string

// release is a released build, named by its apply version.
type release struct{ version rules.Version }

// releases lists every release, oldest first.
var releases = func() (all []release) {
	for _, line := range regexp.MustCompile(`(?m)^\d+`).FindAllString(releasesFile, -1) {
		version, err := strconv.ParseUint(line, 10, 32)
		if err != nil {
			panic(err)
		}
		all = append(all, release{rules.Version(version)})
	}
	return all
}()

func (r release) String() string { return fmt.Sprint(uint32(r.version)) }

// recentReleases is for the slow tests that find little with an older release that they do not find with the latest.
// It returns only the latest, unless SEALANE_TEST_ALL_RELEASES is set.
func recentReleases() []release {
	if os.Getenv("SEALANE_TEST_ALL_RELEASES") != "" {
		return releases
	}
	return releases[len(releases)-1:]
}

// forEach runs a parallel subtest for each release.
func forEach(t *testing.T, list []release, test func(*testing.T, release)) {
	t.Parallel()
	for _, r := range list {
		t.Run(r.String(), func(t *testing.T) {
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
