package node

import (
	"testing"

	"github.com/sealane/sealane/test/support/testchat"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestChatInThePortal(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startTenancy(t).newPortalCase(t)
		u, all, channel := c.customer, c.with(t, "all"), testchat.Start(t, "slack")
		catalog := chatCatalog("{{.by}} paid {{.number}}.") + `, "attributes": [{"name": "project"}]`
		portal := func() *sealanev1.GetPortalResponse { return rest(u, &sealanev1.GetPortalResponse{}, "GET portal", "") }
		definition := chatEndpoint(channel.URL, "slack", "events")

		all.put("platform", "{"+catalog+"}")
		expect(u, "previews without an offer", len(portal().Previews), 0)
		expect(u, "the attribute", portal().Attributes[0].Name, "project")
		u.refused("PUT destinations/team", definition, "NOT_FOR_PORTAL", "http.format")

		all.put("platform", "{"+catalog+`, "portal": {"offers": ["slack"]}}`)
		u.equal("the previews", portal().Previews,
			map[string]string{"invoice.paid": "A & <B> paid 17.", "order.placed": `order.placed: {"id":1}`})
		u.put("destinations/team", definition)
		u.refused("PATCH destinations/team", `{"http": {"format": "teams"}}`, "NOT_FOR_PORTAL", "http.format")
		rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "team", "event_type": "invoice.paid"}`)
		expect(u, "the test event", channel.Await(t, 1)[0].Text, "Test: A & <B> paid 17.")

		all.put("platform", "{"+catalog+"}")
		u.patchDestination("team", `{"description": "kept after the offer was withdrawn"}`)
		expect(u, "the format", u.getDestination("team").GetHttp().GetFormat(), "slack")
		event := c.admin.payInvoice(1)
		expect(u, "an event that lacks a value", channel.Await(t, 2)[1].Text, " paid 1.")
		u.until("the delivery", func() bool { return c.admin.firstFate(event.EventId).Fate == sealanev1.Fate_DELIVERED })
		u.contains("the trace", c.admin.firstFate(event.EventId).Explanation,
			"Its text: catalog, but .by is missing (platform version 3).")
	})
}
