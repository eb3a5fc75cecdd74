package webhook

import (
	"cmp"
	"maps"
	"net/http"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/policy"
)

// chatService returns the service for which a target formats its requests, if any.
//
// The services refuse every payload but their own messages, so their URLs need no format. The URL of a Teams workflow
// does, because it may as well belong to a flow that wants the payload.
func (s *Spec) chatService() chat.Service {
	if s.Format != "" || cmp.Or(s.Method, http.MethodPost) != http.MethodPost || chat.IsWorkflow(s.URL) {
		return s.Format
	}
	return chat.At(s.URL)
}

// chatStatusRules returns the status rules of a target with a format. The adapter has made the body, so a 400 more
// likely means that the webhook takes nothing, as when a Teams workflow is turned off.
func (s *Spec) chatStatusRules() map[int]Verdict {
	rules := map[int]Verdict{http.StatusBadRequest: VerdictLaneOrMessage}
	maps.Copy(rules, s.StatusRules)
	return rules
}

// format checks the settings of a destination with a format.
func (p *problems) format(s *Spec) {
	if !s.Format.Known() {
		p.check(false, "format", "is %q, want slack, teams or discord", delivery.CleanTo(string(s.Format), 32))
		return
	}
	owner := cmp.Or(chat.At(s.URL), s.Format)
	p.check(owner == s.Format, "format", "is %s, but the URL is one of %s", s.Format, owner)
	p.check(s.Method == "" || s.Method == http.MethodPost, "method", "must be POST with a format")
	p.check(!s.hasHeader("content-encoding") && !s.Forwards("content-encoding"), "format",
		"cannot be used with a Content-Encoding header")
}

// forChat returns the request to send to a chat service in place of r. Without a format, a payload that may be the
// service's own message is left alone, unless the catalog has a text for its type.
func (rc *reservedConn) forChat(r *delivery.Request) *delivery.Request {
	t := rc.t
	message := chat.Compose(r, t.a.opt.Catalog)
	contentType := cmp.Or(r.ContentType, t.fixed.Get("Content-Type"))
	formatted := *r
	formatted.Attributes = nil // they often identify people, and no service has a use for them
	if t.spec.Format == "" && !message.Declared && t.chat.MayTake(contentType, r.Payload) {
		return &formatted
	}
	rc.message = message
	formatted.Payload = t.chat.Body(message.Text)
	formatted.PayloadHash = [32]byte{}
	formatted.ContentType = chat.ContentType
	return &formatted
}

// chatBodyDecides reports whether the body of a chat service's response with this status can change the outcome.
func (t *Target) chatBodyDecides(status int) bool {
	return t.chat == chat.Discord && status/100 == 4 || t.chat == chat.Slack && status == http.StatusGone ||
		t.chat == chat.Teams && status == http.StatusOK
}

// applyChatBody corrects an outcome by what a chat service says only in the body of its response.
func (rc *reservedConn) applyChatBody(resp *http.Response, body []byte, o *delivery.Outcome) {
	if status := rc.t.chat.HiddenStatus(body); status != 0 {
		*o = rc.classifyResponse(&http.Response{StatusCode: status, Header: resp.Header}, true)
		o.Evidence.Detail = "Teams answered 200, and reported the failure in the body"
	}
	if class := rc.t.chat.ErrorClass(body); class != "" && o.SideEffect != policy.Published {
		o.Evidence.ErrorClass = class
	}
}
