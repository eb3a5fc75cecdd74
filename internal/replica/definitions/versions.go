package definitions

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// VersionsIn returns, for each type of a catalog that has other versions, all its versions, oldest first. A type in a
// cycle has no oldest version, and is left out.
func VersionsIn(types []*sealanev1.CatalogEventType) map[string][]string {
	newer := map[string]string{}
	for _, t := range types {
		if t.GetReplaces() != "" {
			newer[t.GetReplaces()] = t.GetName()
		}
	}
	all := map[string][]string{}
	for _, t := range types {
		if t.GetReplaces() != "" || newer[t.GetName()] == "" {
			continue
		}
		var versions []string
		for name := t.GetName(); name != ""; name = newer[name] {
			versions = append(versions, name)
		}
		for _, name := range versions {
			all[name] = versions
		}
	}
	return all
}

// VersionsOf returns all versions of an event type, oldest first, or nil if it has no others. The list is shared.
func (p *Platform) VersionsOf(eventType string) []string { return p.versions[eventType] }

// Retired reports whether a version need not be published any more.
func (p *Platform) Retired(eventType string) bool { return p.types[eventType].GetRetired() }

// PublishesToStream reports whether a destination passes events on to a stream, and therefore gets all their versions.
func PublishesToStream(d *catalog.Destination) bool {
	return d.Target != nil && d.Target.Kind == stream.KindStream
}

// Label completes an entry with the hash of its payload and the versions of its type. Unless the shards have reached
// apply version 15, which upgraded says, it leaves out what they do not know.
func (p *Platform) Label(e *record.StreamEntry, upgraded bool) {
	e.PayloadHash = sha256.Sum256(e.Payload)
	e.Versions = p.VersionsOf(e.EventType)
	if slices.ContainsFunc(e.Parts, func(part stream.Part) bool { return !slices.Contains(e.Versions, part.Type) }) {
		e.Versions = nil // the event comes from another stream, and the catalog has changed since it was published
		for _, part := range e.Parts {
			e.Versions = append(e.Versions, part.Type)
		}
	}
	e.Whole = e.Whole && upgraded && len(e.Versions) > 0
	if !upgraded {
		e.Originals = ""
		e.OriginalAt = 0
	}
}

// OtherVersions returns what makes a selector of patterns take every version of the types that they match; see
// stream.Selects. Commas separate the patterns.
func (c *Cache) OtherVersions(patterns string) (string, error) {
	p, err := c.Platform()
	if err != nil || patterns == "" || strings.HasPrefix(patterns, "*") {
		return "", err
	}
	matches := func(name string) bool {
		return stream.TypeMatches(patterns, name) || stream.Selects(strings.ReplaceAll(patterns, ",", " "), name)
	}
	var others strings.Builder
	for _, name := range p.names {
		if !matches(name) && slices.ContainsFunc(p.versions[name], matches) {
			others.WriteString(" " + name)
		}
	}
	return others.String(), nil
}

// Selector returns patterns with their OtherVersions.
func (c *Cache) Selector(patterns string) (string, error) {
	others, err := c.OtherVersions(patterns)
	return patterns + others, err
}

// Platform returns the platform's definition as it was when this one was read.
func (d *Definition) Platform() *Platform { return cmp.Or(d.platform, &Platform{}) }
