package manual

import (
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
)

func repository(t *testing.T) fs.FS { return os.DirFS(programs.Root(t)) }

// read returns a file, whose name is relative to the repository's root.
func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository(t), name)
	check(t, err)
	return string(text)
}

// pagesUnder returns the Markdown pages in a folder and below it, also those that git does not know yet.
func pagesUnder(t *testing.T, folder string) []string {
	t.Helper()
	var pages []string
	check(t, fs.WalkDir(repository(t), folder, func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") {
			pages = append(pages, name)
		}
		return err
	}))
	if len(pages) == 0 {
		t.Fatalf("%s has no pages", folder)
	}
	return pages
}

// manualPages returns every page of the manual.
func manualPages(t *testing.T) []string {
	return append(pagesUnder(t, "docs"), "README.md", "CHANGELOG.md")
}

func inFolder(page string, folders ...string) bool {
	for _, folder := range folders {
		if strings.HasPrefix(page, folder+"/") {
			return true
		}
	}
	return false
}

// tracked returns the files in git that match the patterns.
func tracked(t *testing.T, patterns ...string) []string {
	t.Helper()
	return strings.Fields(outputOf(t, programs.Find(t, "git"), append([]string{"ls-files"}, patterns...)...))
}

// outputOf runs a program in the repository's root, and returns its standard output. The program must succeed.
func outputOf(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = programs.Root(t)
	return realnode.Run(t, cmd)
}

var check = testcheck.NoError
