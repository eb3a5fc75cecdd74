package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/newernode"
	"github.com/sealane/sealane/test/support/testfile"
)

// terminalWith returns a pseudo-terminal on which a person has typed a line.
func terminalWith(t *testing.T, line string) *os.File {
	return typeOn(t, openDevice(t, "/dev/ptmx"), line)
}

// typeOn types a line on the controlling side of a pseudo-terminal, and returns the side that a program gets.
func typeOn(t *testing.T, keyboard *os.File, line string) *os.File {
	terminal := terminalOf(t, keyboard)
	if _, err := fmt.Fprintln(keyboard, line); err != nil {
		t.Fatal(err)
	}
	return terminal
}

func terminalOf(t *testing.T, keyboard *os.File) *os.File {
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	return openDevice(t, fmt.Sprint("/dev/pts/", number))
}

func openDevice(t *testing.T, path string) *os.File {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func TestFinalNamespaceDeletionNeedsAYes(t *testing.T) {
	n := newernode.Start(t)
	n.Only("")
	for name, c := range map[string]struct {
		device   *os.File
		args     string
		acts, ok bool
	}{
		"y":                  {terminalWith(t, "y"), "x", true, true},
		"Yes":                {terminalWith(t, "Yes"), "x", true, true},
		"no":                 {terminalWith(t, "n"), "x", false, false},
		"another word":       {terminalWith(t, "yesterday"), "x", false, false},
		"--yes":              {terminalWith(t, "n"), "x --yes", true, true},
		"--dry-run":          {terminalWith(t, "n"), "x --dry-run", false, true},
		"dry run of default": {nil, "default --dry-run", false, false},
		"null device":        {openDevice(t, os.DevNull), "x --now", false, false},
		"pipe":               {nil, "x --now", false, false},
		"pipe with --yes":    {nil, "x --now --yes", true, true},
	} {
		a := &cli.App{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now}
		if c.device != nil {
			a.In, a.Err = c.device, c.device
		}
		code := run(a, strings.Fields("namespace delete "+c.args+" --reason test --addr "+n.Address))
		acted := slices.ContainsFunc(n.TakeCalls(), func(call newernode.Call) bool { return call.Method.Name() == "CreateOperation" })
		if acted != c.acts || (code == 0) != c.ok {
			t.Errorf("%s: acted %t, exit code %d", name, acted, code)
		}
	}
}

func TestEraseNeedsAYes(t *testing.T) {
	n := newernode.Start(t)
	n.Only("")
	for answer, want := range map[string]bool{"y": true, "n": false, "": false} {
		a := &cli.App{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now}
		if answer != "" {
			terminal := terminalWith(t, answer)
			a.In, a.Err = terminal, terminal
		}
		run(a, strings.Fields("stream erase orders 0-1 --reason test --addr "+n.Address))
		acted := slices.ContainsFunc(n.TakeCalls(), func(call newernode.Call) bool {
			return call.Method.Name() == "CreateOperation" && !strings.Contains(call.Request, "count before confirming")
		})
		if acted != want {
			t.Errorf("with the answer %q it acted: %t", answer, acted)
		}
	}
}

func TestPromptShowsAndLimitsTheNumber(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	const submit = "message submit hook --payload x --deliver-at 1h"
	mustRun(t, addr, idleHook, "destination apply -f -")
	mustRun(t, addr, "", submit)
	screen := openDevice(t, "/dev/ptmx")
	terminal := terminalOf(t, screen)
	var out strings.Builder
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer terminal.Close()
		a := &cli.App{In: terminal, Out: &out, Err: io.Discard, Now: time.Now}
		run(a, strings.Fields("message cancel --destination hook --reason test --wait --addr "+addr))
	}()
	question, _ := bufio.NewReader(screen).ReadString('?')
	mustRun(t, addr, "", submit)
	fmt.Fprintln(screen, "y")
	<-done
	if question != "Cancel 1 message of hook?" {
		t.Errorf("it asked %q", question)
	}
	if !strings.Contains(out.String(), "1 of 2 messages cancelled") {
		t.Errorf("it printed %q", out.String())
	}

	says := outputChecker(t, addr)
	says("message cancel --destination hook --dry-run --operation-id look", "operation confirm look", true)
	mustRun(t, addr, "", submit)
	says("operation confirm look --reason test --wait", "1 of 2 messages cancelled", true)
}

func TestQuestionIsSeenWhileErrorsAreRedirected(t *testing.T) {
	screen := openDevice(t, "/dev/ptmx")
	terminal := typeOn(t, screen, "y")
	a := &cli.App{In: terminal, Err: io.Discard}
	must(t, a.Confirm(false, "Close it?"))
	terminal.Close()
	shown, _ := io.ReadAll(screen) // it ends with EIO once the terminal is closed
	if !strings.Contains(string(shown), "Close it? [y/N]") {
		t.Errorf("the screen shows %q", shown)
	}
}

func TestApplyAsksAlthoughADefinitionIsRefused(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	mustRun(t, addr, "", "stream apply orders")
	mustRun(t, addr, "", "stream publish orders --payload x")
	// The refusal of the second definition must not hide what the first one would remove.
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	testfile.Write(t, file, "{kind: stream, name: orders, retention_maxlen: 777}\n---\n{kind: subscription, name: workers, stream: none}")
	for _, answer := range []string{"n", "y"} {
		terminal := terminalWith(t, answer)
		run(&cli.App{In: terminal, Out: io.Discard, Err: terminal, Now: time.Now}, []string{"apply", "-f", file, "--addr", addr})
		says("stream get orders", "retention_maxlen: 777", answer == "y")
	}
}
