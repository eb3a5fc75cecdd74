package conceal

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// urlPart matches a segment of a path, or a whole parameter of a query, with the separator before it.
	urlPart = regexp.MustCompile(`/[^/?#]*|[?&#][^&]*`)
	// words matches short words in lower case, versions and small numbers, and a placeholder of such words. Random
	// tokens mix letters with digits or cases.
	words = regexp.MustCompile(`^\{?(([a-z]{1,16}|v?\d{1,4})([-_.]|\}?$))*$`)
	// random matches a run of consonants that few words have, or a text as long as a passphrase.
	random = regexp.MustCompile(`[b-df-hj-np-tv-xz]{5}|.{33}`)
	origin = regexp.MustCompile(`^[^/]*//[^/?#]*`)
)

// SplitURL splits a URL into its scheme and host, and its path and query. A relative URL has only the latter.
func SplitURL(text string) (start, rest string) {
	start = origin.FindString(text)
	return start, text[len(start):]
}

// IsWords reports whether a part of a URL or of a header looks like ordinary words, and not like a token.
func IsWords(text string) bool { return words.MatchString(text) && !random.MatchString(text) }

// URL hides the values of a URL's query, and the segments of its path that may be tokens. If earlier is not empty, a
// hidden part says so if that URL did not have it.
func URL(text, earlier string) string {
	start, known := origin.FindString(text), urlPart.FindAllString(earlier, -1)
	return Text(start) + urlPart.ReplaceAllStringFunc(text[len(start):], func(part string) string {
		mask := Hidden
		if earlier != "" && !slices.ContainsFunc(known, func(k string) bool { return k[1:] == part[1:] }) {
			mask = "(hidden, changed)"
		}
		name, _, hasValue := strings.Cut(part[1:], "=")
		switch {
		case !IsWords(name):
		case hasValue:
			return part[:1] + name + "=" + mask
		case part[0] == '/':
			return part
		}
		return part[:1] + mask
	})
}
