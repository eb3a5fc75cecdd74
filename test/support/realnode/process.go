package realnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"github.com/sealane/sealane/internal/bug"
)

// ErrEnded means that a process exited before it did what was awaited.
var ErrEnded = errors.New("the process has ended")

// Process is a program that can be killed and launched again, and whose output is kept.
//
// Its methods return errors and are safe for concurrent use, so that fault injection can run outside the test's
// goroutine. Most tests use Node or Background, which fail the test instead. The zero value is a process that does not
// run.
type Process struct {
	// Tee receives a copy of the output, unless it is nil.
	Tee io.Writer
	// StartCommand replaces the command's own Start, unless it is nil. It can start the program in a namespace. Such a
	// program outlives a test that panics.
	StartCommand func(*exec.Cmd) error
	// ExpectedBugs are texts of the log lines that CheckBugs passes over.
	ExpectedBugs []string

	mu       sync.Mutex
	launches []*launch
}

// launch is one run of a program.
type launch struct {
	process *os.Process
	output  Output
	ended   chan struct{}
	exit    error // valid once ended is closed
}

// Launch starts a command and does not wait for it. It collects the output streams that the command leaves unset.
func (p *Process) Launch(cmd *exec.Cmd) error {
	if p.Running() {
		return fmt.Errorf("%s is still running", cmd.Path)
	}
	l := &launch{ended: make(chan struct{})}
	var output io.Writer = &l.output
	if p.Tee != nil {
		output = io.MultiWriter(p.Tee, output)
	}
	if cmd.Stdout == nil {
		cmd.Stdout = output
	}
	if cmd.Stderr == nil {
		cmd.Stderr = output
	}

	started := make(chan error)
	go func() {
		// The kernel kills the program when the thread that started it ends, so the thread is held until the program has
		// ended.
		runtime.LockOSThread()
		err := p.start(cmd)
		started <- err
		if err == nil {
			l.exit = cmd.Wait()
			close(l.ended)
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	l.process = cmd.Process
	p.mu.Lock()
	defer p.mu.Unlock()
	p.launches = append(p.launches, l)
	return nil
}

func (p *Process) start(cmd *exec.Cmd) error {
	if p.StartCommand != nil {
		return p.StartCommand(cmd)
	}
	endWithParent(cmd)
	return cmd.Start()
}

// latest returns the latest launch. Before the first one, it returns a launch that has ended.
func (p *Process) latest() *launch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.launches) == 0 {
		none := &launch{ended: make(chan struct{})}
		close(none.ended)
		return none
	}
	return p.launches[len(p.launches)-1]
}

func (l *launch) running() bool {
	select {
	case <-l.ended:
		return false
	default:
		return true
	}
}

// Running reports whether the process is running.
func (p *Process) Running() bool { return p.latest().running() }

// Ended is closed once the latest launch has ended.
func (p *Process) Ended() <-chan struct{} { return p.latest().ended }

// PID returns the process ID, or 0 while the process does not run.
func (p *Process) PID() int {
	if l := p.latest(); l.running() {
		return l.process.Pid
	}
	return 0
}

// Why returns the exit error of the latest launch: nil for exit code 0, or while it runs.
func (p *Process) Why() error {
	if l := p.latest(); !l.running() {
		return l.exit
	}
	return nil
}

// Signal sends a signal. A missing process is not an error, since it may have exited by itself.
func (p *Process) Signal(s syscall.Signal) error {
	l := p.latest()
	if !l.running() {
		return nil
	}
	if err := l.process.Signal(s); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Kill sends SIGKILL and waits for the end.
func (p *Process) Kill() error {
	if err := p.Signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.Ended()
	return nil
}

// Terminate sends SIGTERM and waits for the end, which must come with exit code 0.
func (p *Process) Terminate(ctx context.Context) error {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return p.AwaitEnd(ctx)
}

// AwaitEnd waits for the end without sending a signal, and returns the exit error.
func (p *Process) AwaitEnd(ctx context.Context) error {
	select {
	case <-p.Ended():
		return p.Why()
	case <-ctx.Done():
		return fmt.Errorf("the process did not end: %w", ctx.Err())
	}
}

// AwaitOutput waits until the latest launch has printed a text. It returns ErrEnded if the process exits without that.
func (p *Process) AwaitOutput(ctx context.Context, text string) error {
	l := p.latest()
	if l.output.await(ctx, text, l.ended) {
		return nil
	}
	if !l.running() {
		return fmt.Errorf("%w without printing %q: %v", ErrEnded, text, l.exit)
	}
	return fmt.Errorf("the process did not print %q: %w", text, ctx.Err())
}

// Output returns what the latest launch has printed.
func (p *Process) Output() string { return p.latest().output.String() }

// AllOutput returns what all launches have printed.
func (p *Process) AllOutput() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all strings.Builder
	for _, l := range p.launches {
		all.WriteString(l.output.String())
	}
	return all.String()
}

// CheckBugs returns an error if any launch has logged a bug that is neither planted nor expected.
func (p *Process) CheckBugs() error { return bug.CheckLog(p.AllOutput(), p.ExpectedBugs...) }
