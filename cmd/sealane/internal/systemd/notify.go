// Package systemd integrates a node with the systemd unit of the Debian package. It does nothing unless systemd asks
// for notifications.
//
// notify.go reports the node's state as sd_notify(3) describes. sandbox.go explains a path that the unit keeps the node
// from writing. crash.go makes sure that systemd restarts a crashed node. The package does not depend on the server.
package systemd

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
)

const (
	// waitGrace is how long a starting node may wait for other nodes before systemd is told READY anyway. It counts
	// from the node's first log line about waiting.
	waitGrace = 5 * time.Second
	// startLimit is the time after which READY is sent even if the node is still starting. It is below the unit's
	// TimeoutStartSec.
	startLimit = 5 * time.Minute
	// sendLimit is the timeout of one notification, so that an unresponsive systemd cannot block the node.
	sendLimit = time.Second
	// maxStatus keeps a message within the 4 KiB that systemd reads.
	maxStatus = 2000
)

// Service reports the state of a node to systemd.
//
// `systemctl start` and the boot wait for READY, and fail if the process ends before it. READY is therefore sent when
// the node serves calls. But a node whose peers are down waits without limit, and its operator may need the same shell
// to start them. So READY is also sent once the node has waited for a while. STATUS tells the two cases apart.
type Service struct {
	socket   string
	starting atomic.Bool
	waited   atomic.Bool
	overdue  *time.Timer
}

// Start begins to report to the socket that NOTIFY_SOCKET names, if any. The caller must call Exit.
func Start(socket string) *Service {
	s := &Service{socket: socket}
	s.overdue = time.AfterFunc(startLimit, func() { s.send("READY=1") })
	return s
}

// Supervised reports whether systemd runs the node.
func (s *Service) Supervised() bool { return s.socket != "" }

// Starting reports that the node opens its data directory.
func (s *Service) Starting() {
	s.starting.Store(true)
	s.send(status("starting"))
}

// Ready reports that the node serves calls.
func (s *Service) Ready() {
	s.starting.Store(false)
	s.overdue.Stop()
	s.send("READY=1\n" + status("ready"))
}

// Stopping reports that the node drains.
func (s *Service) Stopping() {
	s.starting.Store(false)
	s.send("STOPPING=1\n" + status("stopping"))
}

// Exit reports why the node ended, for `systemctl status` to show.
func (s *Service) Exit(err error) {
	s.overdue.Stop()
	text := "stopped"
	if err != nil {
		text = err.Error()
	}
	s.send(status(text))
}

// status returns a STATUS assignment with text on one line, because each line of a notification is a separate
// assignment.
func status(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	return "STATUS=" + strings.ToValidUTF8(text[:min(len(text), maxStatus)], "")
}

// send sends a notification and ignores errors. The node must run without systemd, and systemd notices a missing READY
// by itself.
func (s *Service) send(message string) {
	if s.socket == "" {
		return
	}
	conn, err := net.Dial("unixgram", s.socket)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(sendLimit))
	_, _ = conn.Write([]byte(message))
}

// Watch returns a logger that also reports what a starting node waits for, whatever the level of the log.
func (s *Service) Watch(log *slog.Logger) *slog.Logger {
	if s.socket == "" {
		return log
	}
	return slog.New(watcher{log.Handler(), s})
}

// watcher is a slog.Handler that reports to systemd what a starting node waits for. The records that say so have
// wait.Notice.
type watcher struct {
	slog.Handler
	service *Service
}

func (w watcher) Enabled(ctx context.Context, level slog.Level) bool {
	return w.Handler.Enabled(ctx, level) || level >= slog.LevelInfo && w.service.starting.Load()
}

func (w watcher) Handle(ctx context.Context, r slog.Record) error {
	text, waits := "not ready: "+r.Message, false
	if w.service.starting.Load() {
		for a := range r.Attrs {
			if a.Equal(wait.Notice) {
				waits = true
			} else {
				text += " " + a.String()
			}
		}
	}
	if s := w.service; waits {
		s.send(status(text))
		if !s.waited.Swap(true) {
			s.overdue.Reset(waitGrace)
		}
	}
	if !w.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}

func (w watcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	return watcher{w.Handler.WithAttrs(attrs), w.service}
}

func (w watcher) WithGroup(name string) slog.Handler {
	return watcher{w.Handler.WithGroup(name), w.service}
}
