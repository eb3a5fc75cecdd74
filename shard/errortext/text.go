package errortext

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sealane/sealane/shard/record"
)

// Of returns the last error of a generation in one line of up to MaxErrorBytes, or "" if nothing has failed.
func Of(g *record.Generation) string {
	prefix, text := errorParts(g)
	if text == "" {
		return prefix
	}
	// A space at the end would be lost when a user copies the error into a filter.
	return strings.TrimSuffix(record.CutText(prefix+text, record.MaxErrorBytes), " ")
}

// errorParts splits a generation's last error into a prefix with its class, and one line of text. Either may be empty.
func errorParts(g *record.Generation) (prefix, text string) {
	if e := g.LaneError; e.Class != "" {
		return "", oneLine(e.String())
	}
	a := g.Newest
	if a == nil || !a.Settled {
		return g.LastErrorClass, ""
	}
	e := &a.Outcome.Evidence
	text = e.Detail
	switch {
	case a.Lease == nil && text == "":
		text = e.Body
	case a.Lease != nil && e.Statement != record.StatementReceiver:
		text = "" // the consumer said nothing, and the detail names only the consumer
	case a.Lease != nil && e.Body != "":
		text = headline(e.Body)
	}
	text = oneLine(text)
	switch {
	case text == "":
		return a.Cause(), ""
	case a.Lease == nil:
		return a.Cause() + ": ", text
	}
	return "", text
}

func oneLine(text string) string { return strings.Join(strings.FieldsFunc(text, isSpace), " ") }

func isSpace(r rune) bool { return r <= ' ' }

// headline returns the part of a long error that names it. Python puts that after the frames of a stack trace, and
// other languages in the first line. Indented JSON has no such line.
func headline(trace string) string {
	trace = strings.TrimFunc(trace, isSpace)
	lines := strings.Split(trace, "\n")
	switch first := strings.TrimFunc(lines[0], isSpace); {
	case first == "{" || first == "[":
		return trace
	case !strings.HasPrefix(first, "Traceback ("):
		return first
	}
	named := lines[len(lines)-1]
	for i := len(lines) - 1; i > 0 && !strings.HasPrefix(lines[i], `  File "`); i-- {
		if lines[i] != "" && !isSpace(rune(lines[i][0])) {
			named = lines[i]
		}
	}
	return named
}

// idDigits is the number of digits from which a word counts as an ID. A status code has fewer.
const idDigits = 4

// Group replaces each word of an error that looks like an ID with *, so that errors of one cause are equal.
func Group(text string) string {
	var group []byte
	copied, word, digits := 0, 0, 0
	for i := 0; i <= len(text); i++ {
		if i < len(text) && inWord(text[i]) {
			if text[i] >= '0' && text[i] <= '9' {
				digits++
			}
			continue
		}
		isCode := word == 0 && digits > 0 && text[0] >= 'A' && text[0] <= 'Z' // such as ORA-00001
		if digits >= idDigits && !isCode {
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

// Matches reports whether an error or its Group contains a text, ignoring case. After a leading =, the text
// must be the whole Group.
func Matches(text, errorText string) bool {
	if group, exact := strings.CutPrefix(text, "="); exact {
		return Group(errorText) == group
	}
	return containsFolded(errorText, text) || strings.Contains(text, "*") && containsFolded(Group(errorText), text)
}

func containsFolded(s, part string) bool {
	if strings.ContainsFunc(part, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return strings.Contains(strings.Map(lowerRune, s), strings.Map(lowerRune, part))
	}
	for start := 0; start+len(part) <= len(s); start++ { // this path allocates nothing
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

// lowerRune knows the Latin, Greek and Cyrillic capitals of the first blocks, which are complete.
func lowerRune(r rune) rune {
	if r < 0x180 || r >= 0x386 && r <= 0x3ab || r >= 0x400 && r <= 0x42f {
		return unicode.ToLower(r)
	}
	return r
}
