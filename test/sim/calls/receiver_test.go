package calls

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/testnode"
)

// reactions are the first words of payloads. They tell the receiver and the workers what to do, and are also the
// variables that name such a message. The second word is unique, and so ties a webhook to its call in the journal.
var reactions = []string{"accepted", "accepted", "accepted", "rejected", "rejected", "failed", "unanswered", "gone"}

func reactionTo(payload []byte) string {
	word, _, _ := bytes.Cut(payload, []byte(" "))
	return string(word)
}

// webhook is a request that the receiver got.
type webhook struct {
	at      time.Time
	path    string
	header  http.Header
	payload []byte
}

// receiver serves every URL of a run.
type receiver struct {
	url string

	mu   sync.Mutex
	seen []webhook
}

func newReceiver(t *testnode.T) *receiver {
	r := &receiver{}
	r.url = t.NewServer(r).URL
	return r
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	payload, err := io.ReadAll(request.Body)
	if err != nil || request.Method == http.MethodGet { // probes and health checks get a 200
		return
	}
	if request.URL.Path == "/token" {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"access_token": "token", "token_type": "Bearer"}`) // the node retries a failure
		return
	}
	r.mu.Lock()
	r.seen = append(r.seen, webhook{at: time.Now(), path: request.URL.Path, header: request.Header, payload: payload})
	r.mu.Unlock()
	switch reactionTo(payload) {
	case "rejected":
		w.WriteHeader(http.StatusBadRequest)
	case "failed":
		w.WriteHeader(http.StatusInternalServerError)
	case "gone":
		w.WriteHeader(http.StatusGone)
	case "unanswered":
		panic(http.ErrAbortHandler)
	}
}

func (r *receiver) webhooks() []webhook {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.seen)
}
