package cli

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/program/demo"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// The whole demo with real processes. It must end well, say so for every finding, and leave nothing behind.
func TestDemo(t *testing.T) {
	binary := programs.Sealane(t)
	parent := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	var out bytes.Buffer
	err := demo.Run(ctx, demo.Options{Binary: binary, Env: realnode.Environment(), Out: &out, Parent: parent})
	if err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, want := range []string{
		"1. Delivered", "Retry-After 1s", "DEAD_LETTERED, because the receiver refused it", "the replay got status 200",
		"UNCERTAIN: it may be paid or not", "DELIVERED, by the decision of",
		"the circuit breaker opens", "all 10 parcels are delivered", "SIGKILL after", "exits with 0",
		"Group mailers: 19 handled, 4 given back, 1 dead-lettered", "Group analytics: 20 handled, 0 given back", "of mailers after 3 retries",
		"export attempt 1 got status 503", "export attempt 2 got status 200", "The archive has the copy",
		"stored 3 times", "has taken over", "The follower n", "it answers PENDING",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the story does not say %q", want)
		}
	}
	for _, finding := range []string{"acknowledged messages lost", "requests that the ledger does not have", "unexplained duplicates"} {
		if !regexp.MustCompile(finding + ` +0\n`).MatchString(out.String()) {
			t.Errorf("the audit does not count %q as 0", finding)
		}
	}
	if !regexp.MustCompile(`[1-9]\d* requests were cut off by the kill`).MatchString(out.String()) {
		t.Error("the kill cut nothing off")
	}
	if strings.Contains(out.String(), "\x1b") {
		t.Error("escape sequences without a terminal")
	}
	wantEmpty(t, parent)
	if t.Failed() {
		t.Log(out.String())
	}
}

// An interrupted demo ends its node and leaves nothing behind.
func TestDemoInterrupted(t *testing.T) {
	binary := programs.Sealane(t)
	parent := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	out := &trigger{word: "2. Retried", fire: cancel}
	err := demo.Run(ctx, demo.Options{Binary: binary, Env: realnode.Environment(), Out: out, Parent: parent})
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "interrupted") {
		t.Errorf("got %v", err)
	}
	wantEmpty(t, parent)
}

// trigger calls a function when a word is written.
type trigger struct {
	word string
	fire func()
}

func (w *trigger) Write(b []byte) (int, error) {
	if strings.Contains(string(b), w.word) {
		w.fire()
	}
	return len(b), nil
}

// A node that cannot start ends the demo with its reason.
func TestDemoWithoutANode(t *testing.T) {
	var out bytes.Buffer
	err := demo.Run(t.Context(), demo.Options{Binary: "/nowhere/sealane", Out: &out, Parent: t.TempDir()})
	if err == nil || !strings.Contains(err.Error(), "/nowhere/sealane") {
		t.Errorf("got %v", err)
	}
}

func wantEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// keepDemo starts `demo --keep` with its files in parent.
func keepDemo(t *testing.T, parent string, flags ...string) *process {
	cmd := realnode.Command(t, append([]string{"demo", "--keep"}, flags...)...)
	cmd.Env = append(cmd.Env, "TMPDIR="+parent)
	cmd.Cancel = nil // a kill would leave the demo's node running
	p := start(t, cmd)
	t.Cleanup(func() {
		p.signal(syscall.SIGINT)
		<-p.Ended()
	})
	return p
}

func TestDemoKeep(t *testing.T) {
	parent := t.TempDir()
	p := keepDemo(t, parent)
	var address string
	for address == "" {
		_, address, _ = strings.Cut(p.nextLine(), "Console  ")
	}
	testwait.Until(t, "the console has something of each kind to show", func() bool {
		var o sealanev1.GetOverviewResponse
		check(t, protojson.Unmarshal([]byte(realnode.HTTP(t, http.MethodGet, address+"v1/overview", "")), &o))
		n := o.Totals
		return n.Delivered > 0 && n.DeadLetters > 0 && n.Uncertain > 0 && len(o.TroubledLanes) > 0
	})
	p.signal(syscall.SIGINT)
	p.wantExit(exitDone, "")
	wantEmpty(t, parent)
}

// The address is occupied, since a free one could be taken by another test before the node starts.
func TestDemoUsesTheGivenAddresses(t *testing.T) {
	occupant := httptest.NewServer(http.NotFoundHandler())
	defer occupant.Close()
	address := occupant.Listener.Addr().String()
	for _, flag := range []string{"--http-addr", "--grpc-addr"} {
		keepDemo(t, t.TempDir(), flag, address).wantExit(exitRefused, address)
	}
}
