package manual

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/sdks"
	"github.com/sealane/sealane/test/support/testscale"
)

// applications has the guides that are written as programs. The pages of one list continue each other.
var applications = [][]string{
	{"docs/guides/customers.md", "docs/guides/requests.md", "docs/guides/support.md"},
	{"docs/guides/versions.md"},
}

func isApplication(page string) bool { return slices.Contains(slices.Concat(applications...), page) }

// language says how a shell runs the blocks of one language.
type language struct{ name, program, run, test string }

var savedAs = regexp.MustCompile(`^(?:#|//) (\S+\.(?:py|mjs))\n`)

func TestApplications(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	site := sdks.Install(t)
	install := fmt.Sprintf("export PYTHONPATH='%s/python'; ln -s '%[1]s/node_modules'", site.Dir)
	for _, l := range []language{
		{name: "python", program: "program.py", run: site.Python, test: site.Python + " -m pytest"},
		{name: "ts", program: "program.mjs", run: site.Node, test: site.Node + " --test"},
	} {
		for _, pages := range applications {
			t.Run(path.Base(pages[0])+"/"+l.name, func(t *testing.T) {
				t.Parallel()
				examples := []doctest.Example{{Code: install}}
				for _, page := range pages {
					examples = append(examples, l.examples(read(t, page))...)
				}
				newShell(t).run(examples)
			})
		}
	}
}

// examples returns the shell blocks of a page, and its blocks in this language as the commands that run them.
func (l language) examples(page string) (examples []doctest.Example) {
	for _, block := range doctest.Blocks(page) {
		switch block.Language {
		case "sh":
			examples = append(examples, doctest.Example{Code: block.Text})
		case l.name:
			examples = append(examples, doctest.Example{Code: l.commands(block.Text)})
		case "text":
			examples[len(examples)-1].Output = block.Text
		}
	}
	return examples
}

func (l language) commands(source string) string {
	file, then := l.program, l.run
	if name := savedAs.FindStringSubmatch(source); name != nil {
		file, then = name[1], "true"
		if strings.Contains(file, "test") {
			then = l.test
		}
	}
	return fmt.Sprintf("cat > %s <<'END_OF_PROGRAM'\n%sEND_OF_PROGRAM\n%s %[1]s", file, source, then)
}
