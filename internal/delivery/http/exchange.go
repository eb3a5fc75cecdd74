package webhook

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/http/h2"
	"github.com/sealane/sealane/policy"
)

// errHeadTooLong means that the headers of a response, including those of 1xx responses before it, exceed
// MaxResponseHeader bytes.
var errHeadTooLong = errors.New("the answer's head is too long")

// scratch holds the buffers of one exchange. It is reused between requests and not tied to a connection, so an
// idle connection has none.
type scratch struct {
	fields []Header
	block  h2.Head // the encoded HTTP/2 request headers; the fields below are for HTTP/1
	out    []byte
	in     *bufio.Reader // reads from wire through scratch.Read
	wire   *wire
	left   int // how many more response bytes Read accepts before it fails
	// head is a copy of the response bytes that were read while inHead was set. lenientHead parses it again if net/http
	// rejects the headers.
	head   []byte
	inHead bool
}

var scratches = sync.Pool{New: func() any {
	b := &scratch{}
	b.in = bufio.NewReaderSize(b, 4<<10)
	return b
}}

// free resets the buffers and returns them to the pool.
func (b *scratch) free() {
	clear(b.fields)
	b.fields = b.fields[:0]
	b.out = b.out[:0]
	b.wire = nil
	b.in.Reset(b)
	if max(cap(b.out), cap(b.head), b.block.Cap()) <= 2*firstWrite { // unusually large buffers are not pooled
		scratches.Put(b)
	}
}

// Read reads response bytes from the wire, and fails once it has read the number of bytes that b.left allows.
func (b *scratch) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, errHeadTooLong
	}
	n, err := b.wire.Read(p[:min(len(p), b.left)])
	b.left -= n
	if b.inHead {
		b.head = append(b.head, p[:n]...)
	}
	return n, err
}

// overHTTP1 writes the request and reads its response on the calling goroutine. When ctx ends, the connection is
// closed, which interrupts any blocked read or write.
func (rc *reservedConn) overHTTP1(ctx context.Context, b *scratch, payload []byte, s *sendState) delivery.Outcome {
	s.body = &s.payload
	s.body.Reset(payload)
	rc.wire.current.Store(s)
	stop := context.AfterFunc(ctx, rc.wire.hangUp)
	b.wire = rc.wire
	b.left = MaxResponseHeader
	b.out = rc.t.appendHead(b.out, b.fields, len(payload))
	rest, err := rc.wire.sendAndWait(b, payload, s)
	resp, err := b.readResponse(s, err)
	var out delivery.Outcome
	if err != nil {
		out = rc.failed(ctx, err, s, rest)
	} else {
		out = rc.headRead(resp, s)
		if rest != nil && out.SideEffect == policy.Published && rc.t.chatBodyDecides(resp.StatusCode) {
			<-rest // finishEarly would discard the body
			rest = nil
		}
		switch {
		case rc.call != nil:
			b.left = math.MaxInt
			out = rc.readAPIResponse(resp)
			rc.broken = rc.broken || !b.reusable(resp)
		case rest != nil && out.SideEffect == policy.Published:
			// The 2xx may have arrived before the whole payload was written. The rest must still be sent.
			if !b.finishEarly(resp, rest, len(payload)) {
				rc.broken = true
			}
			rest = nil
		case rc.readsBody(resp, &out):
			b.left = math.MaxInt
			body, broken := rc.readBody(resp)
			rc.recordBody(resp, body, broken, &out)
			rc.broken = rc.broken || !b.reusable(resp)
		default:
			rc.broken = rc.broken || !b.finish(resp)
		}
	}
	// A webhook's 2xx proves delivery only if the whole request was written. An API checks its response itself.
	if out.SideEffect == policy.Published && rc.call == nil && s.end.Load() != endDone {
		out = cutShort(out, classifyLost(ctx, errCutShort, false))
	}
	if rest != nil {
		rc.awaitUpload(rest, s)
	}
	s.helpers.Wait()
	// The connection cannot be reused if ctx has ended, because hangUp has closed it or soon will. Nor can it be reused
	// after an incomplete request, part of which may still be in transit.
	ctxEnded := !stop()
	if ctxEnded || !s.whole.Load() {
		rc.broken = true
	}
	if !rc.broken {
		rc.wire.current.Store(nil)
	}
	return out
}

