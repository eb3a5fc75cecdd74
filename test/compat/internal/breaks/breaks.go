// Package breaks compares the incompatible changes that a check has found with the intended ones.
//
// List has a line for each intended break of the last release. Above it stands a comment that quotes the changelog's
// row with the upgrade step:
//
//	# Use `Options.Static`
//	go: client: Options.Static: removed
package breaks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// List is the path of the list within the repository.
const List = "test/compat/breaks.txt"

// Kind names the check that finds a break.
type Kind string

// The kinds of breaks.
const (
	Go           Kind = "go"
	Proto        Kind = "proto"
	CLI          Kind = "cli"
	Metric       Kind = "metric"
	ServedMetric Kind = "served"
)

var breakLine = regexp.MustCompile(`^(go|proto|cli|metric|served): .+$`)

// Check fails unless the repository at root lists exactly the breaks found, and announces each in its changelog.
func Check(root, release string, kind Kind, found []string) error {
	listed, err := read(root, release)
	if err != nil {
		return err
	}
	prefix := string(kind) + ": "
	var lines, unlisted, stale []string
	for _, text := range found {
		line := prefix + strings.Join(strings.Fields(text), " ")
		lines = append(lines, line)
		if !slices.Contains(listed, line) {
			unlisted = append(unlisted, line)
		}
	}
	for _, line := range listed {
		if strings.HasPrefix(line, prefix) && !slices.Contains(lines, line) {
			stale = append(stale, line)
		}
	}
	return errors.Join(
		report(unlisted, "these changes break programs that use release %s. Undo each, or give its upgrade step in "+
			"CHANGELOG.md and add its line to "+List, release),
		report(stale, List+" has these breaks of release %s, but they do not occur", release),
	)
}

func report(lines []string, format, release string) error {
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%s:\n%s", fmt.Sprintf(format, release), strings.Join(lines, "\n"))
}

// read returns the listed breaks. The row that each quotes must stand above the changelog's heading of a release.
func read(root, release string) (listed []string, err error) {
	changelog, changelogErr := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	list, listErr := os.ReadFile(filepath.Join(root, List))
	if err := errors.Join(changelogErr, listErr); err != nil {
		return nil, err
	}
	newer, _, ok := strings.Cut(string(changelog), "\n## "+release+"\n")
	if !ok {
		return nil, fmt.Errorf("CHANGELOG.md has no heading for release %s", release)
	}
	var row string
	for i, line := range strings.Split(string(list), "\n") {
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
			row = strings.TrimPrefix(line, "# ")
		case !breakLine.MatchString(line):
			return nil, fmt.Errorf("%s:%d: a break must match %s", List, i+1, breakLine)
		case row == "" || !strings.Contains(newer, "| "+row+" |"):
			return nil, fmt.Errorf("%s:%d: no comment above it quotes a row of CHANGELOG.md since %s", List, i+1, release)
		default:
			listed = append(listed, line)
		}
	}
	return listed, nil
}
