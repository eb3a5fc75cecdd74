package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// Confirm asks the user on a terminal to confirm an action that is hard to undo. Without a terminal it requires --yes.
func (a *App) Confirm(yes bool, question string) error {
	if yes {
		return nil
	}
	if !IsTerminal(a.In) {
		return Usagef("yes is missing: this needs a confirmation, and nobody can be asked here; " +
			"try --dry-run, then add --yes")
	}
	prompt := a.Err
	if terminal, ok := a.In.(io.Writer); ok && !IsTerminal(a.Err) {
		prompt = terminal // standard error is redirected, so the user would not see the question there
	}
	fmt.Fprintf(prompt, "%s [y/N] ", question)
	answer, err := bufio.NewReader(a.In).ReadString('\n')
	if err != nil {
		fmt.Fprintln(prompt) // the end of input is not echoed as a line break
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	if err != nil || answer != "y" && answer != "yes" {
		return Usagef("not confirmed; nothing was done (--yes confirms without asking)")
	}
	return nil
}

// MaxFileItems bounds the YAML keys and list items of a file of definitions or settings.
const MaxFileItems = 250_000

// Open opens the file that a flag names, or standard input for "-". It also returns the name to use in errors.
func (a *App) Open(flag, path string) (name string, r io.ReadCloser, err error) {
	if path == "-" {
		return "standard input", io.NopCloser(a.In), nil
	}
	if r, err = os.Open(path); err != nil {
		return "", nil, Usagef("%s: %s: %w", flag, path, Cause(err))
	}
	return path, r, nil
}

// MaxPayload is the largest payload that any node accepts. A node may have a lower limit, which its refusal names.
const MaxPayload = 16 << 20

// PairsFlag reads the values of a repeated NAME=VALUE flag.
func PairsFlag(flag string, pairs []string) (map[string]string, error) {
	out := make(map[string]string, len(pairs))
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, Usagef("%s is %q, want NAME=VALUE", flag, conceal.Key(pair))
		}
		if _, twice := out[name]; twice {
			return nil, Usagef("%s %q stands twice", flag, name)
		}
		out[name] = value
	}
	return out, nil
}

// ReadPayload returns the text of --payload, or reads the path of --file, or else standard input.
func (a *App) ReadPayload(cmd *cobra.Command, text, path string) ([]byte, error) {
	inline, file := cmd.Flags().Changed("payload"), cmd.Flags().Changed("file")
	switch {
	case inline && file:
		return nil, Usagef("payload and file exclude each other")
	case inline:
		return []byte(text), nil
	case file && path != "-":
		return ReadPayloadFile("file", path)
	case !file && isDevice(a.In):
		return nil, Usagef("payload is missing: name --payload or --file, or send it to standard input")
	}
	return readPayload("standard input", a.In)
}

// ReadPayloadFile reads a payload from the file that a flag names.
func ReadPayloadFile(flag, path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, Usagef("%s: %s: %w", flag, path, Cause(err))
	}
	defer f.Close()
	return readPayload(flag+": "+path, f)
}

// isDevice reports whether r is a device: a terminal, or the null device that schedulers give to their jobs.
func isDevice(r io.Reader) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

func readPayload(name string, r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxPayload+1))
	if err != nil {
		return nil, Usagef("%s: %w", name, Cause(err))
	}
	if len(b) > MaxPayload {
		return nil, Usagef("%s: the payload has more than %d bytes", name, MaxPayload)
	}
	return b, nil
}

// Cause strips the path from an *os.PathError, for messages that name the path already.
func Cause(err error) error {
	if p, ok := errors.AsType[*os.PathError](err); ok {
		return p.Err
	}
	return err
}
