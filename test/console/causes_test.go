package console

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// update changes some fields of a destination.
func (n *node) update(name, format string, args ...any) {
	n.t.Helper()
	n.ok(n.Destinations().UpdateDestination(n.t.Context(), &sealanev1.UpdateDestinationRequest{
		Name:        name,
		Destination: parse(&sealanev1.Destination{}, format, args...),
	}))
}

// messageOf waits for the one message that is made of an event, and returns its ID.
func (n *node) messageOf(eventID string) (id string) {
	n.t.Helper()
	testwait.Until(n.t, "the event has a message", func() bool {
		list := must(n.Query().ListMessages(n.t.Context(), &sealanev1.ListMessagesRequest{EventId: eventID}))
		for _, m := range list.Messages {
			id = m.Id
		}
		return id != ""
	})
	return id
}

// seesSoon is sees without the wait for the page's next refresh.
func (u *tab) seesSoon(texts ...string) {
	u.t.Helper()
	u.step("seesSoon", texts...)
}

// unreachable is a ticket about a receiver to which no connection can be made.
type unreachable struct {
	name, url     string
	class, detail string // of the error
	support       string // what support reads
	words         string // what the customer reads
}

func TestWeNeverGotItForARefusedConnection(t *testing.T) {
	n := startNode(t, inMemory)
	down := httptest.NewServer(nil)
	down.Close()
	answerUnreachable(n, unreachable{
		name:    "refused",
		url:     down.URL,
		class:   "DIAL_REFUSED",
		detail:  "connection refused",
		support: "receiver refused the connection",
		words:   "The endpoint refused the connection",
	})
}

func TestWeNeverGotItForAWrongCertificate(t *testing.T) {
	n := startNode(t, inMemory)
	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	answerUnreachable(n, unreachable{
		name:    "certificate",
		url:     untrusted.URL,
		class:   "TLS",
		detail:  "unknown authority",
		support: "lacks an intermediate certificate",
		words:   "lacks an intermediate certificate",
	})
}

func TestPortalNamesTheUsualCauseOfA401(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.endpoint("billing", "", `, "retry": {"schedule": ["3600s"]}`)
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer refusing.Close()
	n.update("billing", `{"http": {"url": %q}}`, refusing.URL)
	id := n.messageOf(n.publishWithKey("invoice-1"))
	u := n.browse(n.link("3600s").Url)
	u.sees(refusing.URL)
	for _, page := range []string{"endpoints/billing", "events/" + id} {
		u.open(page)
		u.seesSoon("The endpoint answered with status 401. The usual cause is a signing secret")
	}
}

// answerUnreachable looks at a test event while it waits, and at an expired event after the endpoint is repaired.
func answerUnreachable(n *node, c unreachable) {
	n.declareEvents()
	n.endpoint("billing", "", "")
	n.update("billing", `{"http": {"url": %q}}`, c.url)
	u := n.browse(n.link("3600s").Url)
	u.click(c.url)
	u.click("Send a test event")
	u.click("Send")
	u.seesSoon("Could not be sent", c.words, "event waits until")
	u.checkPortal(c.name + "-waiting")
	u.click("‹ Endpoint")
	u.seesRow("webhook.test", "Waiting", c.words)

	n.update("billing", `{"retry": {"lifetime": "0.2s"}}`)
	expired := n.messageOf(n.publishWithKey("invoice-1"))
	n.await("EXPIRED", expired)
	n.update("billing", `{"http": {"url": %q}, "retry": {"lifetime": "3600s"}}`, n.receiver.URL)
	n.await("DELIVERED", n.messageOf(n.publishWithKey("invoice-2")))

	u.seesRow("invoice.paid", "Delivered")
	u.seesRow("invoice.paid", "Expired", c.words)
	u.checkPortal(c.name + "-repaired")
	u.open("events/" + expired)
	u.sees("Could not be sent", c.url, c.words)
	u.checkPortal(c.name + "-expired")

	u = n.signIn("reader", "trace?event=invoice-1")
	u.seesRow("billing", "Expired", c.support, c.detail)
	u.checkLayout(c.name + "-trace")
	u.open("messages/" + expired)
	u.sees("Could not be sent", c.support, c.detail)
	u.checkLayout(c.name + "-message")
	u.open("dead-letters")
	u.seesRow("invoice-1", c.detail)
	u.lacks(c.class + ":")
	u.checkLayout(c.name + "-count")
}

func TestWeNeverGotItAfterAFailedResend(t *testing.T) {
	n := startNode(t, inMemory)
	receiver := testreceiver.Start(t, testreceiver.InTurn(http.StatusOK, http.StatusConflict))
	n.declareEvents()
	n.endpoint("billing", "", "")
	n.update("billing", `{"http": {"url": %q, "status_rules": {"409": "dead_letter"}}}`, receiver.URL)
	id := n.messageOf(n.publishWithKey("invoice-1"))
	n.await("DELIVERED", id)

	u := n.browse(n.link("3600s").Url)
	u.click("Events")
	u.click("invoice.paid")
	u.click("Resend")
	u.sees("even if the endpoint has it")
	u.click("Resend")
	u.until(`!document.querySelector("dialog")`)
	u.seesSoon("Delivered", "The endpoint accepted this event", "A resend failed", "status 409")
	u.checkPortal("resend-event")
	u.click("‹ Endpoint")
	u.seesRow("invoice.paid", "Delivered", "A resend failed")
	u.sees("That was a resend")
	u.checkPortal("resend-list")

	u = n.signIn("reader", "trace?event=invoice-1")
	u.seesRow("billing", "Delivered", "A resend failed", "answered 409")
	u.checkLayout("resend-trace")
	u.open("messages")
	u.seesRow("invoice-1", "Resend of a delivered message")
	u.open("messages/" + id)
	u.sees("It was delivered on", "that of a resend")
	u.checkLayout("resend-message")
}

func TestPortalSwitchesADisabledEndpointOffAndOn(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.disabledEndpoint("busy")
	for range 10 {
		n.publish("invoice.overdue")
	}
	u := n.browse(n.link("3600s").Url)
	u.click(n.receiver.URL + "/busy")
	u.sees("Newer events are kept")
	u.click("Switch off")
	u.sees("11 waiting events will be kept")
	u.checkPortal("switch-dialog")
	u.click("Switch off")
	u.click("Switch on")
	u.sees("Switch this endpoint on")
	u.click("Switch on")
	u.until(`!document.querySelector("dialog")`)
	u.seesHeadline("11 events waiting")

	n.publish("user.created")
	n.repaired.Store(true)
	u.click("Recover")
	u.sees("12 events would be sent")
	u.click("Recover")
	u.click("Done")
	n.awaitTotals("busy", `{"delivered": 12}`)
}

func TestPortalShowsBothSecrets(t *testing.T) {
	const own = "the-secret-of-the-old-signature"
	n := startNode(t, inMemory)
	n.declareEvents()
	platform := &sealanev1.Platform{RevealSecrets: true}
	n.ok(n.Platform().ApplyPlatform(t.Context(), &sealanev1.ApplyPlatformRequest{Platform: platform}))
	n.endpoint("billing", "", "")
	n.update("billing", `{"http": {"signing": {"hmac": {"header": "X-Signature", "secret": {"value": %q}}}}}`, own)
	u := n.browse(n.link("3600s").Url)
	u.click(n.receiver.URL + "/billing")
	u.click("Show secret")
	u.click("Show")
	u.sees("For the header webhook-signature", "whsec_", "For the header X-Signature", own)
	u.checkPortal("secrets")
}
