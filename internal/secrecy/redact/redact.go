// Package redact removes secrets from a receiver's response before the response is stored or shown.
package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"html"
	"regexp"
	"slices"
	"strings"
)

const (
	redacted = "[redacted]"
	// minPartBytes keeps short secrets, and short parts of a secret such as "Bearer", from matching ordinary text.
	minPartBytes = 8
	// blockBytes is the size of the blocks into which a long secret is split, so that a partial quote of it is found
	// too. The blocks do not overlap: with a sliding window, a submitter whose payload is echoed could guess a secret
	// byte by byte.
	blockBytes = 24
	// escapeDepth is how many layers of escaping are undone, as for a URL inside JSON.
	escapeDepth = 2
	// maxEscapeGrowth is how many times longer escaping is assumed to make a secret.
	maxEscapeGrowth = 10
)

// Patterns are the texts by which secrets are recognised in a response.
type Patterns []pattern

type pattern struct {
	text string
	// wholeWord is set for a short text. Hiding "prod" inside "product" would garble the response, and would also show
	// its reader what the secret is.
	wholeWord bool
}

func (p *Patterns) add(next pattern) {
	if next.text != "" && !slices.Contains(*p, next) {
		*p = append(*p, next)
	}
}

// addForms adds texts that each stand for a whole secret.
func (p *Patterns) addForms(texts ...string) {
	for _, text := range texts {
		p.add(pattern{text: text, wholeWord: len(text) < minPartBytes})
	}
}

// mayBorder reports whether a match of the pattern may begin or end at an offset of text.
func (p pattern) mayBorder(text string, at int) bool {
	return !p.wholeWord || at == 0 || at == len(text) || !isAlphanumeric(text[at-1]) || !isAlphanumeric(text[at])
}

// isAlphanumeric accepts only ASCII, because some other scripts put no spaces around a quoted secret.
func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// Add adds patterns for a secret and for its common encodings, such as hex and base64.
func (p *Patterns) Add(secret string) {
	if secret == "" {
		return
	}
	// Text unescapes a response, which also changes any part of a secret that merely looks like an escape.
	unescaped, _ := unescape(secret, nil)
	digits := hex.EncodeToString([]byte(secret))
	p.addForms(secret, unescaped, strings.ReplaceAll(secret, " ", "+"), digits, strings.ToUpper(digits))
	for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		p.addForms(encoding.EncodeToString([]byte(secret)))
		// In the base64 of a longer text, a secret has one of three alignments, and its outer characters depend on the
		// neighbouring bytes.
		for shift := range 3 {
			text := encoding.EncodeToString(append(make([]byte, shift), secret...))
			if from, to := (shift*8+5)/6, (shift+len(secret))*8/6; to-from >= minPartBytes/2 {
				p.add(pattern{text: text[from:to]})
			}
		}
	}
	for rest := secret; len(rest) >= blockBytes; rest = rest[blockBytes:] {
		p.add(pattern{text: rest[:blockBytes]})
	}
}

// AddHeader adds patterns for a secret header value and for the parts that a receiver may parse out of it, such as a
// token, a password or a cookie's value.
func (p *Patterns) AddHeader(value string) {
	value = strings.TrimSpace(value)
	p.Add(value)
	scheme, credential, _ := strings.Cut(value, " ")
	p.Add(credential)
	if pair, err := base64.StdEncoding.DecodeString(credential); err == nil && strings.EqualFold(scheme, "Basic") {
		user, password, _ := strings.Cut(string(pair), ":")
		p.Add(password)
		value = user // some services use the user name for an API key
	}
	for part := range strings.FieldsFuncSeq(value, func(r rune) bool { return strings.ContainsRune(` ;,="`, r) }) {
		if len(part) >= minPartBytes {
			p.Add(part)
		}
	}
}

