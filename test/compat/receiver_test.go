package compat

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/sealane/sealane/test/support/testreceiver"
)

// signingSecret is "for compatibility tests!" in the format of Standard Webhooks.
const signingSecret = "whsec_Zm9yIGNvbXBhdGliaWxpdHkgdGVzdHMh"

// receiver verifies the signature of every request. Until heal is called it fails as the payload says.
type receiver struct {
	*testreceiver.Receiver
	verify    func(testreceiver.Request)
	forgotten int // the requests before heal
}

func newReceiver(t *testing.T) *receiver {
	verifier, err := standardwebhooks.NewWebhook(signingSecret)
	must(t, err)
	r := &receiver{verify: func(q testreceiver.Request) {
		if err := verifier.VerifyIgnoringTimestamp(q.Body, q.Header); err != nil { // the node has the date of its fixture
			t.Errorf("request with the body %q: %v", q.Body, err)
		}
		if got := q.Header.Get("X-Signature"); q.Path == "/customer" && got != hexSignature(q.Body) {
			t.Errorf("request with the body %q has X-Signature %q", q.Body, got)
		}
	}}
	r.Receiver = testreceiver.Start(t, r.fail)
	return r
}

func hexSignature(body []byte) string {
	mac := hmac.New(sha256.New, []byte(signingSecret))
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil))
}

func payloadOf(q testreceiver.Request) string {
	if q.Path == "/archive" {
		return "export"
	}
	return string(q.Body)
}

func (r *receiver) fail(q testreceiver.Request) int {
	r.verify(q)
	switch kind, _, _ := strings.Cut(payloadOf(q), " "); kind {
	case "rejected":
		return http.StatusUnprocessableEntity
	case "retried":
		return http.StatusInternalServerError
	case "blocked", "export", "disabled":
		return http.StatusUnauthorized
	case "throttled":
		return http.StatusTooManyRequests
	case "dropped":
		return testreceiver.Dropped
	case "unanswered":
		return testreceiver.Hung
	}
	return http.StatusOK
}

// heal accepts every request from now on and forgets the earlier ones.
func (r *receiver) heal() {
	r.SetScript(func(q testreceiver.Request) int {
		r.verify(q)
		return http.StatusOK
	})
	r.forgotten = r.Count()
}

func (r *receiver) payloads() (payloads []string) {
	for _, q := range r.Requests()[r.forgotten:] {
		payloads = append(payloads, payloadOf(q))
	}
	return payloads
}
