package compat

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
)

const root = "../.."

// program is the path of an executable.
type program string

// output runs the program and returns what it printed. The error includes standard error.
func (p program) output(ctx context.Context, stdin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, string(p), args...)
	cmd.Stdin, cmd.Stderr, cmd.Env = strings.NewReader(stdin), &stderr, realnode.Environment()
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

// prepared is what TestMain has made of a release.
type prepared struct{ binary, metricsLister program }

var (
	preparedReleases = map[release]prepared{}
	currentLister    program
)

// TestMain builds everything first, so that no deadline of a test includes a build.
func TestMain(m *testing.M) {
	// The tests mostly wait for retention, so more of them than there are cores can run at once.
	if err := flag.Set("test.parallel", "4"); err != nil {
		log.Fatal(err)
	}
	programs.Prepare(programs.Node)
	programs.PrepareForCheck(programs.NodeWithFaults)
	if testscale.InCheck() && !testing.Short() {
		currentLister = buildLister(root)
		for _, r := range releasesToBuild() {
			if source := programs.MustRun("./release", "source", r.name); source != "" {
				binary := programs.MustRun("./release", "binary", r.name)
				preparedReleases[r] = prepared{binary: program(binary), metricsLister: buildLister(source)}
			}
		}
	}
	m.Run()
}

// releasesToBuild is builtReleases, or only the one that make was given.
func releasesToBuild() []release {
	for _, r := range releases {
		if r.name == os.Getenv("RELEASE") {
			return []release{r}
		}
	}
	if *recording {
		return releases
	}
	return builtReleases()
}

// buildLister builds the program that lists the metrics of a source tree.
func buildLister(tree string) program {
	const binary = "bin/test/listmetrics"
	source, err := filepath.Abs("internal/listmetrics/main.go")
	if err != nil {
		log.Fatal(err)
	}
	// With the tags of the binaries, everything but the lister is already compiled.
	programs.MustRun("go", "build", "-C", tree, programs.FaultTags, "-ldflags=-w", "-o", binary, source)
	return program(filepath.Join(tree, binary))
}

// prepared skips the test unless the release has been built.
func (r release) prepared(t *testing.T) prepared {
	t.Helper()
	testscale.Check(t)
	p, ok := preparedReleases[r]
	if !ok {
		t.Skipf("release %s is not built: -short or RELEASE leaves it out, or git history lacks its commit", r.name)
	}
	return p
}

func (r release) binary(t *testing.T) program {
	t.Helper()
	return r.prepared(t).binary
}

// currentBinary is the binary of the working tree.
func currentBinary(t *testing.T) program {
	t.Helper()
	return program(programs.Sealane(t))
}
