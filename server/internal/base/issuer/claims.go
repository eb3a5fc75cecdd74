package issuer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/go-jose/go-jose/v4/json"
)

// Claims are the claims of a verified token. A claim is named as it is, or by a JSON pointer, which begins with a
// slash.
type Claims map[string]any

var unescapePointer = strings.NewReplacer("~1", "/", "~0", "~")

// find returns the value of a claim, or nil. Many providers let users enter any address, so an email counts only if
// the provider has verified it.
func (c Claims) find(name string) any {
	path := []string{name}
	if pointer, ok := strings.CutPrefix(name, "/"); ok {
		path = strings.Split(pointer, "/")
		for i, part := range path {
			path[i] = unescapePointer.Replace(part)
		}
	}
	if path[0] == "email" && textOf(c["email_verified"]) != "true" {
		return nil
	}
	var value any = map[string]any(c)
	for _, part := range path {
		value = child(value, part)
	}
	return value
}

func child(parent any, name string) any {
	switch parent := parent.(type) {
	case map[string]any:
		return parent[name]
	case []any:
		if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(parent) {
			return parent[i]
		}
	}
	return nil
}

func textOf(value any) string {
	switch value := value.(type) {
	case string:
		return value
	case json.Number:
		return value.String()
	case bool:
		return strconv.FormatBool(value)
	}
	return ""
}

// Text returns a claim that is a single value, or "".
func (c Claims) Text(name string) string { return textOf(c.find(name)) }

// Match reports whether each named claim has the wanted value, or is a list with that value. No value may be empty.
func (c Claims) Match(wanted map[string]string) bool {
	for name, want := range wanted {
		value := c.find(name)
		members, isList := value.([]any)
		if !isList {
			members = []any{value}
		}
		if !slices.ContainsFunc(members, func(member any) bool { return textOf(member) == want }) {
			return false
		}
	}
	return true
}
