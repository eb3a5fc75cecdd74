package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testwait"
)

// serveCommand lets the node choose its ports, which realnode.Node does not.
func serveCommand(t *testing.T, dir string, more ...string) *exec.Cmd {
	return realnode.Command(t, programs.LastFlags([]string{
		"serve", "--data-dir", dir, "--grpc-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0", "--peer-addr", "127.0.0.1:0",
		"--shards", "1", "--allow-loopback-destinations",
	}, more)...)
}

// ready checks the first line of a process, and returns its submatches.
func (p *process) ready(pattern string) []string {
	p.t.Helper()
	line := p.nextLine()
	match := regexp.MustCompile(pattern).FindStringSubmatch(line)
	if match == nil {
		p.t.Fatalf("printed %q, want %s", line, pattern)
	}
	return match
}

func serve(t *testing.T, dir string, more ...string) (p *process, c *client.Client, address string) {
	t.Helper()
	p = start(t, serveCommand(t, dir, more...))
	address = p.ready(`^sealane: ready node=\S+ grpc=(127\.0\.0\.1:\d+) http=127\.0\.0\.1:\d+ data-dir=\S+ version=\S+$`)[1]
	c, err := client.Dial(address, client.Options{})
	check(t, err)
	t.Cleanup(func() { check(t, c.Close()) })
	return p, c, address
}

func TestServeStartsStopsAndComesBack(t *testing.T) {
	const refusal = "the node did not start"
	dir := filepath.Join(t.TempDir(), "node")
	_, url := startSink(t)
	p, c, _ := serve(t, dir)
	apply(t, c, "ok", url+"/ok")
	id := submit(t, c, "ok", "kept")
	start(t, serveCommand(t, dir)).wantExit(exitRefused, refusal) // the directory is in use
	p.stop()

	start(t, serveCommand(t, dir, "--shards", "2")).wantExit(exitRefused, refusal)
	start(t, serveCommand(t, dir, "--node-id", "other")).wantExit(exitRefused, refusal)

	p, c, _ = serve(t, dir)
	resp, err := c.Query().GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: id, IncludePayload: true})
	if err != nil || string(resp.GetMessage().GetPayload()) != "kept" {
		t.Errorf("after the restart: %v, %v", resp, err)
	}
	p.signal(syscall.SIGINT)
	p.wantExit(exitDone, "")
}

// A request is under way for longer than the drain may take: the second signal does not wait for it.
func TestServeSecondSignal(t *testing.T) {
	s, url := startSink(t)
	p, c, address := serve(t, filepath.Join(t.TempDir(), "node"), "--drain-timeout", "10m")
	apply(t, c, "hanging", url+"/hang")
	submit(t, c, "hanging", "")
	testwait.Until(t, "a request is in flight", func() bool { return s.Count() > 0 })
	p.signal(syscall.SIGTERM)

	// Calls are refused once the node drains; only then is the next signal the second one.
	// The Go client would retry the refused call for half a minute.
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	defer conn.Close()
	testwait.Until(t, "calls are refused", func() bool {
		_, err := sealanev1.NewDeliveryServiceClient(conn).Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "hanging"})
		return err != nil
	})
	p.signal(syscall.SIGTERM)
	p.wantExit(exitSignal, "second signal")
}

// The settings come through a pipe, so that the first signal arrives before the node exists.
func TestSIGHUPNeverEndsANode(t *testing.T) {
	s, url := startSink(t)
	settings := filepath.Join(t.TempDir(), "settings")
	check(t, syscall.Mkfifo(settings, 0o600))
	p := start(t, serveCommand(t, filepath.Join(t.TempDir(), "node"), "--config", settings))
	pipe, err := os.OpenFile(settings, os.O_WRONLY, 0)
	check(t, err)
	p.signal(syscall.SIGHUP)
	_, err = pipe.WriteString("drain-timeout: 1s")
	check(t, err)
	check(t, pipe.Close())
	c, err := client.Dial(p.ready(`grpc=(\S+)`)[1], client.Options{})
	check(t, err)
	defer c.Close()
	apply(t, c, "hanging", url+"/hang")
	submit(t, c, "hanging", "")
	testwait.Until(t, "a request is in flight", func() bool { return s.Count() > 0 })
	p.signal(syscall.SIGHUP)
	p.Await(t, "reloading on SIGHUP")
	p.signal(syscall.SIGTERM)
	testwait.Until(t, "the node has stopped", func() bool {
		p.signal(syscall.SIGHUP)
		return !p.Running()
	})
	p.wantExit(exitDone, "")
}

