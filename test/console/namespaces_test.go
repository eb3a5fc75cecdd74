package console

import (
	"fmt"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

func TestSwitchNamespace(t *testing.T) {
	n := startNode(t, inMemory)
	for i := range 12 {
		n.ok(n.Access().CreateNamespace(t.Context(), parse(&sealanev1.CreateNamespaceRequest{},
			`{"name": "cus_N%d", "reason": "signed up", "description": "Customer %[1]d", "labels": {"seat": "%[1]d"}}`, i)))
	}
	customer := n.In("cus_N9")
	n.ok(customer.Destinations().ApplyDestination(t.Context(), n.webhook("theirs")))
	n.ok(customer.Control().CreateOperation(t.Context(), parse(&sealanev1.CreateOperationRequest{},
		`{"operation_id": "pause-1", "reason": "unpaid", "pause_lane": {"destination": "theirs"}}`)))

	u := n.signIn("admin", "")
	u.sees("Needs attention", "cus_N9 / theirs")
	u.open("namespaces")
	u.sees("cus_N9 / theirs", "unpaid", "Customer 11")
	u.checkLayout("namespaces")
	u.click("cus_N9 / theirs")
	u.until(`location.search === "?namespace=cus_N9" && user.sees("Recent messages", "Namespace cus_N9")`)

	u.open("search?q=cus_N9-key")
	u.sees("searched only in the namespace cus_N9")
	u.click("Search another namespace")
	u.click("cus_N1")
	u.until(`location.search === "?namespace=cus_N1" && user.sees("cus_N9-key", "only in the namespace cus_N1")`)

	const search = "Name, description or label"
	matches := func(count int) {
		u.until(fmt.Sprintf(`document.querySelectorAll("dialog tbody tr").length === %d`, count))
	}
	u.click("Switch namespace: cus_N1")
	u.sees("There are more")
	u.checkLayout("namespace-switch")
	u.fill(search, "cus_N1")
	matches(3)
	u.fill(search, "tomer 11")
	matches(1)
	u.fill(search, "SEAT")
	matches(8)
	u.fill(search, "seat=7")
	matches(1)
	u.click("cus_N7")
	u.sees("Namespace cus_N7", "No messages yet")

	u.click("Sign out")
	u.fill("API key", n.keys["reader"].Text)
	u.checkLayout("sign-in")
	u.click("Sign in")
	u.sees("This namespace cannot be opened")
	u.checkLayout("refused-namespace")
	u.click("Go to your own namespace")
	u.sees("Namespace default")
	u.isNotOffered("All namespaces", "Switch namespace: default")
}

func TestActionsOnADestination(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
		`{"destination": {"name": "hook", "retry": {"initial_backoff": "3600s", "max_backoff": "3600s", "jitter": "none"},
		"http": {"url": "%s/busy", "signing": {"standard_webhooks": {"secret": {"generate": true}}}}}}`, n.receiver.URL)))
	waiting := n.submit("hook", "", "")
	n.await("RETRY_WAIT", waiting)
	expiring, err := n.Submit(t.Context(), client.Message{Destination: "hook", ExpireAt: time.Now().Add(time.Second)})
	n.ok(nil, err)
	u := n.signIn("admin", "destinations/hook")
	n.await("EXPIRED", expiring.MessageID)
	u.until(`user.refresh() && /Expired\s+1/.test(document.body.innerText)`)

	u.click("Rotate secret")
	u.fill("Reason", "yearly")
	u.click("Rotate")
	verifier := u.secret("rotated")
	n.repaired.Store(true)
	u.click("Retry now")
	u.confirm("Retry now", "it is back")
	n.await("DELIVERED", waiting)
	if got, state := n.record.Last(), n.message(expiring.MessageID).State; verifier.Verify(got.Body, got.Header) != nil || state.String() != "EXPIRED" {
		t.Errorf("the retry has %v, and the expired message is %s", got.Header, state)
	}
	u.open("dead-letters")
	u.sees("No dead letters", "Not listed here")
	u.checkLayout("expired-note")
	u.click("1 expired message")
	u.sees("By error")
	u.click("Replay all")
	u.sees("0 messages would be sent again", "past the expiry time")
	u.click("Ignore the sender's expiry time")
	u.sees("1 message would be sent again")
	u.checkLayout("replay-late")
	u.click("Cancel")

	u.open("destinations/hook")
	u.click("Recover")
	u.sees("0 messages would be sent", "1 past the sender's expiry time")
	u.click("Ignore the sender's expiry time")
	u.sees("1 message would be sent", "1 that had expired")
	u.checkLayout("recover")
	u.confirm("Recover", "outage")
	n.await("DELIVERED", expiring.MessageID)

	u.open("messages/" + waiting)
	u.sees(n.receiver.URL+"/busy", "Event ID")
	u.until(`/(UTC|GMT.*|[A-Z]{3,4})$/.test(document.querySelector(".timeline time").innerText)`)
	u.open("destinations/hook")
	u.click("Delete")
	u.confirm("Delete", "unused")
	u.sees("No destinations")
}
