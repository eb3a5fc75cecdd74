package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/replica/peers"
)

// wrongAddressGrace is how long a join address may keep looking like a mistake (an unknown host, or a port that speaks
// another protocol) before startup fails. A member that is merely not up yet is awaited indefinitely.
const wrongAddressGrace = 5 * time.Second

// join asks a member of the cluster to admit this node. It retries until the member accepts or refuses for good, or
// until the address is clearly wrong.
func (mb *Member) join(ctx context.Context) error {
	if why := config.JoinsItself(mb.cfg); why != "" {
		return fmt.Errorf("%w: join is %q: %s", apierr.ErrJoin, mb.cfg.Join, why)
	}
	nextLog, lastPlausible := time.Now().Add(logWaitEvery), time.Now()
	for {
		err := mb.registerThrough(ctx, config.JoinName)
		if err == nil {
			return nil
		}
		if permanent := mb.permanentError(err); permanent != nil {
			return permanent
		}
		why, wrongAddress := mb.diagnoseJoin(ctx, err)
		switch {
		case ctx.Err() != nil:
		case !wrongAddress:
			lastPlausible = time.Now()
		case time.Since(lastPlausible) >= wrongAddressGrace:
			return fmt.Errorf("%w: join is %q: %s", apierr.ErrJoin, mb.cfg.Join, why)
		}
		if time.Now().After(nextLog) {
			mb.log.Warn("waiting to join the cluster", "at", mb.cfg.Join, "why", why, wait.Notice)
			if err := mb.checkWithCallers(ctx); err != nil {
				return err
			}
			nextLog = time.Now().Add(logWaitEvery)
		}
		if err := wait.Pause(ctx, peers.AskPause); err != nil {
			return fmt.Errorf("waiting to join at %s: %w", mb.cfg.Join, err)
		}
	}
}

// diagnoseJoin explains why the node at the join address did not admit this node. wrongAddress reports that the failure
// looks like a mistake in the configuration, which retries will not fix.
func (mb *Member) diagnoseJoin(ctx context.Context, err error) (why string, wrongAddress bool) {
	switch cause.Of(err).Code {
	// A wrong key file can be corrected while the node waits. A missing setting or invitation needs a restart.
	case cause.NoCommonKey:
		return explain(err), mb.cfg.ClusterKey == "" || mb.cfg.CredentialsDir != ""
	case cause.NotMember, cause.WrongKey, cause.OtherUser:
		return explain(err), true
	case cause.Undecided:
		return explain(err), false
	}
	if mb.cfg.CredentialsDir != "" &&
		strings.Contains(err.Error(), "remote error: tls: unknown certificate authority") {
		return "the cluster has replaced its authority since `sealane init`; " + apierr.InviteAgain, true
	}
	switch status.Code(err) {
	case codes.Unimplemented, codes.Unauthenticated, codes.PermissionDenied:
		return "what answers there is no peer port; it may be the port for clients. Give the peer-addr of a member",
			true
	case codes.FailedPrecondition: // refused by the transport: identity, version or cluster
		return status.Convert(err).Message(), true
	}
	protocol, dialErr := mb.probeProtocol(ctx)
	var unknown *net.DNSError
	switch {
	case errors.As(dialErr, &unknown) && unknown.IsNotFound:
		return "no host has that name", true
	case dialErr != nil:
		return "nobody answers there: " + dialErr.Error() +
			"; if that member is gone, set join to another's peer address", false
	case protocol != "":
		return "what answers there speaks " + protocol +
			" and not the protocol between nodes. Give the peer-addr of a member", true
	}
	return explain(err), false
}

// probeWait bounds the probe for the protocol of a port.
const probeWait = time.Second

// http2Preface is what a gRPC client sends first, followed by an empty SETTINGS frame.
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// probeProtocol dials the join address and describes the protocol there if it is certainly not gRPC. Only dial errors
// are returned.
func (mb *Member) probeProtocol(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	dial := mb.cfg.Seams.Dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", address)
		}
	}
	conn, err := dial(ctx, mb.cfg.Join)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }() // the connection was only a probe
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	defer stop()
	first := make([]byte, 5)
	if _, err := conn.Write([]byte(http2Preface)); err != nil {
		return "", nil // the server hung up; the error of the join call says more
	}
	got, _ := conn.Read(first)
	switch {
	case got == len(first) && string(first) == "HTTP/":
		return "HTTP", nil
	case got > 0 && first[0] == 0x15 && mb.cfg.TLSCert == "": // a TLS alert
		return "TLS, which this node is not configured for,", nil
	}
	return "", nil
}
