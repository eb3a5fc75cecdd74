package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/testscale"
)

func TestLinksInTheRepository(t *testing.T) {
	for _, name := range tracked(t, "*.md") {
		for _, dead := range doctest.DeadLinks(repository(t), name) {
			t.Error(dead)
		}
	}
}

// The packages hold only the paths of deploy/manual.txt, so a link that works in a checkout can be dead there.
func TestLinksInThePackagedManual(t *testing.T) {
	testscale.Check(t)
	dir := t.TempDir()
	outputOf(t, "bash", "-ec", `set -o pipefail; tar -cf - -T deploy/manual.txt | tar -C "$0" -xf -`, dir)
	check(t, doctest.CheckManual(os.DirFS(dir)))
}

// The table names packages without links, because the manual is also packaged without the source.
func TestTheTableOfIdeasNamesExistingPackages(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "docs/internals/architecture.md"), "| Idea | Meaning | Package |")
	section, _, _ = strings.Cut(section, "\n\n")
	names := regexp.MustCompile("`([\\w/.]+)`").FindAllStringSubmatch(section, -1)
	if len(names) == 0 {
		t.Fatal("the section names no package")
	}
	for _, name := range names {
		_, err := fs.Stat(repository(t), name[1])
		check(t, err)
	}
}

// A page of the internals or the decisions is named by the README of its folder, which the index names.
func TestIndexNamesEveryPage(t *testing.T) {
	for _, page := range pagesUnder(t, "docs") {
		index := "docs/README.md"
		if page == index {
			continue
		}
		if inFolder(page, "docs/internals", "docs/decisions") && path.Base(page) != "README.md" {
			index = path.Dir(page) + "/README.md"
		}
		if !linksTo(t, index, page) {
			t.Errorf("%s does not name %s", index, page)
		}
	}
}

// Alerts, generated files and comments name pages by their path, which no check of links sees.
func TestPathsInCodeAreCurrent(t *testing.T) {
	pagePath := regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
	for _, name := range tracked(t, ":!*.png", ":!*testdata/*", ":!test/manual", ":!test/support/doctest") {
		for _, page := range pagePath.FindAllString(read(t, name), -1) {
			if _, err := fs.Stat(repository(t), page); err != nil {
				t.Errorf("%s names %s, which has moved or is gone", name, page)
			}
		}
	}
}

func linksTo(t *testing.T, page, target string) bool {
	t.Helper()
	links, err := doctest.Links(repository(t), page)
	check(t, err)
	for _, link := range links {
		if link.Target == target {
			return true
		}
	}
	return false
}
