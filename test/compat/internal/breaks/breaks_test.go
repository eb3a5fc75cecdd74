package breaks

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	const (
		removed  = "client: Old: removed"
		comment  = "  <!-- break go: client: Old: removed -->\n"
		entry    = "- Call `New` in place\n  of `Old`.\n"
		newest   = "## 0.2 (under development)\n\n"
		released = "\n## 0.1\n\n"
	)
	for _, c := range []struct {
		name, changelog string
		found           []string
		want            string // in the error; empty for none
	}{
		{"no break", newest + entry + released, nil, ""},
		{"listed", newest + entry + comment + released, []string{removed}, ""},
		{"unlisted", newest + entry + released, []string{removed}, "its line:\n" + strings.TrimSuffix(comment, "\n")},
		{"listed, and does not occur", newest + entry + comment + released, nil, "do not occur"},
		{"one of two is listed", newest + entry + comment + released, []string{removed, "a: B: removed"}, "a: B: removed"},
		{"listed for an earlier release", newest + released + entry + comment, []string{removed}, "break programs"},
		{"an earlier release's break", newest + released + entry + comment, nil, ""},
		{"another check's break", newest + entry + "  <!-- break cli: a -->\n" + released, nil, ""},
		{"listed for another check", newest + entry + "  <!-- break cli: a -->\n" + released, []string{"a"}, "go: a"},
		{"without an entry", newest + comment + released, []string{removed}, "CHANGELOG.md:3"},
		{"apart from its entry", newest + entry + "\n" + comment + released, []string{removed}, "CHANGELOG.md:6"},
		{"unknown kind", newest + entry + "  <!-- break rust: a -->\n" + released, nil, "CHANGELOG.md:5"},
		{"unknown release", newest + entry + "\n## 0.10\n", nil, "no heading"},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := Check(c.changelog, "0.1", Go, c.found)
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
