package input

import (
	"errors"
	"strings"
	"unicode"

	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// Fold normalizes a name for comparison: it lowers the case, and removes hyphens, underscores and spaces.
func Fold(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '-' || r == '_' || r == ' ' {
			return -1
		}
		return unicode.ToLower(r)
	}, tidy(name))
}

// Word returns the choice that equals text after Fold. Any other text is returned unchanged, for the caller to check.
func Word(text string, choices ...string) string {
	folded := Fold(text)
	for _, choice := range choices {
		if Fold(choice) == folded {
			return choice
		}
	}
	return text
}

// Bool reads the truth values of Go and of YAML 1.1.
func Bool(text string) (bool, error) {
	switch strings.ToLower(tidy(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, errors.New("want true or false")
}

// clip shortens user input so that an error can quote it.
func clip(text string) string {
	const most = 64
	if len(text) > most {
		text = text[:most] + "…"
	}
	return conceal.Text(strings.ToValidUTF8(text, "?"))
}

// clipKey is like clip for the name of a field or the key of a map.
func clipKey(name string) string { return conceal.Key(clip(name)) }
