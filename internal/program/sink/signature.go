package sink

import (
	"fmt"
	"net/http"
	"os"
	"regexp"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/sealane/sealane/internal/input"
)

// valid is the result for a request whose signature is right.
const valid = "valid"

const maxSecretsBytes = 1 << 20

// secretForm finds secrets in any text, so that their file can be the saved output of a command.
var secretForm = regexp.MustCompile(`whsec_[A-Za-z0-9+/]+=*`)

// verify checks a request's signature with the library that receivers use. It returns valid, or what is wrong.
func verify(secretsFile string, h http.Header, body []byte) string {
	file, err := os.Open(secretsFile)
	if err != nil {
		return err.Error()
	}
	defer file.Close()
	text, err := input.Text(file, maxSecretsBytes)
	if err != nil {
		return secretsFile + ": " + err.Error()
	}
	problem := secretsFile + " has no secret that begins with whsec_"
	for _, secret := range secretForm.FindAllString(string(text), -1) {
		webhook, err := standardwebhooks.NewWebhook(secret)
		if err == nil {
			err = webhook.Verify(body, h)
		}
		if err == nil {
			return valid
		}
		problem = err.Error()
	}
	return problem
}

// log prints a request for people. The sender's text is quoted, so that it cannot control a terminal.
func (s *Sink) log(r *http.Request, got bodySummary) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(s.opt.Log, "%s %q, %d bytes\n", r.Method, r.URL.Path, got.size)
	for _, name := range []string{"webhook-id", "webhook-timestamp", "webhook-signature"} {
		fmt.Fprintf(s.opt.Log, "  %s: %q\n", name, r.Header.Get(name))
	}
	if got.verification != "" {
		fmt.Fprintf(s.opt.Log, "  verification: %q\n", got.verification)
	}
}