func TestDevAndSinkStopOnASignal(t *testing.T) {
	for line, ready := range map[string]string{
		"dev --grpc-addr 127.0.0.1:0 --http-addr 127.0.0.1:0": `^sealane dev is ready: gRPC 127\.0\.0\.1:\d+, ` +
			`HTTP http://127\.0\.0\.1:\d+, in memory`,
		"sink --listen 127.0.0.1:0": `^sealane sink: ready on http://127\.0\.0\.1:\d+$`,
	} {
		p := start(t, realnode.Command(t, strings.Fields(line)...))
		p.ready(ready)
		if strings.HasPrefix(line, "dev") {
			p.signal(syscall.SIGHUP)
		}
		p.stop()
	}
}

func TestDevAppliesItsFilesBeforeItIsReady(t *testing.T) {
	const streams = 100
	var text strings.Builder
	for i := range streams {
		fmt.Fprintf(&text, "{kind: stream, name: s%d}\n---\n", i)
	}
	file := filepath.Join(t.TempDir(), "sealane.yaml")
	testfile.Write(t, file, text.String())
	dev := func(flags ...string) *exec.Cmd {
		cmd := realnode.Command(t, append([]string{"dev", "-f", file, "--grpc-addr", "127.0.0.1:0"}, flags...)...)
		cmd.Env = append(cmd.Env, "SEALANE_NAMESPACE=elsewhere", "SEALANE_ADDR=127.0.0.1:1")
		return cmd
	}

	address := realnode.FreeAddress(t)
	p := start(t, dev("--http-addr", address))
	testwait.Until(t, "the node is ready", func() bool {
		response, err := http.Get("http://" + address + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
	realnode.HTTP(t, http.MethodGet, fmt.Sprintf("http://%s/v1/streams/s%d", address, streams-1), "")
	p.stop()

	testfile.Write(t, file, "{kind: stream, name: secured}")
	p = start(t, dev("--http-addr", "127.0.0.1:0", "--tls", filepath.Join(t.TempDir(), "tls")))
	p.ready(`^sealane dev is ready with TLS`)
	p.signal(syscall.SIGTERM)
	p.wantExit(exitDone, "stream secured: version 1 applied")

	testfile.Write(t, file, "{kind: stream, name: a, partition: 2}")
	start(t, dev("--http-addr", "127.0.0.1:0")).wantExit(exitUsage, "partition")
}

func TestLinesResumeAfterASignal(t *testing.T) {
	_, url := startSink(t)
	node := realnode.Start(t)
	apply(t, node.Dial(client.Options{}), "d", url+"/ok")
	submitLines := func(flags ...string) *exec.Cmd {
		args := []string{"message", "submit", "d", "--lines=-", "--timeout=1m", "--addr", node.GRPC}
		return realnode.Command(t, append(args, flags...)...)
	}
	messages := func() int { return strings.Count(node.CLI("message", "list"), "msg_") }

	interrupted := submitLines()
	stdin, err := interrupted.StdinPipe()
	check(t, err)
	p := start(t, interrupted)
	_, err = io.WriteString(stdin, "first\nsec")
	check(t, err)
	testwait.Until(t, "the first line is accepted", func() bool { return messages() > 0 })
	p.signal(syscall.SIGINT)
	p.wantExit(exitSignal, "--idempotency-key")
	if strings.Contains(p.Output(), "the same command") {
		t.Errorf("this advice would send lines twice:\n%s", p.Output())
	}

	resumed := submitLines(strings.Fields(regexp.MustCompile(`--idempotency-key \w+`).FindString(p.Output()))...)
	resumed.Stdin = strings.NewReader("first\nsecond\n")
	if out, err := resumed.CombinedOutput(); err != nil || !strings.Contains(string(out), "1 accepted, 1 accepted before") {
		t.Errorf("the second run: %v\n%s", err, out)
	}
	if got := messages(); got != 2 {
		t.Errorf("there are %d messages, want 2", got)
	}
}
