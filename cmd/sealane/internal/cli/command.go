package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// Group builds a command that only has subcommands.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: use, Short: short, Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return UnknownCommand(cmd, args[0])
			}
			return &UsageError{fmt.Errorf("%s needs a command", cmd.CommandPath()),
				fmt.Sprintf("`%s --help` shows them", cmd.CommandPath())}
		},
	}
	c.AddCommand(commands...)
	return c
}

// UnknownCommand returns the usage error for an unknown subcommand, with suggestions of similar names and
// of commands that have this name one level down.
func UnknownCommand(cmd *cobra.Command, name string) error {
	try := fmt.Sprintf("`%s --help` shows the commands", cmd.CommandPath())
	cmd.SuggestionsMinimumDistance = 2
	near := cmd.SuggestionsFor(name)
	for _, group := range cmd.Commands() {
		for _, sub := range group.Commands() {
			if sub.Name() == name {
				near = append(near, group.Name()+" "+name)
			}
		}
	}
	if len(near) > 0 {
		try = "did you mean " + strings.Join(near, " or ") + "? " + try
	}
	return &UsageError{fmt.Errorf("%s has no command %q", cmd.CommandPath(), name), try}
}

// unknownName returns the word of a command line that stands where a subcommand of cmd should, or "".
func unknownName(cmd *cobra.Command, args []string) string {
	if !cmd.HasSubCommands() {
		return ""
	}
	_, rest, _ := cmd.Root().Find(args) // the same search has found cmd
	flags := cmd.Flags()
	flags.ParseErrorsAllowlist.UnknownFlags = true
	_ = flags.Parse(rest) // the words before a bad value are enough
	if flags.NArg() == 0 {
		return ""
	}
	// An unknown flag is assumed to have a value. If that value is a command, the flag is the mistake.
	before := rest[:slices.Index(rest, flags.Arg(0))]
	for _, sub := range cmd.Commands() {
		if slices.Contains(before, sub.Name()) {
			return ""
		}
	}
	return flags.Arg(0)
}

// Args checks the number of arguments and names the missing ones.
func Args(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, got []string) error {
		if len(got) < len(names) {
			return &UsageError{fmt.Errorf("%s is missing", names[len(got)]), "usage: " + cmd.UseLine()}
		}
		if len(got) > len(names) {
			extra := got[len(names)]
			if cmd.HasParent() && cmd.Parent().Name() == "secret" {
				extra = conceal.Hidden // these commands take a secret on standard input, and users pass it here instead
			}
			return &UsageError{fmt.Errorf("%q is one argument too many", extra), "usage: " + cmd.UseLine()}
		}
		return nil
	}
}
