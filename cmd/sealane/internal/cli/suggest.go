package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/internal/base/access"
)

// Suggest formats a command line that begins with "sealane", and adds the flags with which it reaches the same node, as
// the same caller and in the same namespace. The tree of commands says which of them it takes.
//
// It leaves out credentials from the environment. It names a namespace from there, because in another shell the command
// would act on the objects of those names in the caller's own namespace.
func (a *App) Suggest(format string, args ...any) string {
	line := fmt.Sprintf(format, args...)
	words := strings.Fields(line)
	has := func(flag string) bool { return slices.Contains(words, "--"+flag) } // a repeated flag would be refused
	if a.root == nil || has("help") {
		return line
	}
	cmd, _, err := a.root.Find(words[1:])
	if err != nil || cmd.Annotations[connects] == "" {
		return line
	}
	if !a.savedAddr && !has("addr") {
		line += AddrFlagFor(a.Addr)
	}
	c := &a.caller
	if c.plaintext && !has("plaintext") {
		line += " --plaintext"
	}
	given := [][2]string{
		{"context", a.context}, {"tls-ca", c.ca}, {"tls-cert", c.cert}, {"tls-key", c.key}, {"api-key", c.apiKey},
		{"id-token", c.idToken},
	}
	// A command with a --namespace of its own takes --all in place of it.
	if !has("all-namespaces") && (EntersNamespace(cmd) || cmd.Flag("namespace") != nil && !has("all")) {
		given = append(given, [2]string{"namespace", cmp.Or(a.suggestedNamespace, a.namespace)})
	}
	for _, f := range given {
		if f[1] != "" && !has(f[0]) && !access.IsKey(f[1]) && !looksLikeToken(f[1]) {
			line += " --" + f[0] + " " + ShellWord(f[1])
		}
	}
	return line
}

// EntersNamespace reports whether a command has the --namespace of ClientFlags.
func EntersNamespace(cmd *cobra.Command) bool {
	if flag := cmd.Flag("namespace"); flag != nil {
		_, ok := flag.Annotations[entersNamespace]
		return ok
	}
	return false
}

// quotedCommand matches the markup by which any text, of a node too, suggests a command.
var quotedCommand = regexp.MustCompile("`sealane [^`\n]*`")

// Advice passes the commands in backquotes in a text through Suggest.
func (a *App) Advice(text string) string {
	return quotedCommand.ReplaceAllStringFunc(text, func(quoted string) string {
		return "`" + a.Suggest("%s", strings.Trim(quoted, "`")) + "`"
	})
}

// Advising returns a writer that passes each write through Advice.
func (a *App) Advising(w io.Writer) io.Writer { return adviser{a, w} }

type adviser struct {
	a *App
	w io.Writer
}

func (x adviser) Write(p []byte) (int, error) {
	_, err := io.WriteString(x.w, x.a.Advice(string(p)))
	return len(p), err
}
