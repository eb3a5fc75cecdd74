package manual

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
)

func guides(t *testing.T) []string { return append(pagesUnder(t, "docs/guides"), "README.md") }

// furtherChecks has what some pages promise beyond the output that they show.
var furtherChecks = map[string]func(t *testing.T, examples []doctest.Example, outputs []string){
	"README.md":              checkReadmeOutput,
	"docs/guides/sending.md": checkAllOutputIsShown,
}

func TestGuides(t *testing.T) {
	t.Parallel()
	for _, page := range slices.DeleteFunc(guides(t), isApplication) {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			examples := doctest.Examples(read(t, page))
			if page == "README.md" {
				examples = examples[1:] // the first one runs these tests
			}
			if len(examples) == 0 {
				t.Fatal("the page has no examples")
			}
			outputs := newShell(t).run(examples)
			if further := furtherChecks[page]; further != nil {
				further(t, examples, outputs)
			}
		})
	}
}

func checkReadmeOutput(t *testing.T, _ []doctest.Example, outputs []string) {
	out := strings.Join(outputs, "")
	for _, want := range []string{"whsec_", "billing: DELIVERED", "event_id", "/portal"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func checkAllOutputIsShown(t *testing.T, examples []doctest.Example, outputs []string) {
	for i, e := range examples {
		if e.Output == "" && !e.Matches(outputs[i]) {
			t.Errorf("%s\nprinted what the page does not show:\n%s", e.Code, outputs[i])
		}
	}
}

// TestGuides leaves out the README's first block, so that block must hold nothing else.
func TestReadmeOpensWithDemoAndTest(t *testing.T) {
	const firstScreen = 24 // lines
	lines := strings.SplitAfter(read(t, "README.md"), "\n")
	examples := doctest.Examples(strings.Join(lines[:firstScreen], ""))
	want := regexp.MustCompile(`^make demo +#.*\nmake test +#.*\n$`)
	if len(examples) == 0 || !want.MatchString(examples[0].Code) {
		t.Errorf("the first %d lines have the examples %q, want make demo and make test first", firstScreen, examples)
	}
}

// clientTests are the files that run the python and ts blocks of the guides that they name, with how many blocks of each
// language they run on a page.
var clientTests = map[string]int{
	"test/sdk/examples_test.go": math.MaxInt,
	"test/outbox/sdk_test.go":   1,
}

func TestEveryBlockOfAGuideIsRun(t *testing.T) {
	for _, page := range guides(t) {
		text := read(t, page)
		if prose := doctest.Prose(text); strings.Contains(prose, "```") || strings.Contains(prose, "~~~") {
			t.Errorf("%s has a block that is indented or has an unusual fence, so no test finds it", page)
		}
		clientBlocks := 0
		for file, count := range clientTests {
			if strings.Contains(read(t, file), page+`"`) && page != "README.md" {
				clientBlocks = max(clientBlocks, count)
			}
		}
		seen := map[string]int{}
		for i, block := range doctest.Blocks(text) {
			seen[block.Language]++
			run := false
			switch block.Language {
			case "sh", "go":
				run = true
			case "text":
				run = i > 0 // it is the output of the block before it
			case "java":
				run = isJavaExcerpt(t, block.Text)
			case "python", "ts":
				run = isApplication(page) || seen[block.Language] <= clientBlocks
			}
			if !run {
				t.Errorf("%s has a %q block that no test runs:\n%s", page, block.Language, block.Text)
			}
		}
	}
}
