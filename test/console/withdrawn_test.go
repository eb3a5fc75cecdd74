package console

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"
)

const withdrawal = `"cancel_messages": {"all_destinations": true, "include_held": true, "event_type": "invoice.paid"}`

// messageTo waits for the first message of a destination, and returns its ID.
func (n *node) messageTo(destination string) string {
	var rows []*sealanev1.MessageSummary
	testwait.Until(n.t, destination+" has a message", func() bool {
		rows = must(n.Query().ListMessages(n.t.Context(), &sealanev1.ListMessagesRequest{Destination: destination})).Messages
		return len(rows) > 0
	})
	return rows[0].Id
}

func TestTheConsoleMarksAWithdrawnMessage(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.endpoint("refusing", "", "")
	n.publish("invoice.paid")
	id := n.messageTo("refusing")
	n.await("DEAD_LETTERED", id)
	n.operate("withdraw", withdrawal)
	u := n.signIn("admin", "messages/"+id)
	u.sees("Its event was withdrawn on")
	u.click("Replay")
	u.sees("The event is withdrawn. This replay sends it all the same.")
}

func TestThePortalMarksAWithdrawnMessage(t *testing.T) {
	c := startPortalCustomer(t)
	c.n.endpoint("refusing", "", "")
	c.n.endpoint("paused", "", "")
	c.pause("paused")
	c.n.publish("invoice.paid")
	sent, unsent := c.n.messageTo("refusing"), c.n.messageTo("paused")
	c.n.await("DEAD_LETTERED", sent)
	c.do(c.provider.In("acme"), withdrawal)

	c.visit("events/" + sent)
	c.sees("The provider has withdrawn this event", "in_1042")
	c.isNotOffered("Resend")

	c.visit("events/" + unsent)
	c.sees("The provider has withdrawn this event", "hidden from you")
	req := &sealanev1.GetMessageRequest{Id: unsent, IncludePayload: true}
	if payload := must(c.link.Query().GetMessage(t.Context(), req)).Message.Payload; len(payload) > 0 {
		t.Errorf("the link sees the payload %q, which was never sent", payload)
	}
}
