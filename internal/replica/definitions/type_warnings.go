package definitions

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/agnivade/levenshtein"

	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/stream"
)

// FilterWarnings returns a warning for each event-type pattern of a filter on this stream that is valid but probably
// matches nothing. If the stream has no known event types, any type is assumed possible. endpoint says that the filter
// belongs to an endpoint.
func (d *Definition) FilterWarnings(field string, patterns []string, endpoint bool) (warnings warning.List) {
	declared := namesOf(d.Stream.EventTypes)
	if d.Stream.Notifications != "" {
		declared = append(declared, stream.NotificationTypes...)
	}
	if len(patterns) > 0 && d.platform != nil && (endpoint || d.forCustomers()) {
		declared = append(declared, d.platform.names...)
	}
	for i, pattern := range patterns {
		if advice := typeAdvice(pattern, declared); advice != "" {
			at, problem := fmt.Sprintf("%s[%d]", field, i), fmt.Sprintf("is %q, %s", pattern, advice)
			warnings = append(warnings, warning.About(warning.UnknownEventType, at, problem))
		}
	}
	return warnings
}

// AttributeWarnings returns a warning for each of a filter's attributes that the platform's catalog lacks, unless the
// catalog declares none. endpoint is as for FilterWarnings.
func (d *Definition) AttributeWarnings(field string, names []string, endpoint bool) (warnings []string) {
	if d.platform != nil && (endpoint || d.forCustomers()) {
		for _, name := range names {
			warnings = append(warnings, d.platform.AttributeWarning(field, name)...)
		}
	}
	return warnings
}

// AttributeWarning returns a warning if the catalog declares attributes, and not this one.
func (p *Platform) AttributeWarning(field, name string) []string {
	if len(p.attributes) == 0 || slices.Contains(p.attributes, name) {
		return nil
	}
	nearest := p.nearestAttribute.to(name, p.attributes)
	return []string{fmt.Sprintf("%s.%s is not in the catalog; the nearest is %q", field, name, nearest)}
}

// PublishWarnings returns warnings if an entry is probably not what the stream's endpoints expect.
func (d *Definition) PublishWarnings(e *stream.Labels) []string {
	if !d.forCustomers() {
		return nil
	}
	warnings := d.typeWarnings(e.EventType)
	for _, a := range e.Attributes {
		if !strings.HasPrefix(a.Name, "ce-") { // every CloudEvent has some of those
			warnings = append(warnings, d.platform.AttributeWarning("attributes", a.Name)...)
		}
	}
	return warnings
}

func (d *Definition) typeWarnings(eventType string) []string {
	switch {
	case eventType == "":
		if d.audience().allFilter {
			return []string{
				"event_type is not set, and every subscription of the stream filters by type, " +
					"so none receives this entry",
			}
		}
	case len(d.platform.names) > 0 && d.EventType(eventType) == nil:
		candidates := append(namesOf(d.Stream.EventTypes), d.platform.nearest.to(eventType, d.platform.names))
		return []string{
			fmt.Sprintf("event_type is %q, which is not in the catalog; the nearest is %q", eventType,
				nearestType(eventType, candidates)),
		}
	}
	return nil
}

func typeAdvice(pattern string, declared []string) string {
	matches := func(pattern string) bool {
		return slices.ContainsFunc(declared, func(name string) bool { return stream.TypeMatches(pattern, name) })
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

// maxNearest bounds the cache in nearestTypes. A full cache is emptied.
const maxNearest = 1024

// nearestTypes caches the results of nearestType for one catalog, since a publisher that misspells an event type
// repeats the mistake in every entry.
type nearestTypes struct {
	mu    sync.Mutex
	known map[string]string
}

// to returns the catalog's event type that is most similar to name. It searches without holding the lock, because the
// publishes of all namespaces share that lock.
func (n *nearestTypes) to(name string, catalog []string) string {
	n.mu.Lock()
	nearest := n.known[name]
	n.mu.Unlock()
	if nearest != "" {
		return nearest
	}
	nearest = nearestType(name, catalog)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.known == nil || len(n.known) == maxNearest {
		n.known = map[string]string{}
	}
	n.known[strings.Clone(name)] = nearest
	return nearest
}

func nearestType(pattern string, declared []string) (nearest string) {
	least := -1
	for _, name := range declared {
		if d := editDistance(strings.ToLower(pattern), strings.ToLower(name)); least < 0 || d < least {
			nearest, least = name, d
		}
	}
	return nearest
}

// maxCompared bounds the quadratic work of editDistance, which one publish may do for a thousand names.
const maxCompared = 24

// editDistance counts the bytes that must be inserted, removed or replaced to turn one text into the other. If the
// differences span more than maxCompared bytes, all bytes of that span beyond the limit count as different.
func editDistance(a, b string) int {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	beyond := max(len(a), len(b), maxCompared) - maxCompared
	return levenshtein.ComputeDistance(a[:min(len(a), maxCompared)], b[:min(len(b), maxCompared)]) + beyond
}
