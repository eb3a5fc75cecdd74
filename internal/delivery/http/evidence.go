package webhook

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/secrecy/redact"
	"github.com/sealane/sealane/policy"
)

// Limits in bytes on what evidence keeps of a response: one header value, the Location of a redirect, and the body.
const (
	maxHeaderShown = 128
	maxLocation    = 256
	maxBodyShown   = 2 << 10
)

// traceHeaders are the response headers that help to find a request in the receiver's logs. The names are canonical, so
// that looking them up needs no conversion.
var traceHeaders = [...]string{"Date", "X-Request-Id", "Request-Id", "X-Correlation-Id", "X-Amzn-Requestid", "Cf-Ray"}

// testAttribute marks a test event, which a user sends to try out a receiver.
var testAttribute = delivery.Attribute{Name: "test-event", Value: "true"}

// redact truncates text to limit bytes and removes the secrets that the request was sent with. broken says that text
// was cut off, possibly in the middle of a secret.
func (rc *reservedConn) redact(text string, limit int, broken bool) string {
	return rc.redactWith(rc.t.tokensInClear(), text, limit, broken)
}

// redactWith is redact with the given patterns for the URL and the plain headers.
func (rc *reservedConn) redactWith(inClear redact.Patterns, text string, limit int, broken bool) string {
	var credentials redact.Patterns
	if rc.call != nil {
		credentials = rc.call.Hidden
	} else if rc.token != nil {
		credentials = rc.token.Hidden
	}
	return redact.Text(text, limit, broken, inClear, rc.secrets.hidden, credentials)
}

// inClear returns the patterns of a request's URL and of the plain headers, which may hold credentials too.
func (s *Spec) inClear(url string, level redact.Level) (p redact.Patterns) {
	p.AddURL(url, level)
	for _, h := range s.Headers {
		p.AddPlainHeader(h.Name, h.Value, level)
	}
	return p
}

// shownHeader returns a response header as evidence keeps it: redacted, printable and at most limit bytes long.
func (rc *reservedConn) shownHeader(name, value string, limit int) delivery.Attribute {
	return delivery.Attribute{Name: name, Value: delivery.CleanTo(rc.redact(value, limit, false), limit)}
}

// evidenceHeaders returns the response headers to keep as evidence, redacted and truncated. Date is left out for a 2xx,
// to save storage. A test event keeps the other headers too.
func (rc *reservedConn) evidenceHeaders(resp *http.Response) (out []delivery.Attribute) {
	for _, name := range traceHeaders {
		if v := resp.Header[name]; len(v) > 0 && v[0] != "" && (name != "Date" || resp.StatusCode/100 != 2) {
			out = append(out, rc.shownHeader(name, v[0], maxHeaderShown))
		}
	}
	// Redirects are never followed, but Location tells the operator where the destination's URL should point.
	if to := resp.Header.Get("Location"); to != "" && resp.StatusCode/100 == 3 {
		out = append(out, rc.shownHeader("Location", to, maxLocation))
	}
	if rc.test && !rc.t.spec.OmitBody {
		out = append(out, rc.otherHeaders(resp)...)
	}
	return out
}

// otherHeaders returns the response headers that are not in traceHeaders, except any that look like credentials. The
// stored evidence keeps the first header of each name, and only as many headers as fit.
func (rc *reservedConn) otherHeaders(resp *http.Response) (out []delivery.Attribute) {
	for _, name := range slices.Sorted(maps.Keys(resp.Header)) {
		if name != "Date" && !isCredentialName(normalizeName(name)) && !slices.Contains(traceHeaders[:], name) {
			out = append(out, rc.shownHeader(name, resp.Header.Get(name), maxHeaderShown))
		}
	}
	return out
}

// readsBody reports whether the response body is needed. The body of a failure or of a test event goes into the
// evidence. A 400, a 503 and some of a chat's responses are read even with OmitBody, because their bodies can change
// the outcome.
func (rc *reservedConn) readsBody(resp *http.Response, o *delivery.Outcome) bool {
	if rc.test && !rc.t.spec.OmitBody || rc.t.chatBodyDecides(resp.StatusCode) {
		return resp.ContentLength != 0
	}
	decides := resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusServiceUnavailable
	return o.SideEffect != policy.Published && resp.StatusCode >= 300 && resp.ContentLength != 0 &&
		(!rc.t.spec.OmitBody || decides)
}

// certificatePage matches the page with which nginx refuses a client certificate: it completes the handshake and
// answers 400. If that were treated like any other 400, an expired certificate would turn every message into a dead
// letter.
var certificatePage = regexp.MustCompile(
	`^<html>\s*<head><title>400 (No required SSL certificate was sent|The SSL certificate error)</title>`)

// recordBody stores the response body in the evidence, and corrects the outcome if the body is a known gateway's page.
// broken means that the body is incomplete.
func (rc *reservedConn) recordBody(resp *http.Response, body []byte, broken bool, o *delivery.Outcome) {
	if rc.t.chatBodyDecides(resp.StatusCode) {
		rc.applyChatBody(resp, body, o)
	}
	if !rc.t.spec.OmitBody && (rc.test || o.SideEffect != policy.Published) {
		o.Evidence.Body = rc.bodyText(resp, body, broken)
	}
	if _, overridden := rc.t.spec.StatusRules[resp.StatusCode]; overridden {
		return
	}
	switch resp.StatusCode {
	case http.StatusBadRequest:
		if certificatePage.Match(body) {
			o.Disposition = ruleRejected.disposition
			o.Evidence.Rule = ruleRejected.id
			o.Evidence.ErrorClass = egress.ClassClientCert
			rc.discard() // only a new connection can present a renewed certificate
		}
	case http.StatusTooManyRequests:
		if wait, ok := rc.t.chat.RetryAfter(body); ok {
			o.RetryAfter = wait
			o.HasRetryAfter = true
		}
	case http.StatusServiceUnavailable:
		if gateway := forwardingGateway(body); gateway != "" {
			o.SideEffect = ruleGateway.side
			o.Disposition = ruleGateway.disposition
			o.RetryAfter = 0
			o.HasRetryAfter = false
			o.Evidence.Rule = ruleGateway.id
			o.Evidence.Statement = delivery.StatementNone
			o.Evidence.Detail = gateway + " answered for the receiver, which may have processed the request"
		}
	}
}

// bodyText returns the beginning of a body as text.
func (rc *reservedConn) bodyText(resp *http.Response, body []byte, broken bool) string {
	coding := resp.Header.Get("Content-Encoding")
	if coding != "" && !strings.EqualFold(coding, "identity") && !utf8.Valid(body) {
		// The request did not ask for compression, and secrets inside a compressed body could not be redacted.
		return "[compressed body]"
	}
	return printable(rc.redact(string(body), maxBodyShown, broken))
}

// printable replaces the characters that a terminal would act on, except newlines and tabs, and truncates the text to
// maxBodyShown bytes.
func printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || r != utf8.RuneError && unicode.IsGraphic(r) {
			return r
		}
		return '?'
	}, strings.ReplaceAll(text, "\r\n", "\n"))
	// The copy keeps a stored outcome from holding the whole body in memory.
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxBodyShown)], ""))
}
