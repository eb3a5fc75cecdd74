package webhook

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/secrecy/redact"
	"github.com/sealane/sealane/policy"
)

// Send implements delivery.Conn. It makes at most one request.
func (rc *reservedConn) Send(ctx context.Context, r *delivery.Request, gate delivery.Gate) delivery.Outcome {
	returned := false
	defer func() {
		if !returned {
			rc.abort()
		}
	}()
	out := rc.send(ctx, r, gate)
	returned = true
	return out
}

// abort closes the connection after a panic, even if other requests share it, because a frame may be half written.
func (rc *reservedConn) abort() {
	rc.wire.discardUnsent()
	rc.wire.hangUp()
	rc.discard()
}

func (rc *reservedConn) send(ctx context.Context, r *delivery.Request, gate delivery.Gate) delivery.Outcome {
	if rc.spent || rc.released {
		return rc.result(classifyMisuse(), nil)
	}
	if err := ctx.Err(); err != nil {
		return rc.result(classifyUnsent(err, rc.hasResponded.Load()), nil)
	}
	now := rc.t.a.opt.Now()
	// Admission may have taken so long that the receiver is about to close the idle connection. A request that races
	// with the close would be UNKNOWN, so give up the connection before writing anything.
	if !rc.sendBy.IsZero() && now.After(rc.sendBy) {
		rc.discard()
		stale := unsentOutcome(ruleStaleConn, classIdleClosed, "the receiver was about to close the idle connection")
		return rc.result(stale, nil)
	}
	b := scratches.Get().(*scratch)
	defer b.free()
	body, unbuilt := rc.build(b, r, now)
	if unbuilt != nil {
		return rc.result(*unbuilt, nil)
	}
	s := &sendState{gate: gate, now: rc.t.a.opt.Now, reused: rc.reused}
	rc.spent = true
	rc.test = slices.Contains(r.Attributes, testAttribute)
	var out delivery.Outcome
	if rc.h2 != nil {
		out = rc.overHTTP2(ctx, b, body, s)
	} else {
		out = rc.overHTTP1(ctx, b, body, s)
	}
	if out.Evidence.Status == http.StatusMisdirectedRequest {
		// The connection leads to a server that does not serve the URL, and the idle ones probably lead there too.
		rc.discard()
		rc.t.dropIdle()
	}
	// A reused connection that closed without a response may have hit the receiver's idle timeout.
	e := &out.Evidence
	closedByPeer := e.ErrorClass == classIdleClosed || e.ErrorClass == classReset && e.Status == 0
	if rc.reused && closedByPeer {
		rc.t.noteClosed(rc.conn, now, rc.t.a.opt.Now().Sub(now))
	}
	return rc.result(out, s)
}

// build puts the headers of an attempt's request into b and returns its body. If there can be no request, it returns
// the attempt's outcome instead.
func (rc *reservedConn) build(b *scratch, r *delivery.Request, now time.Time) (body []byte, unbuilt *delivery.Outcome) {
	var err error
	rc.secrets, err = rc.t.resolve(now)
	if err != nil {
		return nil, new(classifyUnbuildable(err))
	}
	if rc.t.spec.API != nil {
		rc.call, unbuilt = rc.buildCall(r, now)
		if unbuilt != nil {
			return nil, unbuilt
		}
		b.fields = append(b.fields, rc.call.Headers...)
		return rc.call.Body, nil
	}
	if rc.t.chat != "" {
		r = rc.forChat(r)
	}
	b.fields, err = rc.t.fields(b.fields, r, rc.secrets, now)
	if err != nil {
		return nil, new(classifyUnbuildable(err))
	}
	if rc.token != nil {
		if newest, ok := rc.t.tokens.Usable(now); ok {
			rc.token = newest // the earlier OAuth2 token may have got a 401 since the connection was reserved
		}
		b.fields = append(b.fields, Header{"Authorization", rc.token.Header})
	}
	return r.Payload, nil
}

// cutShort returns the outcome for a receiver that sent a 2xx and then did not read the rest of the request. The
// receiver acknowledged a message that it did not yet have, and may have failed since, so the result is the UNKNOWN
// outcome out. The status and headers of the 2xx are kept as evidence.
func cutShort(accepted, out delivery.Outcome) delivery.Outcome {
	out.Evidence.Status = accepted.Evidence.Status
	out.Evidence.Headers = accepted.Evidence.Headers
	return out
}

// withheld replaces a library's error text that quotes a response, because a receiver may have echoed what it was sent.
const withheld = "the answer could not be read; it is not quoted, since the request held secrets"

// lost returns the UNKNOWN outcome of a request that was written and has no usable response.
func (rc *reservedConn) lost(ctx context.Context, err error, informational bool) delivery.Outcome {
	out := classifyLost(ctx, err, informational)
	if out.Evidence.ErrorClass == classGarbled && rc.t.spec.sendsSecrets() {
		out.Evidence.Detail = withheld
	}
	return out
}

// classifyResponse determines the outcome from the status and headers of a response, over either HTTP version. uncut is
// false if the request's last byte will never be written.
func (rc *reservedConn) classifyResponse(resp *http.Response, uncut bool) delivery.Outcome {
	status := resp.StatusCode
	if !rc.hasResponded.Swap(true) {
		rc.t.answering.Store(true)
	}
	rc.t.tokens.Observe(rc.token, status)
	out := classifyHead(status, resp.Header, &rc.t.spec, uncut, rc.t.a.opt.Now())
	out.Evidence.Headers = rc.evidenceHeaders(resp)
	// The fault detail goes first, because stored evidence may drop the entries at the end of the list.
	if verdict, _ := rc.t.spec.verdictOf(status); verdict == VerdictLaneOrMessage {
		out.Evidence.Headers = slices.Insert(out.Evidence.Headers, 0, delivery.Attribute{
			Name:  policy.FaultDetail,
			Value: policy.FaultLaneOrMessage,
		})
	}
	return out
}

// result adds the remote address, the time and the write progress to an outcome's evidence, and redacts its detail. s
// is nil if sending never started.
func (rc *reservedConn) result(o delivery.Outcome, s *sendState) delivery.Outcome {
	e := &o.Evidence
	e.RemoteAddr = rc.remote
	e.At = rc.t.a.opt.Now()
	if s == nil {
		return o
	}
	if rc.message != nil {
		// These details go first, because stored evidence may drop the entries at the end of the list.
		e.Headers = slices.Concat(rc.message.Details, e.Headers)
	}
	if e.Detail != "" {
		truncated := len(e.Detail) >= delivery.MaxDetailBytes
		inClear := rc.t.spec.inClear(rc.t.spec.URL, redact.Words) // exports copy the detail, whoever reads them
		e.Detail = delivery.Clean(rc.redactWith(inClear, e.Detail, delivery.MaxDetailBytes, truncated))
	}
	e.WroteRequest = s.whole.Load()
	if e.Statement != delivery.StatementBefore {
		e.BytesWritten = s.written.Load()
		if first := s.first.Load(); first != 0 {
			e.FirstByteAt = time.Unix(0, first)
		}
	}
	return o
}
