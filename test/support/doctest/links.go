package doctest

import (
	"errors"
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

// Link is a relative link of a page.
type Link struct {
	Target string // the linked file's path, relative to the root of the file system
	Anchor string
}

// Links returns the relative links of a Markdown page.
func Links(files fs.FS, page string) ([]Link, error) {
	text, err := prose(files, page)
	if err != nil {
		return nil, err
	}
	var links []Link
	for _, match := range relativeLink.FindAllStringSubmatch(text, -1) {
		link := Link{Target: page, Anchor: match[2]}
		if match[1] != "" {
			link.Target = path.Join(path.Dir(page), match[1])
		}
		links = append(links, link)
	}
	return links, nil
}

// DeadLinks returns an error for each relative link of a Markdown page whose file or heading is not in files.
func DeadLinks(files fs.FS, page string) []error {
	links, err := Links(files, page)
	if err != nil {
		return []error{err}
	}
	var dead []error
	for _, link := range links {
		if err := checkTarget(files, link.Target, link.Anchor); err != nil {
			dead = append(dead, fmt.Errorf("%s: %w", page, err))
		}
	}
	return dead
}

// CheckManual returns the dead links of every page of an unpacked manual, which must have a README.
func CheckManual(manual fs.FS) error {
	if _, err := fs.Stat(manual, "README.md"); err != nil {
		return err
	}
	var dead []error
	err := fs.WalkDir(manual, ".", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") {
			dead = append(dead, DeadLinks(manual, name)...)
		}
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(dead...)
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
	return Prose(string(text)), err
}
