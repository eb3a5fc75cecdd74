package calls

import (
	"bytes"
	"io"
	"net/http"
	"strings"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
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
type webhook = testreceiver.Request

// addressee returns the names in a webhook's URL.
func addressee(w webhook) (namespace, destination string) {
	namespace, destination, _ = strings.Cut(strings.TrimPrefix(w.Path, "/"), "/")
	return namespace, strings.TrimSuffix(destination, "/moved")
}

// newReceiver serves every URL of a run.
func newReceiver(t *testnode.T) *testreceiver.Receiver {
	r := testreceiver.New(react())
	r.URL = t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		switch {
		case request.Method == http.MethodGet: // probes and health checks get a 200
		case request.URL.Path == "/token":
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, `{"access_token": "token", "token_type": "Bearer"}`) // the node retries a failure
		default:
			r.ServeHTTP(w, request)
		}
	})).URL
	return r
}

func react() testreceiver.Script {
	seen := map[[2]string]bool{} // by destination and payload
	return func(w webhook) int {
		switch reactionTo(w.Body) {
		case "rejected":
			return http.StatusBadRequest
		case "failed":
			return http.StatusInternalServerError
		case "gone":
			return http.StatusGone
		case "unanswered":
			return testreceiver.Dropped
		case "once":
			_, destination := addressee(w)
			key := [2]string{destination, string(w.Body)}
			if seen[key] {
				return http.StatusConflict
			}
			seen[key] = true
		}
		return http.StatusOK
	}
}
