package errortext

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/sealane/sealane/shard/record"
)

func nacked(text string) *record.Generation {
	a := &record.Attempt{Settled: true, Lease: &record.LeaseInfo{}}
	a.Outcome.Evidence = record.Evidence{Statement: record.StatementReceiver, ErrorClass: "NACK", Detail: record.CutDetail(text), Body: text}
	return &record.Generation{Newest: a}
}

func TestErrorOfANack(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "NACK",
		" no\tsuch   user \r\n": "no such user",
		"java.io.IOException: closed\n\tat a.B.c(B.java:7)\n\t... 3 more":                                           "java.io.IOException: closed",
		"Traceback (most recent call last):\n  File \"a.py\"\n    f()\nReadTimeout: slow\nhint":                     "ReadTimeout: slow",
		"Traceback (most recent call last):\n  File \"a.py\"\nInvalid: 1 error\nname\n  required\n    see the docs": "Invalid: 1 error",
		"{\n  \"code\": 7\n}":          `{ "code": 7 }`,
		strings.Repeat("abc ", 50):     strings.Repeat("abc ", 39) + "abc",
		"x" + strings.Repeat("é", 200): "x" + strings.Repeat("é", 79),
	} {
		if got := Of(nacked(text)); got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}

func TestErrorMatches(t *testing.T) {
	const text = "ORA-00001: no order ord_81723 at 2026-01-02 ÜBER"
	if got, want := Group(text), "ORA-00001: no order * at * ÜBER"; got != want {
		t.Errorf("the group is %q, want %q", got, want)
	}
	for filter, want := range map[string]bool{
		"": true, "NO ORDER": true, "ord_817": true, "order * at": true, "=ORA-00001: no order * at * ÜBER": true, "über": true,
		"=ORA-00001": false, "=": false, "no invoice": false, text + "!": false,
	} {
		if Matches(filter, text) != want {
			t.Errorf("%q matches: %t", filter, !want)
		}
	}
}

// FuzzErrorText checks that the group under which an error is counted also selects it.
func FuzzErrorText(f *testing.F) {
	f.Add("Traceback (most recent call last):\n  a\nE: id 12345")
	f.Add("=* 0000-")
	f.Fuzz(func(t *testing.T, text string) {
		line := Of(nacked(text))
		if line == "" || len(line) > record.MaxErrorBytes || strings.Contains(line, "\n") {
			t.Fatalf("the error is %q", line)
		}
		if utf8.ValidString(text) && !utf8.ValidString(line) {
			t.Fatalf("%q is cut inside a character", line)
		}
		if group := Group(line); !Matches("="+group, line) || Group(group) != group {
			t.Fatalf("%q is counted under %q", line, group)
		}
	})
}
