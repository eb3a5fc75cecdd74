package streams

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/stream"
)

// typeWarnings names the patterns of a filter that are legal and probably match nothing. A stream that declares no
// event types may have any.
func typeWarnings(field string, patterns []string, declared []stream.EventType) (warnings []string) {
	for i, pattern := range patterns {
		if advice := typeAdvice(pattern, declared); advice != "" {
			warnings = append(warnings, fmt.Sprintf("%s[%d] is %q, %s", field, i, pattern, advice))
		}
	}
	return warnings
}

func typeAdvice(pattern string, declared []stream.EventType) string {
	matches := func(pattern string) bool {
		return slices.ContainsFunc(declared, func(t stream.EventType) bool { return stream.TypeMatches(pattern, t.Name) })
	}
	prefix := strings.TrimRight(pattern, "#>%+") // the wildcards of AMQP, NATS, SQL and MQTT
	switch {
	case matches(pattern):
		return ""
	case prefix != pattern && (prefix == "" || strings.HasSuffix(prefix, ".")):
		return fmt.Sprintf("which has no wildcard; did you mean %q?", prefix+"*")
	case strings.Contains(pattern, ","):
		return "which is one type with a comma; list each type by itself"
	case len(declared) == 0:
		return ""
	case matches(pattern + ".*"):
		return fmt.Sprintf("which matches no declared event type; did you mean %q?", pattern+".*")
	}
	return fmt.Sprintf("which matches no declared event type; the nearest is %q", nearestType(pattern, declared))
}

func nearestType(pattern string, declared []stream.EventType) (nearest string) {
	least := -1
	for _, t := range declared {
		if d := editDistance(strings.ToLower(pattern), strings.ToLower(t.Name)); least < 0 || d < least {
			nearest, least = t.Name, d
		}
	}
	return nearest
}

// editDistance counts the bytes that must be inserted, removed or replaced to turn one text into the other.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
