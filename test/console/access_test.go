package console

import (
	"testing"

	"github.com/chromedp/chromedp"
)

func TestSignIn(t *testing.T) {
	n := startNode(t, inMemory)
	u := n.visit("dead-letters")
	u.fill("API key", "not-a-key")
	u.click("Sign in")
	u.sees("This key is not valid")
	u.fill("API key", " "+n.keys["operator"].Text+" ")
	u.click("Sign in")
	u.sees("No dead letters", "operator")
	u.run(chromedp.Reload())
	u.sees("No dead letters")
	u.until(`document.cookie === "" && localStorage.getItem("sealane.key") === null`)

	u.click("Sign out")
	u.until(`sessionStorage.getItem("sealane.key") === null`)
	u.fill("API key", n.keys["monitor"].Text)
	u.click("Sign in")
	u.sees("You cannot see this")
	u.open("")
	u.sees("Control group")

	n.revoke("monitor")
	u.sees("API key", "You were signed out because")
}

func TestReaderCannotAct(t *testing.T) {
	n := startNode(t, inMemory)
	dead := n.populate()
	u := n.signIn("reader", "dead-letters")
	u.rows(2)
	u.isNotOffered("Replay all", "Purge all")
	u.open("messages/" + dead)
	u.sees("answered with status 422")
	u.isNotOffered("Replay", "Purge")
	u.open("destinations/paused")
	u.sees("maintenance")
	u.isNotOffered("Resume", "Edit", "Send a test message")
	u.open("uncertain")
	u.click("Select this page")
	u.sees("Can a duplicate result?", "needs the operator or admin role")
	u.isNotOffered("Resolve")

	// The node refuses too, when the page offers what the key no longer allows.
	u = n.signIn("operator", "destinations/paused")
	u.click("Resume")
	u.fill("Reason", "not allowed")
	n.keys["reader"] = n.keys["operator"]
	n.revoke("operator")
	u.step("isKnownAs", "reader")
	u.click("Resume")
	u.sees("this needs operator")
	if made := n.operations("not allowed"); len(made) != 0 {
		t.Errorf("a reader made %v", made)
	}
}

func TestMarkupStaysText(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("refusing", 0, "")
	id := n.submit("refusing", "key "+markup, "payload "+markup)
	u := n.signIn("admin", "messages/"+id)
	u.sees("key "+markup, "payload "+markup, "response "+markup)
	u.open("dead-letters")
	u.sees("Replay all", "key "+markup)
	u.open("destinations/refusing")
	u.click("Pause")
	u.confirm("Pause", "reason "+markup)
	for _, path := range []string{"", "operations", "operations/" + n.operations("reason " + markup)[0].OperationId} {
		u.open(path)
		u.sees("reason " + markup)
	}
	u.fill(searchBox, "key "+markup)
	u.sees("Results for “key "+markup, "to refusing")
}
