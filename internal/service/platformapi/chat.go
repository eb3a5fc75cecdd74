package platformapi

import (
	"strings"

	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkText checks an event type's text by trying it on the type's example. A mistake would otherwise show only as the
// fallback text in customers' channels.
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
