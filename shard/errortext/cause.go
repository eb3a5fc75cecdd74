package errortext

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sealane/sealane/shard/record"
)

// A cause is a normalized error text by which dead letters are grouped when they are counted. Operations select by
// cause, so every replica must compute the same one during apply. The JSON and HTML parsers are written here because a
// library's results may change between releases of Go, and evidence often has only the beginning of a response.

const (
	// maxCauseBytes bounds a cause. A longer text keeps causeHead bytes of its beginning and causeTail of its end.
	maxCauseBytes = 255
	causeHead     = 150
	causeTail     = 80
)

// Cause returns why a generation has failed, without markup and without what differs from request to request.
func Cause(g *record.Generation) string {
	prefix, text := errorParts(g)
	var phrases phraseList
	switch {
	case strings.HasPrefix(text, "{"), strings.HasPrefix(text, "["):
		phrases = jsonMessages(text)
	case strings.HasPrefix(text, "<"):
		phrases = pageText(text)
	}
	text = cmp.Or(strings.Join(phrases, "; "), text)
	return shortenCause(Group(prefix + maskTimes(maskEmails(text))))
}

// Hash identifies a cause or an Group. It is never 0.
func Hash(text string) uint64 {
	sum := sha256.Sum256([]byte(text))
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// phraseList collects the distinct parts of a cause.
type phraseList []string

func (l *phraseList) add(text string) {
	text = oneLine(text)
	if text != "" && !slices.Contains(*l, text) {
		*l = append(*l, text)
	}
}

// shortenCause replaces the middle of a long cause with a hash, so that causes that differ only there stay apart.
func shortenCause(text string) string {
	if len(text) <= maxCauseBytes {
		return text
	}
	tail := len(text) - causeTail
	for tail < len(text) && !utf8.RuneStart(text[tail]) {
		tail++
	}
	return fmt.Sprintf("%s [...%08x] %s", record.CutText(text, causeHead), uint32(Hash(text)), text[tail:])
}

// maskEmails replaces each email address with *, because a receiver often names the user whom it has refused.
func maskEmails(text string) string {
	const inAddress = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._+-"
	var masked strings.Builder
	for {
		before, after, found := strings.Cut(text, "@")
		if !found {
			return masked.String() + text
		}
		head := strings.TrimRight(before, inAddress)
		tail := strings.TrimLeft(after, inAddress)
		domain := strings.TrimRight(strings.TrimSuffix(after, tail), ".")
		if head == before || !strings.Contains(domain, ".") {
			masked.WriteString(before + "@")
			text = after
			continue
		}
		masked.WriteString(head + "*")
		text = after[len(domain):]
	}
}

// maskTimes replaces each time of day with *, together with the date, fraction and zone that are attached to it.
// Group would keep the minutes and seconds, which are short words.
func maskTimes(text string) string {
	const attached = "0123456789:.+-/TZ"
	var masked strings.Builder
	for i := 0; i < len(text); i++ {
		if beginsWithTime(text[i:]) {
			masked.WriteString(strings.TrimRight(text[:i], attached))
			masked.WriteByte('*')
			text = strings.TrimLeft(text[i:], attached)
			i = 0
		}
	}
	return masked.String() + text
}

func beginsWithTime(text string) bool {
	const shape = "0:00:00"
	if len(text) < len(shape) {
		return false
	}
	for i := range len(shape) {
		b := text[i]
		if b >= '0' && b <= '9' {
			b = '0'
		}
		if b != shape[i] {
			return false
		}
	}
	return true
}
