package redis

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/sealane/sealane/delivery/internal/session"
)

// Bounds of replies. Only the commands that open a session get arrays.
const (
	maxBulkBytes = 64 << 10
	maxElements  = 1024 // of all arrays of a connection together
)

// connect returns a client that has one connection and can make no other.
func (s *Spec) connect(ctx context.Context, l *session.Link) (client *redis.Client, remote string, err error) {
	password, err := l.Secret(s.Password)
	if err != nil {
		return nil, "", err
	}
	socket, err := l.Dial(ctx, s.Address)
	if err != nil {
		return nil, "", err
	}
	// Reading all the time notices the end of an idle connection before an entry is written to it.
	replies, out := io.Pipe()
	go func() {
		_, err := io.Copy(out, session.CheckLines(socket, replyLimits()))
		l.Invalidate()
		out.CloseWithError(err)
	}()
	dial := session.Once(pipedConn{socket, replies})
	const noDeadline = -2
	client = redis.NewClient(&redis.Options{
		Addr: s.Address, Dialer: func(context.Context, string, string) (net.Conn, error) { return dial() },
		Username: s.Username, Password: password, DB: s.Database, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, PoolSize: 1, PipelinePoolSize: -1, ConnMaxIdleTime: -1,
		ReadTimeout: noDeadline, WriteTimeout: noDeadline,
		// Without an endpoint type, the library would resolve the address to choose one.
		MaintNotificationsConfig: &maintnotifications.Config{
			Mode: maintnotifications.ModeDisabled, EndpointType: maintnotifications.EndpointTypeNone,
		},
	})
	l.OnClose(func() {
		replies.Close()
		go client.Close()
	})
	return client, socket.RemoteAddr().String(), nil
}

type pipedConn struct {
	net.Conn
	replies io.Reader
}

func (c pipedConn) Read(p []byte) (int, error) { return c.replies.Read(p) }

// replyLimits returns the check of one connection's RESP2 lines.
func replyLimits() func([]byte) (int, bool) {
	elements := maxElements
	return func(line []byte) (int, bool) {
		if kind := line[0]; kind != '$' && kind != '*' {
			return session.NoBody, kind == '+' || kind == '-' || kind == ':'
		}
		n, err := strconv.Atoi(string(line[1:]))
		if err != nil || n < 0 {
			return session.NoBody, n == -1
		}
		if line[0] == '$' {
			return n, n <= maxBulkBytes
		}
		elements -= n
		return session.NoBody, elements >= 0
	}
}

// errorCode returns the first word of an error reply, or "" for any other error.
func errorCode(err error) string {
	reply, ok := errors.AsType[redis.Error](err)
	if !ok {
		return ""
	}
	code, _, _ := strings.Cut(reply.Error(), " ")
	return code
}
