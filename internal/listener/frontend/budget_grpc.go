package frontend

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/memory"
	"github.com/sealane/sealane/internal/mapping/request"
)

// wireStream is the part of gRPC's internal transport stream that reads a message's length and its body separately.
// Memory must be reserved between the two, but RecvMsg does both in one step, and gRPC's stable API has no hook there.
// If a later gRPC lacks these methods, requests are read without a reservation, and TestGRPCRefusesBeforeReading fails.
type wireStream interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	RecvCompress() string
	WriteStatus(*status.Status) error
}

// budgetedStream keeps the messages of a gRPC call within the node's memory budgets.
type budgetedStream struct {
	grpc.ServerStream
	ctx    context.Context
	guard  *guard
	info   *grpc.StreamServerInfo
	call   *memory.Call
	header [5]byte // compression flag and length
}

// budgeted wraps a gRPC stream so that its messages count towards the memory budgets. The caller must call End on the
// result's memory.Call.
func (g *guard) budgeted(stream grpc.ServerStream, info *grpc.StreamServerInfo) *budgetedStream {
	ctx, call := g.memory.Begin(stream.Context(), isWriteMethod(info.FullMethod), info.IsClientStream)
	return &budgetedStream{ServerStream: stream, ctx: ctx, guard: g, info: info, call: call}
}

func (s *budgetedStream) Context() context.Context { return s.ctx }

func (s *budgetedStream) RecvMsg(m any) error {
	wire, ok := grpc.ServerTransportStreamFromContext(s.ctx).(wireStream)
	if !ok {
		return s.ServerStream.RecvMsg(m)
	}
	if isSignIn(s.info.FullMethod) { // a caller without a credential must not hold a call open
		late := time.AfterFunc(ReadHeaderTimeout, func() {
			late := status.New(codes.DeadlineExceeded, "the request did not arrive")
			_ = wire.WriteStatus(late) // fails if the call is over
		})
		defer late.Stop()
	}
	err := wire.ReadMessageHeader(s.header[:])
	if err == io.EOF && s.info.IsClientStream {
		return err
	}
	if err == nil {
		err = s.receive(wire, m.(proto.Message))
	}
	if err != nil {
		s.call.TakeRequest(0)()
		return s.failure(cmp.Or(s.call.Refusal(), err))
	}
	return nil
}

// failure converts an error from receiving a request to the call's gRPC status.
func (s *budgetedStream) failure(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = apierr.Invalid("request", "was not received whole")
	}
	if s.info.IsClientStream && !errors.Is(err, apierr.ErrInvalidRequest) {
		return apierr.Response(err) // earlier requests may be unanswered, so do not report "not accepted"
	}
	return refused(s.info.FullMethod, err)
}

// receive reads and decodes the message whose header was read.
func (s *budgetedStream) receive(wire wireStream, m proto.Message) error {
	size := int64(binary.BigEndian.Uint32(s.header[1:]))
	if size > maxRequestBytes {
		return messageTooLarge(size)
	}
	if isSignIn(s.info.FullMethod) && (size > maxSignInBytes || s.header[0] != 0) {
		return apierr.Invalid("request", "of a sign-in must be uncompressed, and have at most %d bytes", maxSignInBytes)
	}
	abort := func(err error) { _ = wire.WriteStatus(status.Convert(s.failure(err))) } // fails if the call is over
	if err := s.call.Expect(s.ctx, size, abort); err != nil {
		return err
	}
	data, err := wire.Read(int(size))
	if err != nil {
		return cmp.Or(s.ctx.Err(), err)
	}
	if err := s.call.Arrived(s.ctx, size); err != nil {
		data.Free()
		return err
	}
	whole := data.MaterializeToBuffer(poolFor(size))
	data.Free()
	defer whole.Free()
	encoded := whole.ReadOnlyData()
	if s.header[0] != 0 {
		if encoded, err = s.decompress(wire.RecvCompress(), encoded); err != nil {
			return err
		}
	}
	if err := request.CountItems(encoded, m.ProtoReflect().Descriptor()); err != nil {
		return err
	}
	if err := proto.Unmarshal(encoded, m); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return s.guard.decoded(s.ctx, m)
}

// poolFor keeps buffers above gRPC's largest size class out of its pool, where no memory budget would count them.
func poolFor(size int64) mem.BufferPool {
	if size > 1<<20 {
		return mem.NopBufferPool{}
	}
	return mem.DefaultBufferPool()
}

func messageTooLarge(size int64) error {
	return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size,
		maxRequestBytes)
}

// decompress expands a compressed request in two passes. The first only measures the size, so that memory can be
// reserved before the second allocates it.
func (s *budgetedStream) decompress(name string, compressed []byte) ([]byte, error) {
	compressor := encoding.GetCompressor(name)
	if compressor == nil {
		return nil, apierr.Invalid("grpc-encoding", "is %q, but the message is compressed", request.Clipped(name))
	}
	expand := func(to io.Writer) (size int64, err error) {
		from, err := compressor.Decompress(bytes.NewReader(compressed))
		if err == nil {
			size, err = io.Copy(to, io.LimitReader(from, maxRequestBytes+1))
		}
		if err != nil {
			return 0, apierr.Invalid("request", "cannot be decompressed: %v", err)
		}
		return size, nil
	}
	size, err := expand(io.Discard)
	if err != nil {
		return nil, err
	}
	if size > maxRequestBytes {
		return nil, messageTooLarge(size)
	}
	// Release the compressed message's reservation first. Calls that wait for memory while holding some could deadlock.
	s.call.TakeRequest(0)()
	if err := s.call.Arrived(s.ctx, size); err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err = expand(out)
	return out.Bytes(), err
}

func (s *budgetedStream) SendMsg(m any) error {
	return s.ServerStream.SendMsg(outgoing{m.(proto.Message), s.call})
}

// outgoing pairs a response with its call's memory account, so that responseCodec can charge the encoded size.
type outgoing struct {
	proto.Message
	call *memory.Call
}

// responseCodec charges a large response to the memory budget until gRPC frees its buffer. SendMsg only queues the
// buffer, so ending the charge when SendMsg returns would leave that memory uncounted.
type responseCodec struct{ encoding.CodecV2 }

func newResponseCodec() responseCodec { return responseCodec{encoding.GetCodecV2(protocodec.Name)} }

func (c responseCodec) Marshal(v any) (mem.BufferSlice, error) {
	out, ok := v.(outgoing)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	encoded, err := proto.Marshal(out.Message)
	if err != nil {
		return nil, err
	}
	if held := out.call.TakeResponse(int64(len(encoded))); held != nil {
		return mem.BufferSlice{mem.NewBuffer(&encoded, releasingPool{reserved: held})}, nil
	}
	return mem.BufferSlice{mem.SliceBuffer(encoded)}, nil
}

type releasingPool struct {
	mem.NopBufferPool
	reserved *memory.Response
}

func (p releasingPool) Put(*[]byte) { p.reserved.Release() }
