package demo

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
)

// node is a child process. Its addresses are chosen at the first start and kept across restarts, so that clients and
// the other nodes find it again.
type node struct {
	id, binary, dataDir, logPath string
	env, flags                   []string
	grpc, http, peer             string

	cmd    *exec.Cmd
	exited chan error // receives the result of cmd.Wait once
}

const anyPort = "127.0.0.1:0"

// addNode adds a node to the demo, without starting it.
func (d *demo) addNode(id string, flags ...string) *node {
	n := &node{
		id:      id,
		binary:  d.options.Binary,
		dataDir: filepath.Join(d.dir, id),
		logPath: filepath.Join(d.dir, id+".log"),
		env:     d.options.Env,
		flags:   append(flags, "--cluster-key", d.keyFile),
		grpc:    anyPort,
		http:    anyPort,
		peer:    anyPort,
	}
	d.nodes = append(d.nodes, n)
	return n
}

// bootstrap starts the first node of a new cluster, and connects the client to it.
func (d *demo) bootstrap(ctx context.Context) (n *node, err error) {
	if d.keyFile, err = secret.EnsureKeyFile(d.dir); err != nil {
		return nil, err
	}
	n = d.addNode("n1", "--shards", "4")
	n.grpc = cmp.Or(d.options.GRPCAddr, anyPort)
	n.http = cmp.Or(d.options.HTTPAddr, anyPort)
	if err := n.start(ctx); err != nil {
		return nil, err
	}
	return n, d.connect(ctx)
}

func (n *node) running() bool { return n.cmd != nil }

// crashed returns an error if the process has ended although the demo did not end it.
func (n *node) crashed() error {
	select {
	case err := <-n.exited:
		n.cmd = nil
		return fmt.Errorf("node %s ended by itself: %v", n.id, err)
	default:
		return nil
	}
}

// start starts the node's process and waits for its ready line.
func (n *node) start(ctx context.Context) error {
	log, err := os.OpenFile(n.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("demo: log of the node: %w", err)
	}
	defer log.Close() // the child process has its own descriptor
	cmd := exec.Command(n.binary, "serve", "--node-id", n.id, "--data-dir", n.dataDir, "--grpc-addr", n.grpc,
		"--http-addr", n.http, "--peer-addr", n.peer, "--allow-loopback-destinations")
	cmd.Args = append(cmd.Args, n.flags...)
	cmd.Env = n.env
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("demo: start the node: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("demo: start the node: %w", err)
	}
	n.cmd = cmd
	n.exited = make(chan error, 1)
	ready := make(chan string, 1)
	go func() {
		watchOutput(out, ready)
		n.exited <- cmd.Wait()
	}()
	select {
	case line := <-ready:
		if line == "" {
			return n.failedStart(errors.New("it ended before it was ready"))
		}
		return n.readAddresses(line)
	case <-time.After(startBound):
		return n.failedStart(fmt.Errorf("not ready within %s", startBound))
	case <-ctx.Done():
		return n.failedStart(ctx.Err())
	}
}

// watchOutput forwards the child's ready line, or an empty one if there is none. It drains the rest, so that the child
// never blocks on a write.
func watchOutput(out io.Reader, ready chan<- string) {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "sealane: ready ") {
			select {
			case ready <- lines.Text():
			default:
			}
		}
	}
	select {
	case ready <- "":
	default:
	}
}

func (n *node) readAddresses(line string) error {
	for word := range strings.FieldsSeq(line) {
		switch name, value, _ := strings.Cut(word, "="); name {
		case "grpc":
			n.grpc = value
		case "http":
			n.http = value
		}
	}
	if strings.HasSuffix(n.grpc, ":0") || strings.HasSuffix(n.http, ":0") {
		return n.failedStart(fmt.Errorf("its ready line names no addresses: %q", line))
	}
	return nil
}

// failedStart kills the process, and returns an error with the end of its log, which usually has the reason.
func (n *node) failedStart(why error) error {
	err := fmt.Errorf("demo: the node did not start: %w", why)
	log, readErr := os.ReadFile(n.logPath)
	if readErr == nil && len(log) > 0 {
		err = fmt.Errorf("%w\n%s", err, tail(string(log), 10))
	}
	return errors.Join(err, n.end())
}

func tail(text string, lines int) string {
	all := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// kill ends the process with SIGKILL, which gives it no chance to clean up.
func (n *node) kill() error {
	if err := n.cmd.Process.Kill(); err != nil {
		return fmt.Errorf("demo: kill the node: %w", err)
	}
	var exit *exec.ExitError
	if err := <-n.exited; !errors.As(err, &exit) {
		return fmt.Errorf("demo: the node should have been killed: %w", err)
	}
	n.cmd = nil
	return nil
}

// stop asks the process to drain and waits for it; an orderly stop exits with 0.
func (n *node) stop() error {
	if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("demo: stop the node: %w", err)
	}
	select {
	case err := <-n.exited:
		n.cmd = nil
		if err != nil {
			return fmt.Errorf("demo: the node should have stopped with exit code 0: %w", err)
		}
		return nil
	case <-time.After(startBound):
		return errors.Join(fmt.Errorf("demo: the node did not stop within %s", startBound), n.end())
	}
}

// end kills the process if it is still running.
func (n *node) end() error {
	if !n.running() {
		return nil
	}
	err := n.cmd.Process.Kill()
	<-n.exited
	n.cmd = nil
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}
