package main

import (
	"io"
	"os"
	"time"

	"google.golang.org/grpc/grpclog"
)

func main() {
	// The REST gateway would print a line outside the node's log for every caller that hangs up early.
	if os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") == "" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	}
	a := &app{in: os.Stdin, out: os.Stdout, err: os.Stderr, env: os.Environ(), now: time.Now}
	os.Exit(a.run(os.Args[1:]))
}

// app is one run of the command line: where it reads and writes, and what all commands share.
type app struct {
	in  io.Reader
	out io.Writer
	err io.Writer
	env []string
	now func() time.Time

	// The flags that every client command has.
	addr    string
	output  string
	timeout time.Duration
	shown   credentials
}

// run executes a command line and returns the process's exit code.
func (a *app) run(args []string) int {
	root := a.root()
	a.acceptSpellings(root)
	root.SetArgs(args)
	return a.report(root.Execute())
}
