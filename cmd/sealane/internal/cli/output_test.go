package cli

import (
	"strings"
	"testing"
)

// Untrusted text in a table cannot move the cursor or change the writing direction.
func TestTablesShowNoControlCharacters(t *testing.T) {
	var out strings.Builder
	cells := &Table{}
	cells.Add("a\x1b[2Jb", "c\u202ed\u2066", "e\nf", "größe שלום")
	cells.Print(&out)
	if want := "a?[2Jb  c?d?  e?f  größe שלום\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

// The PostgreSQL driver indents the lines of its errors with tabs.
func TestErrorsKeepTheirIndentation(t *testing.T) {
	var out strings.Builder
	Failure{Message: "failed to connect:\n\trefused\x1b[2J"}.Print(&out)
	if want := "error: failed to connect:\n         refused?[2J\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
