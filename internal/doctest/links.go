package doctest

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

var (
	relativeLink = regexp.MustCompile(`\]\(([^):# ]*)(?:#([^)]+))?\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation  = regexp.MustCompile(`[^\w -]`)
)

// DeadLinks returns an error for each relative link of a Markdown page whose file or heading is not in files.
func DeadLinks(files fs.FS, page string) []error {
	text, err := prose(files, page)
	if err != nil {
		return []error{err}
	}
	var dead []error
	for _, link := range relativeLink.FindAllStringSubmatch(text, -1) {
		target := page
		if link[1] != "" {
			target = path.Join(path.Dir(page), link[1])
		}
		if err := checkTarget(files, target, link[2]); err != nil {
			dead = append(dead, fmt.Errorf("%s: %w", page, err))
		}
	}
	return dead
}

func checkTarget(files fs.FS, target, anchor string) error {
	if anchor == "" {
		_, err := fs.Stat(files, target)
		return err
	}
	text, err := prose(files, target)
	if err != nil {
		return err
	}
	for _, h := range heading.FindAllStringSubmatch(text, -1) {
		words := punctuation.ReplaceAllString(strings.ToLower(h[1]), "")
		if strings.ReplaceAll(words, " ", "-") == anchor {
			return nil
		}
	}
	return fmt.Errorf("%s has no heading #%s", target, anchor)
}

// prose reads a page without its code blocks, where a shell comment would look like a heading.
func prose(files fs.FS, page string) (string, error) {
	text, err := fs.ReadFile(files, page)
	return codeBlock.ReplaceAllString(string(text), ""), err
}
