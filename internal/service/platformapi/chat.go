package platformapi

import (
	"strings"

	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/definitions"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkText checks an event type's text by trying it on the type's example. A mistake would otherwise show only as a
// blank in customers' channels.
func checkText(c *request.Checker, field string, t *sealanev1.CatalogEventType) {
	t.Text = strings.TrimSpace(t.Text)
	if t.Text == "" {
		return
	}
	template, err := chat.Parse(t.Text)
	if err != nil {
		c.Fail(field, "%v", err)
		return
	}
	switch _, err := template.Fill([]byte(t.Example)); {
	case err == nil:
	case t.Example == "":
		c.Fail(field, "needs an example to be tried on")
	default:
		c.Fail(field, "does not fit the example: %v", err)
	}
}

// textWarnings warns of the versions that lack a text although another version of their type has one.
func textWarnings(types []*sealanev1.CatalogEventType) []string {
	templates := definitions.ChatTemplates(types)
	var names []string
	for _, t := range types {
		if t.Text != templates[t.Name] {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"event_types has no text for " + wording.List(names, maxTypesInWarning) +
		", although another version has one; a chat channel gets only the type's name"}
}
