package failure

import (
	"os"
	"regexp"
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
		{"SQS_QUEUE_MISSING", "the queue was not found", "queue_url"},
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

// The console words the classes for customers too, so it has a table of its own.
func TestClassesOfTheConsoleHaveWords(t *testing.T) {
	source, err := os.ReadFile("../../../web/src/lib/failures.ts")
	if err != nil {
		t.Fatal(err)
	}
	table, _, _ := strings.Cut(string(source), "};")
	rows := regexp.MustCompile(`(?m)^  (\w+): `).FindAllStringSubmatch(table, -1)
	if len(rows) == 0 {
		t.Fatal("the console's table was not found")
	}
	for _, row := range rows {
		if classes[row[1]].text == "" {
			t.Errorf("the class %s has no words", row[1])
		}
	}
}
