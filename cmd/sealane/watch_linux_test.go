package main

import (
	"bufio"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestInterruptedWatchEndsItsStatusLine(t *testing.T) {
	story := []*sealanev1.Operation{{OperationId: "op", State: sealanev1.OperationState_APPLYING}}
	addr := startFake(t, &fakeNode{known: map[string][]*sealanev1.Operation{"op": story}, watched: make(chan struct{})})
	screen := openDevice(t, "/dev/ptmx")
	terminal := typeOn(t, screen, "")
	go func() {
		defer terminal.Close()
		run(&cli.App{Out: io.Discard, Err: terminal, Now: time.Now}, []string{"operation", "watch", "op", "--addr", addr})
	}()
	shown := bufio.NewReader(screen)
	if text, err := shown.ReadString('G'); !strings.HasSuffix(text, "APPLYING") {
		t.Fatalf("the screen shows %q: %v", text, err)
	}
	must(t, syscall.Kill(os.Getpid(), syscall.SIGINT))
	rest, _ := io.ReadAll(shown) // it ends with EIO once the terminal is closed
	if !strings.HasPrefix(string(rest), "\r\n") {
		t.Errorf("the status line goes on with %q", rest)
	}
}