// headRead derives the attempt's outcome from the status and headers of an HTTP/1 response, and discards the connection
// if the response makes it unusable.
func (rc *reservedConn) headRead(resp *http.Response, s *sendState) delivery.Outcome {
	rc.answers++
	rc.idle.announced = cmp.Or(announcedTimeout(resp.Header), rc.idle.announced)
	// A 408 proves that the message was not delivered only if the request's last byte is never written.
	cut := resp.StatusCode == http.StatusRequestTimeout && s.cut()
	// The only final status below 200 is 101, which switches the connection to another protocol and says nothing about
	// the message.
	if cut || resp.StatusCode < 200 {
		rc.discard()
	}
	return rc.classifyResponse(resp, !cut)
}

// readBody returns the beginning of the response body. If the body is too long, too slow or cut off, the connection is
// discarded.
func (rc *reservedConn) readBody(resp *http.Response) (body []byte, broken bool) {
	timer := time.AfterFunc(ResponseBodyTime, rc.wire.hangUp)
	body, err := io.ReadAll(io.LimitReader(resp.Body, MaxResponseBody+1))
	broken = err != nil || len(body) > MaxResponseBody
	if !timer.Stop() || broken {
		rc.discard()
	}
	return body, broken
}

// failed returns the outcome of an HTTP/1 request that got no usable response: NOT_PUBLISHED if nothing was sent, the
// client certificate was rejected or the request crossed the receiver's close, and otherwise UNKNOWN. It closes the
// connection so that no further byte of the request is written.
func (rc *reservedConn) failed(ctx context.Context, err error, s *sendState, rest <-chan struct{}) delivery.Outcome {
	hadBegun := s.abortUnlessBegun()
	var rejected *delivery.ConnectError
	// If the server has never responded on this connection, it may have rejected the client certificate.
	if !rc.hasResponded.Load() && s.startLen.Load() == 0 && s.refused.Load() == nil {
		rc.t.answering.Store(false)
		rejected = rc.link.LateRejection()
	}
	if hadBegun {
		rc.wire.discardUnsent()
	}
	defer rc.discard()
	switch p := s.refused.Load(); {
	case p != nil:
		return classifyGate(*p)
	case rejected != nil:
		return classifyRejected(rejected)
	case !hadBegun || s.failed.Load():
		return classifyUnsent(cmp.Or(ctx.Err(), err), rc.hasResponded.Load())
	}
	// The loss is classified first, so that it does not become a timeout if ctx ends during the wait for a reset.
	lost := rc.lost(ctx, err, s.informational())
	if proof, ok := rc.crossedClose(s, rest); ok {
		return classifyCrossed(proof, rc.hasResponded.Load())
	}
	return lost
}

// sendAndWait calls send and then waits until the socket is readable. This saves a system call, since a read right
// after the write would find nothing. send runs inside RawConn.Read, so the poller is prepared before the last check of
// the socket and no event is missed.
func (w *wire) sendAndWait(b *scratch, payload []byte, s *sendState) (<-chan struct{}, error) {
	var r struct {
		sent bool
		rest <-chan struct{}
		err  error
	}
	if canPeek && w.syscall != nil {
		// The error is ignored because the write or read that follows fails in the same way.
		_ = w.syscall.Read(func(uintptr) (done bool) {
			if r.sent {
				return true
			}
			r.sent = true
			r.rest, r.err = w.send(b, payload, s)
			return r.err != nil
		})
	}
	if !r.sent {
		return w.send(b, payload, s)
	}
	return r.rest, r.err
}

// send writes the request headers and as much of the payload as fits in firstWrite. A separate goroutine writes the
// rest, because a receiver may respond, and even close, before it has read everything. The returned channel is closed
// when that goroutine ends, and is nil if none was started.
func (w *wire) send(b *scratch, payload []byte, s *sendState) (<-chan struct{}, error) {
	n := min(len(payload), max(0, firstWrite-len(b.out)))
	b.out = append(b.out, payload[:n]...)
	s.body.Reset(payload[n:])
	if _, err := w.Write(b.out); err != nil {
		return nil, err
	}
	if n == len(payload) {
		return nil, nil
	}
	rest := make(chan struct{})
	s.helpers.Go(func() { w.sendRest(payload[n:], s, rest) })
	return rest, nil
}

