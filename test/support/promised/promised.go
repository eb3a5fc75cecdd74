// Package promised reads from the manual which Go packages later releases keep compatible.
package promised

import (
	"os"
	"path/filepath"
	"regexp"
)

// Page is the page of the manual that has the list.
const Page = "docs/operating/upgrading.md"

var (
	row    = regexp.MustCompile(`(?m)^\| Go packages \|.*`)
	quoted = regexp.MustCompile("`([^`]+)`")
)

// Packages returns the paths, inside the module, that the manual of a source tree lists. Releases up to 0.13 list none.
func Packages(tree string) (paths []string, err error) {
	text, err := os.ReadFile(filepath.Join(tree, Page))
	if err != nil {
		return nil, err
	}
	for _, match := range quoted.FindAllSubmatch(row.Find(text), -1) {
		paths = append(paths, string(match[1]))
	}
	return paths, nil
}
