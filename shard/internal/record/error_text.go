package record

import "strings"

// Operations select dead letters by the functions of this file, so their results are part of what apply computes. They
// treat only ASCII specially, because the tables of Unicode change between releases of Go.

// ErrorOf returns the last error of a generation in one line of up to MaxErrorBytes, or "" if no attempt has failed.
func ErrorOf(g *Generation) string {
	a := g.Newest
	if a == nil || !a.Settled {
		return g.LastErrorClass
	}
	e := &a.Outcome.Evidence
	text := e.Detail
	switch {
	case a.Lease == nil && text == "":
		text = e.Body
	case a.Lease != nil && e.Statement != StatementReceiver:
		text = "" // the consumer said nothing, and the detail names only the consumer
	case a.Lease != nil && e.Body != "":
		text = headline(e.Body)
	}
	text = strings.Join(strings.FieldsFunc(text, isSpace), " ")
	switch {
	case text == "":
		return a.Cause()
	case a.Lease == nil:
		text = a.Cause() + ": " + text
	}
	return cutText(text, MaxErrorBytes)
}

// StatementReceiver is the Evidence.Statement of a refusal that the receiver or consumer has stated itself.
const StatementReceiver = "RECEIVER_STATEMENT"

func isSpace(r rune) bool { return r <= ' ' }

// headline returns the line of a stack trace that names the error. Python puts that line last, and other languages
// first.
func headline(trace string) string {
	lines := strings.Split(strings.TrimFunc(trace, isSpace), "\n")
	if !strings.HasPrefix(lines[0], "Traceback (") {
		return lines[0]
	}
	// The frames are indented. The error follows the last of them, and may have several lines itself.
	last := len(lines) - 1
	for last > 1 && !strings.HasPrefix(lines[last-1], " ") {
		last--
	}
	return lines[last]
}

// idDigits is the number of digits from which a word counts as an ID. A status code has fewer.
const idDigits = 4

// ErrorGroup replaces each word of an error that looks like an ID with *, so that errors of one cause are equal.
func ErrorGroup(text string) string {
	var group []byte
	copied, word, digits := 0, 0, 0
	for i := 0; i <= len(text); i++ {
		if i < len(text) && inWord(text[i]) {
			if text[i] >= '0' && text[i] <= '9' {
				digits++
			}
			continue
		}
		if digits >= idDigits {
			group = append(append(group, text[copied:word]...), '*')
			copied = i
		}
		word, digits = i+1, 0
	}
	if group == nil {
		return text
	}
	return string(append(group, text[copied:]...))
}

func inWord(b byte) bool {
	return b >= '0' && b <= '9' || lower(b) >= 'a' && lower(b) <= 'z' || b == '-' || b == '_'
}

func lower(b byte) byte {
	if b >= 'A' && b <= 'Z' {
		return b - 'A' + 'a'
	}
	return b
}

// ErrorMatches reports whether an error or its ErrorGroup contains a text, ignoring case. After a leading =, the text
// must be the whole ErrorGroup.
func ErrorMatches(text, errorText string) bool {
	if group, exact := strings.CutPrefix(text, "="); exact {
		return ErrorGroup(errorText) == group
	}
	return containsFolded(errorText, text) || strings.Contains(text, "*") && containsFolded(ErrorGroup(errorText), text)
}

func containsFolded(s, part string) bool {
	for start := 0; start+len(part) <= len(s); start++ {
		equal := 0
		for equal < len(part) && lower(s[start+equal]) == lower(part[equal]) {
			equal++
		}
		if equal == len(part) {
			return true
		}
	}
	return false
}
