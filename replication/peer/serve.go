package peer

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/contract/cause"
)

// framesServiceName is the gRPC service that carries Raft's frames. Its messages are raw bytes (see packet), so it has
// no proto file.
const framesServiceName = "sealane.raft.Frames"

var framesService = grpc.ServiceDesc{
	ServiceName: framesServiceName,
	HandlerType: (*any)(nil),
	Streams: []grpc.StreamDesc{
		{StreamName: "Control", ClientStreams: true, ServerStreams: true, Handler: serveFrames},
		{StreamName: "Data", ClientStreams: true, ServerStreams: true, Handler: serveFrames},
		{StreamName: "Snapshot", ClientStreams: true, ServerStreams: true, Handler: serveSnapshot},
	},
}

func serveFrames(server any, s grpc.ServerStream) error   { return server.(*Network).serveFrames(s) }
func serveSnapshot(server any, s grpc.ServerStream) error { return server.(*Network).serveSnapshot(s) }

// admit identifies the caller of an incoming call, and returns a gRPC status error if the call must be refused.
func (n *Network) admit(ctx context.Context, method string) (Peer, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	p, to, err := identityFrom(md)
	if err == nil {
		// Authorize first, because the errors of the later checks reveal this node's identity.
		err = n.opts.Authorize(incomingCall(ctx, method, p))
	}
	switch {
	case err != nil:
	case to != "" && to != n.opts.Node:
		err = fmt.Errorf("%w: this is node %s, not %s", ErrIdentity, n.opts.Node, to)
	default:
		err = n.check(p)
	}
	if err != nil {
		return p, cause.Status(codes.FailedPrecondition, err)
	}
	n.heard(p)
	return p, nil
}

func (n *Network) receiveUnary(
	ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	p, err := n.admit(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	pairs := n.metadataTo("")
	if err := grpc.SetHeader(ctx, metadata.Pairs(pairs...)); err != nil {
		return nil, err
	}
	return handler(context.WithValue(ctx, peerKey{}, p), request)
}

func (n *Network) receiveStream(
	server any, s grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
) error {
	p, err := n.admit(s.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	forget := n.track(incomingCall(s.Context(), info.FullMethod, p))
	defer forget()
	pairs := n.metadataTo("")
	// Send the header at once, because the caller sends no frame until it knows which process has answered.
	if err := s.SendHeader(metadata.Pairs(pairs...)); err != nil {
		return err
	}
	ctx := context.WithValue(s.Context(), peerKey{}, p)
	return handler(server, peerStream{ServerStream: s, ctx: ctx})
}

// peerStream is an incoming stream whose context carries the caller's identity, for From.
type peerStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (k peerStream) Context() context.Context { return k.ctx }

// serveFrames serves an incoming control or data stream. It queues each request for its group, and never waits for a
// group to handle a request.
func (n *Network) serveFrames(s grpc.ServerStream) error {
	from, ok := From(s.Context())
	if !ok {
		return status.Error(codes.Internal, "peer: caller is not known")
	}
	stats := n.countersOf(from.Node)
	out := newOutbox(n.opts.Node, from.Node, n.opts.Intercept, stats)
	done, sent := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(sent)
		if err := out.run(done, s.SendMsg); err != nil {
			n.opts.Logger.Debug("answering a node ended", "node", from.Node, "error", err)
		}
	}()
	in := &incoming{n: n, from: from, out: out, stats: stats}
	err := in.receive(s)
	out.close()
	close(done)
	if errors.Is(err, ErrMalformed) {
		n.opts.Logger.Error("a node sent what this one does not understand", "node", from.Node, "error", err)
		err = status.Error(codes.InvalidArgument, err.Error())
	}
	// If flow control blocks the sending goroutine, the end of the stream's context unblocks it.
	<-sent
	return err
}

// incoming is the receiving end of a control or data stream.
type incoming struct {
	n     *Network
	from  Peer
	out   *outbox
	stats *counters
	// open counts the non-urgent requests that are not answered yet, plus one while a message is being unpacked. Their
	// answers are flushed when it reaches zero, so the heartbeats of one message are answered in one message.
	open atomic.Int64
}

func (in *incoming) receive(s grpc.ServerStream) error {
	for {
		var p packet
		if err := s.RecvMsg(&p); err != nil {
			return err
		}
		in.open.Add(1)
		err := walkFrames(p.data.ReadOnlyData(), func(f frame) {
			if !f.urgent {
				in.open.Add(1)
			}
			in.take(f)
		})
		in.release()
		in.stats.received(p.data.Len())
		p.free()
		if err != nil {
			return err
		}
	}
}

// release takes one off the count of unanswered requests (open), and sends the held answers together once the count is
// zero.
func (in *incoming) release() {
	if in.open.Add(-1) == 0 {
		in.out.flush()
	}
}

// take checks and decodes one request and queues it in its group's inbox, or answers it with an error.
func (in *incoming) take(f frame) {
	if f.kind == kindPing {
		in.answer(f, nil, ClassPing)
		return
	}
	if f.target != targetOf(in.n.opts.Replica) {
		in.refuse(f, codeOtherReplica, in.n.opts.Replica)
		return
	}
	t := in.n.group(f.group)
	if t == nil {
		in.refuse(f, codeUnknownGroup, fmt.Sprintf("%d", f.group))
		return
	}
	f.body = append([]byte(nil), f.body...) // copied, because the message's buffer is reused
	command, err := decodeRequest(f.kind, f.body)
	if err == nil {
		err = checkSender(in.from, command.GetRPCHeader())
	}
	if err != nil {
		in.refuse(f, codeMalformed, err.Error())
		return
	}
	if !t.inbox.push(request{command: command, frame: f, in: in}) {
		in.stats.inboxFull.Add(1)
		in.refuse(f, codeBusy, "")
	}
}

// checkSender checks that the sender named in a Raft request is the replica that opened the stream.
func checkSender(from Peer, h raft.RPCHeader) error {
	if string(h.ID) != from.Replica || string(h.Addr) != from.Replica {
		return fmt.Errorf("%w: %s sends in the name of %q at %q", ErrIdentity, from.Replica, h.ID, h.Addr)
	}
	return nil
}

func (in *incoming) refuse(f frame, c code, text string) {
	in.answer(f, appendFailure(nil, c, text), ClassAnswer)
}

// answer queues the answer to a request. If the outbox is full, the answer is dropped and the caller times out.
func (in *incoming) answer(f frame, body []byte, class Class) {
	b := append(newFrame(len(body)), body...)
	seal(b, frame{kind: f.kind | kindAnswer, urgent: f.urgent, group: f.group, call: f.call})
	_ = in.out.push(b, class, f.urgent) // the outbox counts dropped frames
	if !f.urgent {
		in.release()
	}
}
