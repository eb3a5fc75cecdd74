package failure

import (
	"strings"
	"testing"
)

func TestWords(t *testing.T) {
	for _, c := range []struct{ class, text, advice string }{
		{"", "", ""},
		{"HTTP_401", "the receiver answered 401", "signing secret"},
		{"HTTP_308", "the receiver answered 308", "redirects"},
		{"HTTP_404", "the receiver answered 404", "URL"},
		{"HTTP_503", "the receiver answered 503", "log"},
		{"DIAL_REFUSED", "the receiver refused the connection", "runs"},
		{"TIMEOUT", "the receiver did not answer in time", "timeout"},
		{"TLS", "the TLS handshake failed", "certificate"},
		{"SQS_QUEUE_MISSING", "the queue was not found", "URL"},
		{"HTTP_GATE", "the error was HTTP_GATE", ""},
		{"401", "the error was 401", ""},
	} {
		if got := Text(c.class); got != c.text {
			t.Errorf("the text of %q is %q, want %q", c.class, got, c.text)
		}
		if got := Advice(c.class); !strings.Contains(got, c.advice) || (got == "") != (c.advice == "") {
			t.Errorf("the advice for %q is %q, want one with %q", c.class, got, c.advice)
		}
	}
}

// The portal shows these words to the customers of a platform, who know nothing of what runs it.
func TestCustomersReadNothingOfTheNodes(t *testing.T) {
	for class, w := range Classes {
		if shown := w.Text + " " + w.Fix; strings.Contains(shown, "Sealane") || strings.Contains(shown, "node") {
			t.Errorf("a customer would read of %s: %s", class, shown)
		}
	}
}
