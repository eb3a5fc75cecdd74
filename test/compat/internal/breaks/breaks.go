// Package breaks compares the incompatible changes that a check has found with those that the changelog announces.
//
// An intended break is an HTML comment at the end of the changelog's entry that gives the upgrade step:
//
//	<!-- break go: client: Options.Static: removed -->
package breaks

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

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

var (
	anyComment = regexp.MustCompile(`<!--\s*break`)
	comment    = regexp.MustCompile(`^  <!-- break (go|proto|cli|metric|served): .+ -->$`)
)

// Check fails unless the entries of the changelog that are newer than the release list exactly the breaks found.
func Check(changelog, release string, kind Kind, found []string) error {
	listed, err := listedSince(changelog, release)
	if err != nil {
		return err
	}
	prefix := fmt.Sprintf("  <!-- break %s: ", kind)
	var comments, unlisted, stale []string
	for _, text := range found {
		c := prefix + strings.Join(strings.Fields(text), " ") + " -->"
		comments = append(comments, c)
		if !slices.Contains(listed, c) {
			unlisted = append(unlisted, c)
		}
	}
	for _, c := range listed {
		if strings.HasPrefix(c, prefix) && !slices.Contains(comments, c) {
			stale = append(stale, c)
		}
	}
	return errors.Join(
		report(unlisted, "these changes break programs that use release %s. Undo each, or give its upgrade step in "+
			"CHANGELOG.md and end that entry with its line", release),
		report(stale, "CHANGELOG.md lists these breaks of release %s, but they do not occur", release),
	)
}

func report(lines []string, format, release string) error {
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%s:\n%s", fmt.Sprintf(format, release), strings.Join(lines, "\n"))
}

// listedSince returns the comments above the heading of a release.
func listedSince(changelog, release string) (listed []string, err error) {
	inEntry := false
	for i, line := range strings.Split(changelog, "\n") {
		if line == "## "+release {
			return listed, nil
		}
		if anyComment.MatchString(line) {
			if !inEntry || !comment.MatchString(line) {
				return nil, fmt.Errorf("CHANGELOG.md:%d: a break is an indented line of an entry that matches %s", i+1, comment)
			}
			listed = append(listed, line)
		}
		inEntry = strings.HasPrefix(line, "- ") || inEntry && strings.HasPrefix(line, "  ")
	}
	return nil, fmt.Errorf("CHANGELOG.md has no heading for release %s", release)
}
