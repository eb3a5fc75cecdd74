package calls

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/testnode"
)

// reactions are the first words of payloads. They tell the receiver and the workers what to do, and are also the
// variables that name such a message. The second word is unique, and so ties a webhook to its call in the journal.
// "once" is accepted the first time at each destination, and gets a 409 after that.
var reactions = []string{"accepted", "accepted", "once", "rejected", "rejected", "failed", "unanswered", "gone"}

func reactionTo(payload []byte) string {
	word, _, _ := bytes.Cut(payload, []byte(" "))
	return string(word)
}

// webhook is a request that the receiver got.
type webhook struct {
	at                     time.Time
	namespace, destination string // from the URL
	id                     string // the webhook ID
	payload                []byte
	status                 int // of the answer; 0 if there was none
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
	got := webhook{at: time.Now(), id: request.Header.Get("Idempotency-Key"), payload: payload}
	got.namespace, got.destination, _ = strings.Cut(strings.TrimPrefix(request.URL.Path, "/"), "/")
	got.destination = strings.TrimSuffix(got.destination, "/moved")
	r.mu.Lock()
	got.status = r.statusFor(got)
	r.seen = append(r.seen, got)
	r.mu.Unlock()
	if got.status == 0 {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(got.status)
}

func (r *receiver) statusFor(got webhook) int {
	switch reactionTo(got.payload) {
	case "rejected":
		return http.StatusBadRequest
	case "failed":
		return http.StatusInternalServerError
	case "gone":
		return http.StatusGone
	case "unanswered":
		return 0
	case "once":
		same := func(w webhook) bool { return w.destination == got.destination && bytes.Equal(w.payload, got.payload) }
		if slices.ContainsFunc(r.seen, same) {
			return http.StatusConflict
		}
	}
	return http.StatusOK
}

func (r *receiver) webhooks() []webhook {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.seen)
}
