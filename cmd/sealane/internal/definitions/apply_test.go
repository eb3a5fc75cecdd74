package definitions

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testfile"
)

func TestDiffShowsInvisibleChanges(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{"a b", "a\u00a0b", `"a b" -> "a\u00a0b"`},
		{"é", "e\u0301", `"\u00e9" -> "e\u0301"`},
		{"a", "a\n", `"a" -> "a\n"`},
		{"a", "a\u200b", `"a" -> "a\u200b"`},
		{"e", "é", "e -> é"},
		{"(hidden)", "(hidden)", "(hidden) -> (hidden)"},
	} {
		var out strings.Builder
		change := &sealanev1.FieldChange{Field: "description", Before: c.before, After: c.after}
		printFields(&out, &sealanev1.DefinitionPreview{Changes: []*sealanev1.FieldChange{change}})
		if want := "  ~ description: " + c.want + "\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}

func TestFilesInSubdirectoriesAreReported(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{"a.yaml", "teams/pay/b.yaml", "..data/a.yaml", "images/logo.png"} {
		testfile.Write(t, path, "name: "+filepath.Base(path))
	}
	const warning = `warning: "teams/pay/b.yaml" is left out, because subdirectories are not read; name each with -f`
	for paths, want := range map[string]string{".": warning, ". teams/pay": "", ". ./teams/pay/b.yaml": "", "a.yaml": ""} {
		var warnings strings.Builder
		if _, err := openDefinitions(&cli.App{Err: &warnings}, strings.Fields(paths), &sealanev1.Stream{}); err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimSpace(warnings.String()); got != want {
			t.Errorf("%s: got %q, want %q", paths, got, want)
		}
	}
}

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	for path, text := range files {
		testfile.Write(t, path, text)
	}
}

func TestLinkedSubdirectoriesAreReported(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"all/a.yaml": "name: a", "shared/b.yaml": "name: b"})
	for link, target := range map[string]string{"all/cycle": ".", "all/gone": "nothing", "all/team.yaml": "../shared"} {
		must(t, os.Symlink(target, link))
	}
	const warning = `warning: "all/team.yaml/b.yaml" is left out, because subdirectories are not read; name each with -f`
	for paths, want := range map[string]string{"all": warning, "all shared": "", "all all/team.yaml": ""} {
		var warnings strings.Builder
		if _, err := openDefinitions(&cli.App{Err: &warnings}, strings.Fields(paths), &sealanev1.Stream{}); err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimSpace(warnings.String()); got != want {
			t.Errorf("%s: got %q, want %q", paths, got, want)
		}
	}
}

func TestEmptyFilesOfADirectoryAreSkipped(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{
		"all/a.yaml": "# name: a\n", "all/b.json": "", "all/c.yaml": "---\n", "all/d.yaml": "name: d", "none/a.yaml": "",
	})
	all, err := openDefinitions(&cli.App{}, []string{"all", "none"}, &sealanev1.Stream{})
	if err != nil || len(all) != 1 {
		t.Errorf("got %v, %v, want one stream", all, err)
	}
	// A pipeline whose generator has failed must not report success.
	for paths, want := range map[string]string{
		"none": "none: holds no stream", "all/d.yaml all/a.yaml": "all/a.yaml: holds no stream",
	} {
		_, err := openDefinitions(&cli.App{}, strings.Fields(paths), &sealanev1.Stream{})
		if err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %q", paths, err, want)
		}
	}
}
