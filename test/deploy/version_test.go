package deploy

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/mod/semver"

	"github.com/sealane/sealane/internal/contract/version"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testscale"
)

// runVersion runs the script deploy/version of a checkout.
func runVersion(t *testing.T, checkout string, args ...string) string {
	return strings.TrimSpace(output(t, exec.Command(checkout+"/deploy/version", args...)))
}

func TestManifestsHaveTheVersion(t *testing.T) {
	for file, pattern := range map[string]string{
		"package.json":                       `(?m)^  "version": "(.*)"`,
		"sdk/typescript/package.json":        `(?m)^  "version": "(.*)"`,
		"sdk/typescript/package-lock.json":   `"name": "sealane",\s+"version": "(.*)"`,
		"sdk/typescript/src/version.ts":      `const version.* = "(.*)"`,
		"sdk/python/src/sealane/_version.py": `__version__ = "(.*)"`,
		"deploy/helm/sealane/Chart.yaml":     `(?m)^(?:appV|v)ersion: (.*)`,
	} {
		found := regexp.MustCompile(pattern).FindAllSubmatch(must(os.ReadFile(root+"/"+file)), -1)
		if len(found) == 0 {
			t.Errorf("%s names no version", file)
		}
		for _, match := range found {
			if string(match[1]) != version.Base {
				t.Errorf("%s has the version %s, and internal/contract/version %s", file, match[1], version.Base)
			}
		}
	}
}

// TestVersionsRise orders the versions of a history as each kind of package manager does.
func TestVersionsRise(t *testing.T) {
	testscale.Check(t)
	checkout := t.TempDir()
	shell := func(script string, args ...string) {
		output(t, commandIn(checkout, "bash", append([]string{"-ec", script, "bash"}, args...)...))
	}
	shell(`mkdir -p deploy internal/contract/version; cp "$1/deploy/version" deploy; git init --quiet
		git config user.name test; git config user.email test@example.com; git config commit.gpgsign false`, programs.Root(t))
	commit := func(base string) string {
		shell(`echo "const Base = \"$1\"" >internal/contract/version/version.go; git add .; git commit --quiet --allow-empty -m test`, base)
		return runVersion(t, checkout)
	}
	// The released clients called themselves 0.1.0, and the chart 0.1.0 and 0.2.0.
	table := strings.Fields(string(must(os.ReadFile(root + "/test/compat/releases.txt"))))
	history := []string{"0.1.0", "0.2.0", table[len(table)-3] + ".0"}
	next := strings.TrimSuffix(version.Base, "-dev")
	for range 11 { // the count gains a digit
		history = append(history, commit(next+"-dev"))
	}
	history = append(history, commit(next), commit("99.0.0-dev"))

	t.Run("dpkg", func(t *testing.T) {
		older := "0~1798310299.61a52d8e" // the released packages had their commit's time and hash
		for _, v := range history {
			newer := runVersion(t, checkout, "debian", v)
			output(t, exec.Command(programs.Find(t, "dpkg"), "--compare-versions", older, "lt", newer))
			older = newer
		}
	})
	t.Run("PEP 440", func(t *testing.T) {
		const rises = `import sys; from packaging.version import Version
v = list(map(Version, sys.argv[1:])); assert all(a < b for a, b in zip(v, v[1:])), v`
		output(t, exec.Command(programs.Find(t, "sdk-python"), append([]string{"-c", rises}, history...)...))
	})
	t.Run("semver", func(t *testing.T) {
		for i, newer := range history[1:] {
			if !semver.IsValid("v"+newer) || semver.Compare("v"+history[i], "v"+newer) >= 0 {
				t.Errorf("%s does not follow %s", newer, history[i])
			}
		}
	})
}
