package chat

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of a template. Each placeholder costs up to one pass over the payload.
const (
	maxTemplateBytes = 1024
	maxPlaceholders  = 32
)

// Limits in characters. A value has its own, so that a long one does not displace the rest of the text. A value that is
// a link may be longer, because signed links often are, and a part of a link is useless.
const (
	maxValue   = 500
	maxLink    = 1800
	maxPayload = 1000
	maxText    = 2000
)

// placeholder matches what stands between {{ and }}.
var placeholder = regexp.MustCompile(`^(\.[\pL\pM\pN_$@:/-]+)+$`)

// lastLink matches a link at the end of a text.
var lastLink = regexp.MustCompile(`(?i)https?://[^\s\pZ"<>]*$`)

// Template is a text with placeholders for the values of a JSON payload, such as "Paid {{.invoice.number}}".
type Template struct {
	literals []string // the text before each placeholder, and after the last
	paths    []string // such as .invoice.number
}

// Parse reads a template. Its error is a predicate, to follow the name of a field.
func Parse(text string) (*Template, error) {
	if len(text) > maxTemplateBytes {
		return nil, fmt.Errorf("has %d bytes, the limit is %d", len(text), maxTemplateBytes)
	}
	pieces := strings.Split(text, "{{")
	if n := len(pieces) - 1; n > maxPlaceholders {
		return nil, fmt.Errorf("has %d placeholders, the limit is %d", n, maxPlaceholders)
	}
	t := &Template{literals: []string{pieces[0]}}
	for _, piece := range pieces[1:] {
		inner, literal, closed := strings.Cut(piece, "}}")
		if !closed {
			return nil, errors.New("has {{ without }}")
		}
		path := strings.TrimSpace(inner)
		if !placeholder.MatchString(path) {
			return nil, fmt.Errorf("has %q, want a path such as {{.invoice.number}} or {{.items.0.name}}",
				"{{"+shorten(inner, 64)+"}}")
		}
		t.paths = append(t.paths, path)
		t.literals = append(t.literals, literal)
	}
	return t, nil
}

// Fill returns the text for a payload, in which a null or missing value is blank. Beside the text, it returns an error
// if a value is missing, or if nothing is visible, which the services refuse.
func (t *Template) Fill(payload []byte) (string, error) {
	var text strings.Builder
	var lack error
	text.WriteString(t.literals[0])
	for i, path := range t.paths {
		value := find(payload, strings.Split(path[1:], "."))
		if value == nil && lack == nil {
			lack = fmt.Errorf("%s is missing", path)
		}
		text.WriteString(valueText(value))
		text.WriteString(t.literals[i+1])
	}
	filled := shorten(text.String(), maxText)
	if lack == nil && isBlank(filled) {
		lack = errors.New("the text is blank")
	}
	return filled, lack
}

// valueText returns a string's content, and any other value as the payload spells it, so a number keeps its digits.
func valueText(value jsontext.Value) string {
	switch value.Kind() {
	case 'n':
		return ""
	case '"':
		value, _ = jsontext.AppendUnquote(nil, value) // it replaces what is not UTF-8, and reports that as an error
	}
	if len(value) <= maxLink && len(lastLink.Find(value)) == len(value) {
		return shortenBytes(value, maxLink)
	}
	return shortenBytes(value, maxValue)
}

// newDecoder reads a payload in place, and tolerates what most JSON parsers do.
func newDecoder(payload []byte) *jsontext.Decoder {
	return jsontext.NewDecoder(bytes.NewBuffer(payload),
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// find returns the value at a path, or nil if it is missing. It decodes nothing else, because a decoded payload can
// take many times its size.
func find(payload []byte, path []string) jsontext.Value {
	d := newDecoder(payload)
	for _, key := range path {
		if !advanceTo(d, key) {
			return nil
		}
	}
	value, err := d.ReadValue()
	if err != nil {
		return nil
	}
	return value
}

// advanceTo enters the next object or array, and stops before the value that has the key as its name or index.
func advanceTo(d *jsontext.Decoder, key string) bool {
	open, err := d.ReadToken()
	if err != nil {
		return false
	}
	switch open.Kind() {
	case '{':
		for d.PeekKind() == '"' {
			name, err := d.ReadToken()
			if err == nil && name.String() == key {
				return true
			}
			if err != nil || d.SkipValue() != nil {
				return false
			}
		}
	case '[':
		index, err := strconv.ParseUint(key, 10, 31)
		for ; err == nil && index > 0 && d.PeekKind() != ']'; index-- {
			err = d.SkipValue()
		}
		return err == nil && d.PeekKind() != ']'
	}
	return false
}

// isBrokenObject reports whether a payload begins like a JSON object, and is none.
func isBrokenObject(payload []byte) bool {
	d := newDecoder(payload)
	return d.PeekKind() == '{' && d.SkipValue() != nil
}

func isBlank(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool {
		return unicode.In(r, unicode.Letter, unicode.Number, unicode.Punct, unicode.Symbol)
	})
}

// shorten returns up to limit characters of a text, ending in an ellipsis if there are more. A link that would be cut
// is left out, because its beginning would lead elsewhere. shorten replaces what is not UTF-8, control characters other
// than line breaks and tabs, and the overrides that reverse the order of letters.
func shorten(text string, limit int) string {
	kept := make([]rune, 0, min(len(text), limit))
	for _, r := range text {
		switch {
		case r == '\r':
			continue
		case len(kept) == limit:
			return lastLink.ReplaceAllString(string(kept[:limit-1]), "") + "…"
		case unicode.IsControl(r) && r != '\n' && r != '\t', r == '\u202d', r == '\u202e':
			r = unicode.ReplacementChar
		}
		kept = append(kept, r)
	}
	return string(kept)
}

// shortenBytes is shorten without a copy of the whole text.
func shortenBytes(text []byte, limit int) string {
	return shorten(string(text[:min(len(text), utf8.UTFMax*(limit+1))]), limit)
}
