package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// checkLine runs before every command, and refuses a command line that could select other things than its author meant.
// An empty value usually comes from an unset shell variable, and would count as no filter. Without quotes it is no
// word at all, and pflag would take the next flag for the value. Of a repeated flag, pflag would keep only the last.
func (a *App) checkLine(cmd *cobra.Command, args []string) error {
	if cmd.DisableFlagParsing { // a request for shell completion, whose last word is often empty
		return nil
	}
	if i := slices.IndexFunc(args, isBlank); i >= 0 {
		return Usagef("argument %d is empty", i+1)
	}
	// The flags have forgotten their earlier values, so the line is read again. ParseAll sets nothing.
	_, words, _ := cmd.Root().Find(a.args) // the same search has found cmd
	given := map[string]string{}
	err := cmd.Flags().ParseAll(words, func(f *pflag.Flag, value string) error {
		earlier, repeated := given[f.Name]
		given[f.Name] = value
		sameSwitch := f.Value.Type() == "bool" && value == earlier
		if repeated && !sameSwitch && !IsList(f) {
			return Usagef("%s is given twice, and takes one value", f.Name)
		}
		if namesFlag(cmd, value) && slices.Contains(words, value) {
			const text = "%s has no value, and would take %s for one; if that is meant, write --%[1]s=%[2]s"
			return Usagef(text, f.Name, value)
		}
		if isBlank(value) && !acceptsEmpty(cmd, f.Name) {
			return Usagef("%s is empty: give a value, or leave the flag out", f.Name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.checkNamespace(cmd)
}

// checkNamespace refuses a choice of namespaces that is contradictory or empty.
func (a *App) checkNamespace(cmd *cobra.Command) error {
	flag := cmd.Flags().Lookup("namespace")
	variable, set := a.LookupEnv(EnvNamespace)
	switch {
	case flag == nil:
	case flag.Changed && AllNamespaces(cmd):
		return Usagef("namespace excludes --all-namespaces")
	case !flag.Changed && !AllNamespaces(cmd) && set && isBlank(variable):
		return Usagef("%s is empty: give it a value, or unset it", EnvNamespace)
	}
	return nil
}

// IsList reports whether a flag collects its values, and so may be repeated.
func IsList(f *pflag.Flag) bool {
	return f.Value.Type() == "stringSlice" || f.Value.Type() == "stringArray"
}

// namesFlag reports whether a word is one of a command's flags, with or without a value.
func namesFlag(cmd *cobra.Command, word string) bool {
	name, _, _ := strings.Cut(word, "=")
	if long, ok := strings.CutPrefix(name, "--"); ok {
		return cmd.Flags().Lookup(long) != nil
	}
	return len(name) == 2 && name[0] == '-' && cmd.Flags().ShorthandLookup(name[1:]) != nil
}

func isBlank(text string) bool { return strings.TrimSpace(text) == "" }

// acceptsEmpty names the flags that select nothing, and for which scripts have reason to pass an empty value.
func acceptsEmpty(cmd *cobra.Command, flag string) bool {
	var flags []string
	switch cmd.CommandPath() {
	case "sealane serve", "sealane dev": // an empty setting takes back the value of the file or the environment
		return !slices.Contains([]string{"config", "data-dir", "file", "tls"}, flag)
	case "sealane message submit", "sealane stream publish":
		flags = []string{
			"content-type", "event-type", "ordering-key", "origin-stream", "payload", "traceparent", "tracestate",
		}
	case "sealane deadletter list": // its --reason is a filter
		flags = []string{"page-token"}
	default:
		flags = []string{"description", "evidence", "page-token", "reason", "renew-url", "return-url", "theme"}
	}
	return slices.Contains(flags, flag)
}
