package redact

import (
	"net/url"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// Level says which texts count as secrets in a setting that is stored in clear, such as a URL or a header's value.
type Level bool

const (
	// Tokens leaves ordinary words, so that "Cannot POST /webhooks" stays useful to the destination's owner.
	Tokens Level = false
	// Words also counts a setting that consists of ordinary words, since it may be a passphrase.
	Words Level = true
)

// Shorter texts are too weak to be credentials, and too likely to appear in a response by chance.
const (
	minTokenBytes = 6
	// minWordBytes applies to one word of a setting, so that the path /webhooks does not garble "webhooks are off".
	minWordBytes = 12
)

// AddURL adds patterns for the path and the query of a URL, and for the parts that a receiver may parse out of them.
func (p *Patterns) AddURL(text string, level Level) {
	_, rest := conceal.SplitURL(text)
	path, query, _ := strings.Cut(rest, "?")
	p.addSetting(path, level)
	p.addSetting(query, level)
	for parameter := range strings.SplitSeq(query, "&") {
		_, value, _ := strings.Cut(parameter, "=")
		p.addSetting(value, level)
		if decoded, err := url.QueryUnescape(value); err == nil && decoded != value {
			p.addSetting(decoded, level)
		}
	}
}

// AddPlainHeader adds patterns for the value of a header that is not declared a secret. Media types are left alone,
// because errors name them.
func (p *Patterns) AddPlainHeader(name, value string, level Level) {
	if !strings.EqualFold(name, "Content-Type") && !strings.EqualFold(name, "Accept") {
		p.addSetting(value, level)
	}
}

func (p *Patterns) addSetting(text string, level Level) {
	parts := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(`/&=:;, "`, r) })
	isToken := func(part string) bool { return !conceal.IsWords(part) }
	hasToken := slices.ContainsFunc(parts, isToken)
	if len(text) >= minTokenBytes && hasToken || level == Words && len(text) >= minPartBytes {
		p.Add(text)
	}
	for _, part := range parts {
		if len(part) >= minTokenBytes && isToken(part) || level == Words && len(part) >= minWordBytes {
			p.Add(part)
		}
	}
}
