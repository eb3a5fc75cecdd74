package doctest

import (
	"regexp"
	"slices"
	"strings"
)

// Example is a block of a page that can be run, with the output that the page shows for it.
type Example struct {
	Language string // sh, go, python or ts
	Code     string
	Output   string // the text block that follows the code; empty if there is none
}

var codeBlock = regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```$")

// Block is a fenced block of a page.
type Block struct {
	Language string // empty if the fence names none
	Text     string
}

// Blocks returns the fenced blocks of a Markdown page in order. A block in a list item loses its indentation.
func Blocks(page string) []Block {
	var blocks []Block
	for _, match := range codeBlock.FindAllStringSubmatch(page, -1) {
		indent, language, text := match[1], match[2], match[3]
		text = strings.ReplaceAll(strings.TrimPrefix(text, indent), "\n"+indent, "\n")
		blocks = append(blocks, Block{Language: language, Text: text})
	}
	return blocks
}

// Prose returns a page without its fenced blocks.
func Prose(page string) string { return codeBlock.ReplaceAllString(page, "") }

// Examples returns the sh and go blocks of a Markdown page, in order.
func Examples(page string) []Example { return ExamplesIn(page, "sh", "go") }

// ExamplesIn returns the blocks in some of the languages sh, go, python and ts.
func ExamplesIn(page string, languages ...string) []Example {
	var examples []Example
	for _, block := range Blocks(page) {
		switch {
		case slices.Contains([]string{"sh", "go", "python", "ts"}, block.Language):
			examples = append(examples, Example{Language: block.Language, Code: block.Text})
		case block.Language == "text" && len(examples) > 0:
			examples[len(examples)-1].Output += block.Text
		}
	}
	return slices.DeleteFunc(examples, func(e Example) bool { return !slices.Contains(languages, e.Language) })
}

// Matches reports whether out is the output that the page shows. In the page, "…" stands for any text within a line.
// Spaces and empty lines are ignored, because protobuf's JSON encoder varies its spacing between builds.
func (e Example) Matches(out string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(compact(e.Output)), "…", ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(compact(out))
}

func compact(text string) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(text, " ", "")), "\n")
}
