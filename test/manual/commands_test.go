package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/programs"
)

// Most pages show commands that no test can run, because they need a broker, a bucket or a failure. Their names and
// flags are checked against the binary's help.
func TestCommandLines(t *testing.T) {
	t.Parallel()
	cli := newCLI(t)
	for _, page := range append(manualPages(t), tracked(t, "sdk/*/README.md")...) {
		if page == "docs/reference/cli.md" {
			continue // it is generated from the same help
		}
		for _, words := range commandLines(read(t, page)) {
			if err := cli.validate(words); err != nil {
				t.Errorf("%s: sealane %s: %v", page, strings.Join(words, " "), err)
			}
		}
	}
}

func TestCommandLinesFindsMistakes(t *testing.T) {
	t.Parallel()
	cli := newCLI(t)
	for page, want := range map[string]string{
		"`sealane lane pause`":                                         "",
		"`sealane lane pause a --reason=b -o json`":                    "",
		"`sealane serve … --shards 4`":                                 "",
		"`sealane destination delete a`":                               "",
		"`sealane lane\npause a`":                                      "it lacks --reason",
		"`sealane lane halt a`":                                        `there is no command "halt"`,
		"`sealane lane get a --fast`":                                  "there is no flag --fast",
		"```sh\nuntil sealane lane get a \\\n -z; do :; done\n```":     "there is no flag -z",
		"```sh\nx=$(sealane message get \"--no flag\" | grep -z)\n```": "",
		"```sh\nsealane lane reset a # with --reason\n```":             "it lacks --reason",
	} {
		lines := commandLines(page)
		if len(lines) != 1 {
			t.Errorf("%q has the command lines %q, want one", page, lines)
			continue
		}
		got := ""
		if err := cli.validate(lines[0]); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", page, got, want)
		}
	}
}

var (
	codeSpan = regexp.MustCompile("`[^`]+`")
	quoted   = regexp.MustCompile(`"[^"\n]*"|'[^'\n]*'`)
	// invocation matches sealane where a command can begin, and its arguments up to where the command ends.
	invocation = regexp.MustCompile(`(?m)(?:^|[|;&($]|\b(?:until|while|if|then|do|sudo|xargs -r)) *sealane +([^|;&)<>#\n]*)`)
)

// commandLines returns the arguments of each call of sealane in the code spans and shell blocks of a page.
func commandLines(page string) [][]string {
	var code []string
	for _, span := range codeSpan.FindAllString(doctest.Prose(page), -1) {
		code = append(code, strings.ReplaceAll(strings.Trim(span, "`"), "\n", " "))
	}
	for _, block := range doctest.Blocks(page) {
		if block.Language == "sh" || block.Language == "console" {
			code = append(code, strings.ReplaceAll(block.Text, "\\\n", " "))
		}
	}
	var lines [][]string
	for _, match := range invocation.FindAllStringSubmatch(quoted.ReplaceAllString(strings.Join(code, "\n"), "TEXT"), -1) {
		lines = append(lines, strings.Fields(match[1]))
	}
	return lines
}

// command is what the help says of one command.
type command struct {
	subcommands []string
	flags       []string
	required    []string // the flags that its usage line has outside of brackets
}

// cli knows the commands of the binary, and asks for the help of each only once.
type cli struct {
	t        *testing.T
	binary   string
	commands map[string]command
}

func newCLI(t *testing.T) *cli {
	return &cli{t: t, binary: programs.Sealane(t), commands: map[string]command{}}
}

var (
	flagName       = regexp.MustCompile(`^--?[a-z][a-z0-9-]*`)
	flagLine       = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[a-z0-9-]+)`)
	subcommandList = regexp.MustCompile(`(?m)^(?:Available Commands|Everyday commands|Commands to .*):\n((?:  .*\n)+)`)
	subcommandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) `)
	bracketed      = regexp.MustCompile(`\[[^\]]*\]|\([^)]*\)|\{[^}]*\}`)
)

func (c *cli) command(path []string) command {
	name := strings.Join(path, " ")
	if known, ok := c.commands[name]; ok {
		return known
	}
	help := outputOf(c.t, c.binary, append(slices.Clone(path), "--help")...)
	_, help, found := strings.Cut(help, "Usage:\n")
	if !found {
		c.t.Fatalf("the help of %q has no usage", name)
	}
	if strings.Contains(help, "`sealane help connection`") {
		help += outputOf(c.t, c.binary, "help", "connection")
	}
	var described command
	usage, _, _ := strings.Cut(help, "\n")
	described.required = flagsAmong(strings.Fields(bracketed.ReplaceAllString(usage, "")))
	for _, match := range flagLine.FindAllStringSubmatch(help, -1) {
		described.flags = append(described.flags, match[1], match[2])
	}
	for _, list := range subcommandList.FindAllStringSubmatch(help, -1) {
		for _, match := range subcommandLine.FindAllStringSubmatch(list[1], -1) {
			described.subcommands = append(described.subcommands, match[1])
		}
	}
	c.commands[name] = described
	return described
}

// validate returns the first mistake of a command line. Required flags may be missing where the text only names the
// command, or leaves out arguments with "…".
func (c *cli) validate(words []string) error {
	depth := 0
	named := c.command(nil)
	for len(named.subcommands) > 0 && depth < len(words) && !flagName.MatchString(words[depth]) {
		if !slices.Contains(named.subcommands, words[depth]) {
			return fmt.Errorf("there is no command %q", words[depth])
		}
		depth++
		named = c.command(words[:depth])
	}
	arguments := words[depth:]
	flags := flagsAmong(arguments)
	for _, flag := range flags {
		if !slices.Contains(named.flags, flag) {
			return fmt.Errorf("there is no flag %s", flag)
		}
	}
	if len(arguments) == 0 || slices.Contains(arguments, "…") {
		return nil
	}
	for _, flag := range named.required {
		if !slices.Contains(flags, flag) {
			return fmt.Errorf("it lacks %s", flag)
		}
	}
	return nil
}

func flagsAmong(words []string) []string {
	var flags []string
	for _, word := range words {
		if flag := flagName.FindString(word); flag != "" {
			flags = append(flags, flag)
		}
	}
	return flags
}
