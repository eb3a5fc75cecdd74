package manual

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/promised"
)

// A page shows a Go package by its import path, or by a name such as server.Config.
func TestPromisedPackagesAreThoseThatTheManualShows(t *testing.T) {
	var text strings.Builder
	for _, page := range slices.Concat(manualPages(t), tracked(t, "examples/*.go", ":!*_test.go")) {
		if page != promised.Page && page != "CHANGELOG.md" && !inFolder(page, "docs/internals", "docs/decisions") {
			text.WriteString(read(t, page))
		}
	}
	shown := map[string]bool{}
	for _, match := range regexp.MustCompile(`github\.com/sealane/sealane/([\w/]+)`).FindAllStringSubmatch(text.String(), -1) {
		shown[match[1]] = true
	}
	qualifiers := map[string]bool{}
	for _, match := range regexp.MustCompile("[`( ](\\w+)\\.[A-Z]\\w*[a-z][^`\n]*`").FindAllStringSubmatch(text.String(), -1) {
		qualifiers[match[1]] = true
	}
	for _, file := range tracked(t, "*.go", ":!*internal/*", ":!test", ":!cmd", ":!examples") {
		if dir := path.Dir(file); qualifiers[path.Base(dir)] {
			shown[dir] = true
		}
	}

	listed, err := promised.Packages(programs.Root(t))
	check(t, err)
	slices.Sort(listed)
	if want := slices.Sorted(maps.Keys(shown)); !slices.Equal(listed, want) {
		t.Errorf("%s promises the Go packages %q, but the manual and the examples show %q", promised.Page, listed, want)
	}
}
