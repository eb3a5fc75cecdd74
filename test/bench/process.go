package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/sealane/sealane/test/support/peertest"
)

// roles are the modes in which this program runs as its own child process, selected by the first argument. A role
// prints one line when it is ready, and exits when its standard input closes, so that it never outlives the benchmark.
var roles = map[string]func(ctx context.Context, args []string, ready func(string)) error{}

func init() {
	roles["receive"] = receive
	roles["nats-server"] = serveNATS
	roles["forward-nats"] = forwardNATS
	roles["forward-rabbitmq"] = forwardRabbitMQ
	roles["forward-river"] = forwardRiver
	roles["forward-asynq"] = forwardAsynq
}

func playRole(ctx context.Context, role string, args []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return roles[role](ctx, args, func(line string) { fmt.Println(line) })
}

// child is a process that the benchmark started, together with its descendants.
type child struct {
	cmd   *exec.Cmd
	stdin io.Closer
	out   *output
	ended chan struct{}
	quit  syscall.Signal // set if a kill would leave something behind
}

// output keeps the beginning of a child's output, where startup errors appear.
type output struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if room := 16<<10 - o.buf.Len(); room > 0 {
		o.buf.Write(p[:min(room, len(p))])
	}
	return len(p), nil
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}

// start runs a command in a process group of its own. adjust may change the command before it starts.
func start(cmd *exec.Cmd) (*child, error) {
	c := &child{cmd: cmd, out: &output{}, ended: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = c.out
	}
	cmd.Stderr = c.out
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	c.stdin = in
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = cmd.Wait() // how it ended is seen in its output
		close(c.ended)
	}()
	return c, nil
}

// startRole runs this program again in a role, and returns the line that it printed when it was ready.
func startRole(ctx context.Context, args ...string) (*child, string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, "", err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, "", err
	}
	defer r.Close()
	cmd := exec.Command(self, args...)
	cmd.Stdout = w
	c, err := start(cmd)
	w.Close()
	if err != nil {
		return nil, "", err
	}
	stop := context.AfterFunc(ctx, func() { r.Close() })
	defer stop()
	line, err := bufio.NewReader(r).ReadString('\n')
	if err != nil {
		return nil, "", errors.Join(fmt.Errorf("%s did not become ready: %w\n%s", args[0], err, c.out), c.stop())
	}
	return c, strings.TrimSpace(line), nil
}

func (c *child) running() error {
	select {
	case <-c.ended:
		return fmt.Errorf("%s has ended\n%s", c.cmd.Path, c.out)
	default:
		return nil
	}
}

// stop ends the process group. What it stored is thrown away, so there is no reason to wait for a clean shutdown.
func (c *child) stop() error {
	defer c.stdin.Close()
	if c.quit != 0 {
		_ = c.cmd.Process.Signal(c.quit) // it may have ended
		select {
		case <-c.ended:
		case <-time.After(3 * time.Second):
		}
	}
	return c.kill()
}

// shutDown stops the process cleanly and waits for its end.
func (c *child) shutDown(ctx context.Context) error {
	if err := c.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-c.ended:
	case <-ctx.Done():
		return ctx.Err()
	}
	if !c.cmd.ProcessState.Success() {
		return fmt.Errorf("%s: %s\n%s", c.cmd.Path, c.cmd.ProcessState, c.out)
	}
	return nil
}

// kill ends the process group at once.
func (c *child) kill() error {
	if err := syscall.Kill(-c.cmd.Process.Pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	<-c.ended
	return nil
}

func stopAll(children []*child) error {
	errs := make([]error, len(children))
	var wg sync.WaitGroup
	for i, c := range children {
		wg.Go(func() { errs[i] = c.stop() })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func pids(children []*child) (out []int) {
	for _, c := range children {
		out = append(out, c.cmd.Process.Pid)
	}
	return out
}

// freePort returns an unused loopback port that no outgoing connection will take while a killed system restarts.
func freePort() (int, error) {
	address, err := peertest.FreeAddress()
	if err != nil {
		return 0, err
	}
	at, err := netip.ParseAddrPort(address)
	return int(at.Port()), err
}

// poll repeats a check until it returns true or an error, or the context ends.
func poll(ctx context.Context, every time.Duration, ask func() (bool, error)) error {
	for {
		if ok, err := ask(); ok || err != nil {
			return err
		}
		if !pause(ctx, every) {
			return ctx.Err()
		}
	}
}

func pause(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