func (w *wire) sendRest(payload []byte, s *sendState, ended chan<- struct{}) {
	defer close(ended)
	complete := false
	defer func() {
		if !complete { // a write has failed or panicked
			w.shortenReadWait()
		}
	}()
	for len(payload) > 0 {
		piece := payload[:min(len(payload), pieceBytes)]
		payload = payload[len(piece):]
		s.body.Reset(payload)
		if _, err := w.Write(piece); err != nil {
			return
		}
	}
	complete = true
}

// shortenReadWait limits further reading to lateResponseWait. It is for data that should have arrived already: a
// response that the peer sent before it closed and made a write fail, or the body of a response that began before the
// upload ended. The error is ignored because it means that the connection is closed, and then no read blocks.
func (w *wire) shortenReadWait() { _ = w.raw.SetReadDeadline(time.Now().Add(lateResponseWait)) }

// readResponse reads the status and headers of the final response. unsent is the error from writing the request, if
// any. A request whose write failed can still have a response, if the receiver refused it and closed without reading
// all of it.
func (b *scratch) readResponse(s *sendState, unsent error) (*http.Response, error) {
	if unsent != nil {
		if s.phase.Load() != begun || s.failed.Load() {
			return nil, unsent
		}
		b.wire.shortenReadWait()
	}
	resp, err := b.finalHead()
	if err != nil && unsent != nil {
		return nil, unsent
	}
	return resp, err
}

// drainDuringUpload discards the body of a response that began before its request was fully written, and returns when
// both the body and the upload have ended. A receiver that echoes the request may stop reading until its response is
// read. The result says whether the body ended within the byte limit and soon after the upload.
func (w *wire) drainDuringUpload(answer io.Reader, most int, written <-chan struct{}) bool {
	ended := make(chan bool, 1)
	w.current.Load().helpers.Go(func() {
		defer close(ended)
		n, err := io.Copy(io.Discard, io.LimitReader(answer, int64(most)+1))
		ended <- err == nil && n <= int64(most)
	})
	<-written
	w.shortenReadWait()
	return <-ended && w.raw.SetReadDeadline(time.Time{}) == nil
}

// finishEarly replaces finish for a 2xx that arrived while a long request was still being written. The receiver may
// still need the rest of the payload, and a PUBLISHED message is never sent again, so the upload continues for as long
// as the context allows.
func (b *scratch) finishEarly(resp *http.Response, rest <-chan struct{}, size int) bool {
	b.left = math.MaxInt
	return b.wire.drainDuringUpload(resp.Body, size+MaxResponseBody, rest) && b.reusable(resp)
}

// finish discards the response body, within a size and a time limit, and reports whether the connection can be reused:
// the body ended where it was announced to, and no data follows it. The body never changes the outcome. If the
// connection closes after this response anyway, the body is not read.
func (b *scratch) finish(resp *http.Response) bool {
	if resp.Close {
		return false
	}
	if n := resp.ContentLength; n >= 0 && n <= int64(b.in.Buffered()) {
		_, _ = b.in.Discard(int(n)) // the whole body is buffered, so this cannot fail
	} else if !b.drain(resp.Body) {
		return false
	}
	return b.reusable(resp)
}

// reusable reports whether the connection can carry another request after resp has been read to its end.
func (b *scratch) reusable(resp *http.Response) bool {
	return !resp.Close && !b.wire.ended.Load() && b.in.Buffered() == 0
}

// drain reads a body to its end, trailers included.
func (b *scratch) drain(body io.Reader) bool {
	b.left = math.MaxInt
	if b.wire.raw.SetReadDeadline(time.Now().Add(ResponseBodyTime)) != nil {
		return false
	}
	n, err := io.Copy(io.Discard, io.LimitReader(body, MaxResponseBody+1))
	return err == nil && n <= MaxResponseBody && b.wire.raw.SetReadDeadline(time.Time{}) == nil
}

// awaitUpload waits for the goroutine that writes the rest of a request that was not accepted. It stops the goroutine
// at once by closing the connection, unless the last write has begun, which gets lastWriteWait to finish.
func (rc *reservedConn) awaitUpload(rest <-chan struct{}, s *sendState) {
	if rc.broken || !s.whole.Load() {
		rc.discard()
	} else if rc.wire.raw.SetWriteDeadline(time.Now().Add(lastWriteWait)) != nil {
		rc.broken = true
	}
	<-rest
	rc.broken = rc.broken || rc.wire.raw.SetWriteDeadline(time.Time{}) != nil
}
