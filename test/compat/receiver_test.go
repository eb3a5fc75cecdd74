package compat

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// signingSecret is "for compatibility tests!" in the format of Standard Webhooks.
const signingSecret = "whsec_Zm9yIGNvbXBhdGliaWxpdHkgdGVzdHMh"

// receiver verifies the signature of every request. Until heal is called it fails as the payload says.
type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	healthy  bool
	received []string
}

func newReceiver(t *testing.T) *receiver {
	verifier, err := standardwebhooks.NewWebhook(signingSecret)
	must(t, err)
	r := &receiver{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		body, err := io.ReadAll(q.Body)
		if err == nil {
			err = verifier.Verify(body, q.Header)
		}
		if err != nil {
			t.Errorf("request with the body %q: %v", body, err)
		}
		payload := string(body)
		if q.URL.Path == "/archive" {
			payload = "export"
		}
		r.mu.Lock()
		healthy := r.healthy
		r.received = append(r.received, payload)
		r.mu.Unlock()
		if !healthy {
			fail(w, q, payload)
		}
	}))
	t.Cleanup(r.Close)
	return r
}

func fail(w http.ResponseWriter, q *http.Request, payload string) {
	switch kind, _, _ := strings.Cut(payload, " "); kind {
	case "rejected":
		w.WriteHeader(http.StatusUnprocessableEntity)
	case "retried":
		w.WriteHeader(http.StatusInternalServerError)
	case "blocked", "export":
		w.WriteHeader(http.StatusUnauthorized)
	case "dropped":
		panic(http.ErrAbortHandler)
	case "unanswered":
		<-q.Context().Done()
	}
}

// heal accepts every request from now on and forgets the earlier ones.
func (r *receiver) heal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.healthy, r.received = true, nil
}

func (r *receiver) payloads() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.received)
}
