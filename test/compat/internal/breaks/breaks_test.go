package breaks

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testfile"
)

func TestCheck(t *testing.T) {
	const (
		removed   = "client: Old: removed"
		line      = "go: " + removed
		comment   = "# Call `Old`\n"
		changelog = "## 0.2\n\n| Call `Old` | Before | Call `New`. |\n\n## 0.1\n\n| Call `Older` | Before | Call `Old`. |\n"
	)
	for _, c := range []struct {
		name, release, list string
		found               []string
		want                string // in the error; empty for none
	}{
		{"no break", "0.1", "", nil, ""},
		{"listed", "0.1", comment + line, []string{removed}, ""},
		{"unlisted", "0.1", "", []string{removed}, "breaks.txt:\n" + line},
		{"listed, and does not occur", "0.1", comment + line, nil, "do not occur"},
		{"one of two is listed", "0.1", comment + line, []string{removed, "a: B: removed"}, "a: B: removed"},
		{"the row of an earlier release", "0.1", "# Call `Older`\n" + line, []string{removed}, "breaks.txt:2"},
		{"another check's break", "0.1", comment + "cli: a", nil, ""},
		{"listed for another check", "0.1", comment + "cli: a", []string{"a"}, "go: a"},
		{"without a row", "0.1", line, []string{removed}, "breaks.txt:1"},
		{"apart from its row", "0.1", comment + "\n" + line, []string{removed}, "breaks.txt:3"},
		{"unknown kind", "0.1", comment + "rust: a", nil, "breaks.txt:2"},
		{"unknown release", "0.10", "", nil, "no heading"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			testfile.Write(t, filepath.Join(root, "CHANGELOG.md"), []byte(changelog))
			testfile.Write(t, filepath.Join(root, List), []byte(c.list))
			err := Check(root, c.release, Go, c.found)
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
