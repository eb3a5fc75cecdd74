package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestDemoKeep(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	parent := t.TempDir()
	cmd := exec.CommandContext(ctx, os.Args[0], "demo", "--keep")
	cmd.Env, cmd.Stderr = append(cleanEnv(), asBinary, "TMPDIR="+parent), t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		cancel()
		if err := cmd.Wait(); !cmd.ProcessState.Success() {
			t.Errorf("after an interrupt: %v", err)
		}
		if left, err := os.ReadDir(parent); err != nil || len(left) != 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
	}()
	var address string
	for lines := bufio.NewScanner(out); address == "" && lines.Scan(); {
		_, address, _ = strings.Cut(lines.Text(), "Console  ")
	}
	for range time.Tick(100 * time.Millisecond) { // the deadline stops the node, and the next request fails
		o := overviewAt(t, address)
		if n := o.Totals; n.Delivered > 0 && n.DeadLetters > 0 && n.Uncertain > 0 && len(o.TroubledLanes) > 0 {
			return
		}
	}
}

// The address is occupied, since a free one could be taken by another test before the node starts.
func TestDemoUsesTheGivenAddresses(t *testing.T) {
	skipIfShort(t)
	occupant := httptest.NewServer(http.NotFoundHandler())
	defer occupant.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for _, flag := range []string{"--http-addr", "--grpc-addr"} {
		address := occupant.Listener.Addr().String()
		cmd := exec.CommandContext(ctx, os.Args[0], "demo", "--keep", flag, address)
		cmd.Env = append(cleanEnv(), asBinary, "TMPDIR="+t.TempDir())
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), address) {
			t.Errorf("%s: %v\n%s", flag, err, out)
		}
	}
}

func overviewAt(t *testing.T, address string) *sealanev1.GetOverviewResponse {
	t.Helper()
	resp, err := http.Get(address + "v1/overview")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	overview := &sealanev1.GetOverviewResponse{}
	body, err := io.ReadAll(resp.Body)
	if err == nil {
		err = protojson.Unmarshal(body, overview)
	}
	if err != nil {
		t.Fatal(err)
	}
	return overview
}
