package deploy

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

var hostNames = []string{"n1", "n2", "n3"}

// hosts is a set of the script hosts: three machines on a network of their own.
type hosts struct {
	t    *testing.T
	name string
}

// needRoot skips a test that this process cannot run, and says what is then left untested.
func needRoot(t *testing.T, what string, needed ...string) {
	testscale.OnlyFull(t, "it tests "+what)
	if os.Geteuid() != 0 {
		t.Skipf("SKIPPED: %s, which needs root", what)
	}
	for _, program := range needed {
		programs.Find(t, program)
	}
}

// newHosts runs the script with these arguments, and removes the hosts after the test.
func newHosts(t *testing.T, args ...string) *hosts {
	h := &hosts{t: t, name: "deploy-" + rand.Text()[:8]}
	t.Cleanup(func() {
		for _, host := range hostNames {
			if t.Failed() && args[0] == "up" {
				out, _ := h.script("on", host, "journalctl -u sealane -n 40").CombinedOutput()
				t.Logf("%s:\n%s", host, out)
			}
		}
		output(t, h.script("down"))
	})
	output(t, h.script(args...))
	return h
}

func (h *hosts) script(args ...string) *exec.Cmd {
	c := exec.Command(root+"/test/deploy/hosts", args...)
	c.Env = append(os.Environ(), "SEALANE_TEST_HOSTS="+h.name)
	return c
}

// run runs shell commands that must succeed.
func (h *hosts) run(host, commands string) string {
	h.t.Helper()
	return output(h.t, h.script("on", host, commands))
}

// expect runs shell commands that must print each text.
func (h *hosts) expect(host, commands string, texts ...string) string {
	h.t.Helper()
	out := h.run(host, commands)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			h.t.Fatalf("%s: %s printed no %q:\n%s", host, commands, text, out)
		}
	}
	return out
}

// await repeats shell commands until they succeed.
func (h *hosts) await(host, commands string) {
	h.t.Helper()
	testwait.NoError(h.t, commands, func() error {
		if out, err := h.script("on", host, commands).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// listen opens a port in the namespace that connects the hosts.
func (h *hosts) listen() net.Listener {
	hub := must(os.Open("/run/netns/" + h.name + "-hub"))
	defer hub.Close()
	var listener net.Listener
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with this goroutine
		err := unix.Setns(int(hub.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			listener, err = net.Listen("tcp", "10.77.0.254:0")
		}
		done <- err
	}()
	check(h.t, <-done)
	return listener
}

// deliver waits for a healthy cluster of three, and sends a signed webhook through it. cli prepares a command of sealane.
func (h *hosts) deliver(cli func(args string) *exec.Cmd) {
	h.t.Helper()
	testwait.NoError(h.t, "a healthy cluster of three", func() error {
		out, err := cli("cluster status").CombinedOutput()
		if err != nil || !strings.HasPrefix(string(out), "healthy: 3 nodes") {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	var signed atomic.Bool
	receiver := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		signed.Store(r.Header.Get("Webhook-Signature") != "")
	})}
	listener := h.listen()
	go func() { _ = receiver.Serve(listener) }()
	defer receiver.Close()
	apply := cli("destination apply -f -")
	apply.Stdin = strings.NewReader(`{name: d, http: {url: "http://` + listener.Addr().String() +
		`", signing: {standard_webhooks: {secret: {generate: true}}}}}`)
	output(h.t, apply)
	output(h.t, cli("message submit d --payload hello"))
	testwait.Until(h.t, "a signed request", signed.Load)
}
