// Package cli holds what all commands share: the connection to a node, output, exit codes, paging and flags.
//
// Start with App, which is one run of the command line. exit.go turns errors into messages and exit codes.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// App is the state of one run of the command line: its streams, its environment and the flags that all commands share.
type App struct {
	In  io.Reader
	Out io.Writer
	Err io.Writer
	Env []string
	Now func() time.Time

	// Dialer and DataFS let a simulation replace the network and the file system of data directories. Nil means the
	// real ones.
	Dialer func(ctx context.Context, address string) (net.Conn, error)
	DataFS vfs.FS

	Verbose Verbosity

	// The flags that every client command has.
	Addr      string
	Output    string
	Timeout   time.Duration
	caller    credentials
	context   string
	namespace string
	// suggestedNamespace replaces namespace in suggested commands.
	suggestedNamespace string
	// savedAddr says that Addr is that of the saved Context, which a suggested command finds by itself.
	savedAddr bool
	// running is the command that has dialed, such as "sealane lane get". Advice to run it would be of no use.
	running string

	root *cobra.Command
	args []string // the whole command line

	// reason is nil outside WithReason.
	reason *auditReason

	// foundNothing says that the command has printed a list without rows, or an operation that matched nothing.
	foundNothing bool
	// namespaceHint is added to the advice for an object that was not found.
	namespaceHint string

	// relativeTimes maps each flag that was given as a duration from now to the resulting time. To repeat the same
	// request, the user must pass that absolute time.
	relativeTimes map[string]time.Time
}

// ConfigureRoot gives the root command the App's streams, the flags for output and the wording of flag errors.
func (a *App) ConfigureRoot(root *cobra.Command) {
	a.root = root
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	shortenHelp(root)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if name := unknownName(cmd, a.args); name != "" {
			return UnknownCommand(cmd, name) // the flag is probably one of the command that was meant
		}
		try := fmt.Sprintf("`%s --help` shows the flags", cmd.CommandPath())
		if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
			err = fmt.Errorf("%s is %q, %w", bad.GetFlag().Name, bad.GetValue(), bad.Unwrap())
		}
		if short, ok := errors.AsType[*pflag.NotExistError](err); ok {
			// pflag takes a negative number for a series of unknown short flags.
			if names := short.GetSpecifiedShortnames(); names != "" && strings.Trim(names, "0123456789") == "" {
				err = fmt.Errorf("-%s is no flag, and a number here cannot be negative", names)
			}
		}
		return &UsageError{err, try}
	})
	root.PersistentFlags().StringVarP(&a.Output, "output", "o", OutputTable,
		"output format: table, or json for the API's response (SEALANE_OUTPUT)")
	root.PersistentFlags().BoolVar((*bool)(&a.Verbose), "verbose", false,
		"also print the engine's details, such as log positions, generations and rules")
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if err := a.resolveOutput(cmd); err != nil {
			return err
		}
		if err := a.checkLine(cmd, args); err != nil {
			return err
		}
		return defaultReasonOfDryRun(cmd)
	}
}

// Execute runs a command line, reports its error and returns the exit code.
func (a *App) Execute(root *cobra.Command, args []string) int {
	a.AcceptSpellings(root)
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		a.addCompletions(root, flagChoices())
	}
	a.args = args
	root.SetArgs(args)
	return a.report(root.Execute())
}

// resolveOutput takes --output from SEALANE_OUTPUT unless the flag was given, and validates it.
func (a *App) resolveOutput(cmd *cobra.Command) error {
	if v, ok := a.LookupEnv("SEALANE_OUTPUT"); ok && !cmd.Root().PersistentFlags().Changed("output") {
		a.Output = outputWord(v)
	}
	csv := cmd.Annotations[offersCSV] != ""
	if a.Output == OutputTable || a.Output == OutputJSON || csv && a.Output == OutputCSV {
		return nil
	}
	bad := a.Output
	a.Output = OutputTable
	if csv {
		return Usagef("output is %q, want table, json or csv", bad)
	}
	return Usagef("output is %q, want table or json", bad)
}

// Getenv is os.Getenv for the App's environment.
func (a *App) Getenv(name string) string {
	v, _ := a.LookupEnv(name)
	return v
}

// LookupEnv is os.LookupEnv for the App's environment. The last of several definitions counts.
func (a *App) LookupEnv(name string) (string, bool) {
	for _, kv := range slices.Backward(a.Env) {
		if k, v, ok := strings.Cut(kv, "="); ok && k == name {
			return v, true
		}
	}
	return "", false
}

// NewLogger writes JSON if format is "json", and text otherwise. An empty level means info.
func NewLogger(w io.Writer, format, level string) *slog.Logger {
	levels := map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn,
		"error": slog.LevelError}
	o := &slog.HandlerOptions{Level: levels[level]}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}
