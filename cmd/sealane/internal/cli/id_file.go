package cli

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/internal/input"
)

// Limits of a file of IDs.
const (
	maxIDs    = 100_000
	maxIDLine = 1 << 20 // old Mac files are a single line for this limit
)

// IDKind describes the IDs that a command takes.
type IDKind struct {
	Name  string // with its article, such as "a message ID"
	Valid func(id string) bool
}

// MessageIDs checks only the form of an ID. The node verifies its length and checksum.
var MessageIDs = IDKind{"a message ID", regexp.MustCompile(`^msg_[\w-]+$`).MatchString}

// IDsFrom is the flag that names a file of IDs, in addition to those in a command's arguments.
const IDsFrom = "ids-from"

// ArgsFromFile gives the flag IDsFrom to a command whose arguments are IDs, and returns the command.
func (a *App) ArgsFromFile(c *cobra.Command, kind IDKind) *cobra.Command {
	a.idFileFlag(c, IDsFrom, kind, func(args, ids []string) []string { return append(args, ids...) })
	return c
}

// ListFromFile does the same for a flag that collects IDs in list. For --keep it adds --keep-from.
func (a *App) ListFromFile(c *cobra.Command, flag string, list *[]string, kind IDKind) {
	a.idFileFlag(c, flag+"-from", kind, func(args, ids []string) []string {
		*list = append(*list, ids...)
		return args
	})
}

// idFileFlag adds a flag that names a file of IDs. add takes those IDs, and returns the arguments for the command.
func (a *App) idFileFlag(c *cobra.Command, flag string, kind IDKind, add func(args, ids []string) []string) {
	path := c.Flags().String(flag, "", "file with "+kind.Name+" on each line; - is standard input")
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if *path == "" {
			return run(cmd, args)
		}
		name, file, err := a.Open(flag, *path)
		if err != nil {
			return err
		}
		defer file.Close()
		ids, err := readIDs(file, kind)
		if err != nil {
			return Usagef("%s: %s: %w", flag, name, Cause(err))
		}
		return run(cmd, add(args, ids))
	}
}

// idHeading matches the heading that a spreadsheet or a database puts above a column of IDs.
var idHeading = regexp.MustCompile(`(?i)^([a-z]+[ _-]?)?ids?$`)

// readIDs returns the different IDs of a file. A file without any is an error, because no IDs may mean all.
func readIDs(r io.Reader, kind IDKind) (ids []string, err error) {
	seen := map[string]bool{}
	for line, err := range input.Lines(r, maxIDLine) {
		if err != nil {
			return nil, err
		}
		// CSV, and jq without -r, put quotes and separators around a value.
		id := strings.Trim(string(line.Text), "\"',; \t\u00a0")
		switch {
		case id == "" || strings.HasPrefix(id, "#") || seen[id]:
		case kind.Valid(id) && len(ids) == maxIDs:
			return nil, fmt.Errorf("has more than %d IDs", maxIDs)
		case kind.Valid(id):
			seen[id] = true
			ids = append(ids, id)
		case len(ids) > 0 || !idHeading.MatchString(id): // the line is not quoted, since the file may be a key's
			return nil, fmt.Errorf("line %d is not %s; want one on each line, and nothing else", line.Number, kind.Name)
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("is empty, want %s on each line", kind.Name)
	}
	return ids, nil
}
