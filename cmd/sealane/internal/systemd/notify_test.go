package systemd

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
)

// listen returns a service, and a function that checks the messages since its last call.
func listen(t *testing.T) (*Service, func(want ...string)) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	socket := filepath.Base(t.Name())
	conn, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	s := Start(socket)
	return s, func(want ...string) {
		t.Helper()
		synctest.Wait()
		s.send("end")
		var got []string
		for b := make([]byte, 4096); ; {
			n, _, err := conn.ReadFrom(b)
			if err != nil {
				t.Fatal(err)
			}
			if string(b[:n]) == "end" {
				break
			}
			got = append(got, string(b[:n]))
		}
		if !slices.Equal(got, want) {
			t.Errorf("sent %q, want %q", got, want)
		}
	}
}

func TestWaitingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, expect := listen(t)
		var logged bytes.Buffer
		log := s.Watch(slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))).With("node", "n1")
		s.Starting()
		log.Info("replaying the log")
		time.Sleep(time.Minute)
		expect("STATUS=starting")
		for range 2 {
			log.Info("waiting for the others", "missing", "n2", wait.Notice)
			expect("STATUS=not ready: waiting for the others missing=n2")
			time.Sleep(waitGrace / 2)
		}
		expect("READY=1")
		s.Ready()
		log.Info("waiting for something else", wait.Notice)
		s.Stopping()
		s.Exit(errors.New("two\nREADY=1"))
		expect("READY=1\nSTATUS=ready", "STOPPING=1\nSTATUS=stopping", "STATUS=two READY=1")
		if logged.Len() > 0 {
			t.Errorf("logged below the level: %s", &logged)
		}
	})
}

func TestSlowStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, expect := listen(t)
		time.Sleep(startLimit)
		expect("READY=1")
	})
}