// Text returns the first limit bytes of text with all secrets replaced, including a secret that extends beyond the
// limit. broken says that text was cut off, possibly in the middle of a secret.
func Text(text string, limit int, broken bool, sets ...Patterns) string {
	longest := 0
	for _, set := range sets {
		for _, pattern := range set {
			longest = max(longest, len(pattern.text))
		}
	}
	shown := text[:min(len(text), limit)]
	if longest == 0 {
		return shown
	}
	text = text[:min(len(text), limit+maxEscapeGrowth*longest)]
	var hidden []bool // marks the bytes of shown to replace; nil until a secret is found
	var offsets []int // maps offsets in the unescaped text to the original; nil before unescaping
	hide := func(from, to int) {
		if offsets != nil {
			from, to = offsets[from], offsets[to]
		}
		if hidden == nil {
			hidden = make([]bool, len(shown))
		}
		for i := from; i < min(to, len(shown)); i++ {
			hidden[i] = true
		}
	}
	for depth := 0; ; depth++ {
		for _, set := range sets {
			set.find(text, broken, hide)
		}
		if depth == escapeDepth || !strings.ContainsAny(text, escapeStarts) {
			return replaceHidden(shown, hidden)
		}
		text, offsets = unescape(text, offsets)
	}
}

// find calls found with the range of each pattern in text. If text was cut off (broken), it also reports the beginning
// of a pattern at the end of text.
func (p Patterns) find(text string, broken bool, found func(from, to int)) {
	for _, pattern := range p {
		for next := 0; ; {
			i := strings.Index(text[next:], pattern.text)
			if i < 0 {
				break
			}
			from := next + i
			to := from + len(pattern.text)
			next = from + 1
			if pattern.mayBorder(text, from) && pattern.mayBorder(text, to) {
				found(from, to)
				next = to
			}
		}
	}
	if !broken {
		return
	}
	for _, head := range []string{text, unfinishedEscape.ReplaceAllString(text, "")} {
		for _, pattern := range p {
			for n := min(len(pattern.text), len(head)); n > 0; n-- {
				if strings.HasSuffix(head, pattern.text[:n]) && pattern.mayBorder(head, len(head)-n) {
					found(len(head)-n, len(text))
					break
				}
			}
		}
	}
}

func replaceHidden(text string, hidden []bool) string {
	if hidden == nil {
		return text
	}
	var b strings.Builder
	for i, hide := range hidden {
		if !hide {
			b.WriteByte(text[i])
		} else if i == 0 || !hidden[i-1] {
			b.WriteString(redacted)
		}
	}
	return b.String()
}

const escapeStarts = "%\\&\x00\r\n"

var (
	escape = regexp.MustCompile(`^(?:(?:%|\\x)[[:xdigit:]]{2}|(?:\\u[dD][89abAB][[:xdigit:]]{2})?\\u[[:xdigit:]]{4}|` +
		`\\["'\\/nrt]|&#?\w{1,8};|[\x00\r\n])`)
	unfinishedEscape = regexp.MustCompile(`[%\\&]#?\w{0,8}$`)
)

// unescape undoes one layer of URL, JSON and HTML escapes. Searching for escaped forms instead would not work, because
// encoders differ in which characters they escape. The returned offsets map each byte of the result, and its end, to a
// position in the original text. offsets is that mapping for text, or nil if text is the original.
func unescape(text string, offsets []int) (string, []int) {
	out, next := make([]byte, 0, len(text)), make([]int, 0, len(text)+1)
	for i := 0; i < len(text); {
		plain, size := text[i:i+1], 1
		if strings.Contains(escapeStarts, plain) {
			if found := escape.FindString(text[i:min(len(text), i+len(`\ud800\udc00`))]); found != "" {
				plain, size = decodeEscape(found), len(found)
			}
		}
		out = append(out, plain...)
		for len(next) < len(out) {
			next = append(next, i)
		}
		i += size
	}
	next = append(next, len(text))
	if offsets != nil {
		for i, at := range next {
			next[i] = offsets[at]
		}
	}
	return string(out), next
}

func decodeEscape(s string) (plain string) {
	switch {
	case len(s) == 1:
		return "" // a line break in wrapped text, or the zero byte of UTF-16
	case s[0] == '&':
		return html.UnescapeString(s)
	case s[0] == '%' || s[1] == 'x':
		b, _ := hex.DecodeString(s[len(s)-2:]) // the expression matched two digits
		return string(b)
	case json.Unmarshal([]byte(`"`+s+`"`), &plain) == nil:
		return plain
	}
	return s[1:]
}
