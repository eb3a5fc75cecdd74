package deploy

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/doctest"
)

func tracked(t *testing.T, patterns ...string) []string {
	return strings.Fields(output(t, commandIn(root, "git", append([]string{"ls-files"}, patterns...)...)))
}

// Comments in Go are not shown to users; everything else here can be.
func TestNothingCitesDocumentsThatUsersLack(t *testing.T) {
	citation := regexp.MustCompile(`\b(DESIGN|REQUIREMENTS|REPLICATION|OUTAGES|UPGRADES|R\d{3}|[A-E]\.\d)\b`)
	for _, name := range tracked(t, "*.md", "*.proto", "docs/*.yaml", "*.go", ":!*test.go", ":!*test/*.go") {
		for i, line := range strings.Split(string(must(os.ReadFile(filepath.Join(root, name)))), "\n") {
			if strings.HasSuffix(name, ".go") {
				line, _, _ = strings.Cut(line, "// ")
			}
			if found := citation.FindString(line); found != "" {
				t.Errorf("%s:%d cites %s", name, i+1, found)
			}
		}
	}
}

func TestLinksInTheRepository(t *testing.T) {
	for _, name := range tracked(t, "*.md") {
		for _, dead := range doctest.DeadLinks(os.DirFS(root), name) {
			t.Error(dead)
		}
	}
}

// The packages hold only the paths of deploy/manual.txt, so a link that works in a checkout can be dead there.
func TestLinksInThePackagedManual(t *testing.T) {
	dir := t.TempDir()
	output(t, commandIn(root, "bash", "-ec", `set -o pipefail; tar -cf - -T deploy/manual.txt | tar -C "$0" -xf -`, dir))
	checkLinks(t, dir)
}

// checkLinks checks every page of an unpacked manual.
func checkLinks(t *testing.T, dir string) {
	t.Helper()
	manual := os.DirFS(dir)
	if _, err := fs.Stat(manual, "README.md"); err != nil {
		t.Fatal(err)
	}
	err := fs.WalkDir(manual, ".", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") {
			for _, dead := range doctest.DeadLinks(manual, name) {
				t.Error(dead)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
