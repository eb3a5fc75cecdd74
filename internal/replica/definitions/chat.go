package definitions

import (
	"cmp"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// ChatTemplate is a chat.Catalog. If the platform's definition cannot be read, a channel gets only the type's name.
func (c *Cache) ChatTemplate(eventType string) (template string, version uint64) {
	p, err := c.Platform()
	if err != nil {
		return eventType, 0
	}
	return p.ChatTemplate(eventType)
}

// ChatTemplate is the chat.Catalog of one version.
func (p *Platform) ChatTemplate(eventType string) (template string, version uint64) {
	return p.templates[eventType], p.Version
}

// ChatTemplates returns the template of each event type whose payload a channel must not see. A version without a text
// gets its name as one if another version has a text, because it has the data that this text leaves out.
func ChatTemplates(types []*sealanev1.CatalogEventType) map[string]string {
	templates := map[string]string{}
	for _, t := range types {
		templates[t.GetName()] = t.GetText()
	}
	for name, versions := range VersionsIn(types) {
		if slices.ContainsFunc(versions, func(version string) bool { return templates[version] != "" }) {
			templates[name] = cmp.Or(templates[name], name)
		}
	}
	return templates
}
