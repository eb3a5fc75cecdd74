package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// saving is a dialog or a form that saves something about one destination.
type saving struct {
	opener, button string
	path           string            // NAME stands for the destination, and ID for its message
	fields         map[string]string // a dialog with a field Reason gets the destination's name there
	// saved counts how often the change has taken effect.
	saved func(n *node, name, id string) int
	// conflicts says that another change of the destination keeps the form from saving.
	conflicts bool
}

func count(conditions ...bool) (n int) {
	for _, holds := range conditions {
		if holds {
			n++
		}
	}
	return n
}

func (n *node) definition(name string) *sealanev1.Destination {
	found, _ := n.Destinations().GetDestination(n.t.Context(), &sealanev1.GetDestinationRequest{Name: name})
	return found.GetDestination()
}

func operated(n *node, name, _ string) int { return len(n.operations(name)) }

func moved(n *node, name, _ string) int {
	return count(strings.HasSuffix(n.definition(name).GetHttp().GetUrl(), "/moved"))
}

func switchedOff(n *node, name, _ string) int { return count(n.definition(name).GetSwitchedOff()) }

func deleted(n *node, name, _ string) int { return count(n.definition(name) == nil) }

// rotated leaves out the first version, and the concurrent change.
func rotated(n *node, name, _ string) int {
	d := n.definition(name)
	return int(d.Version) - 1 - count(d.GetDescription() != "")
}

func tested(n *node, name, _ string) int {
	return len(must(n.Query().ListMessages(n.t.Context(), &sealanev1.ListMessagesRequest{Destination: name})).Messages) - 2
}

func paused(n *node, name, _ string) int {
	lanes := must(n.Query().ListLanes(n.t.Context(), &sealanev1.ListLanesRequest{Destination: name})).Lanes
	return count(lanes[0].Gate == sealanev1.Gate_PAUSED)
}

// try gives a destination a dead letter and a scheduled message, and saves through one mishap after another.
func (s saving) try(n *node, u *tab, name string) {
	n.endpoint(name, "", "")
	n.await("DEAD_LETTERED", n.submit(name, "dead", "{}"))
	id := must(n.Submit(n.t.Context(), client.Message{Destination: name, DeliverAt: time.Now().Add(time.Hour)})).MessageID
	u.open(strings.NewReplacer("NAME", name, "ID", id).Replace(s.path))
	u.sees(name)
	u.click(s.opener)
	for label, value := range s.fields {
		u.fill(label, strings.NewReplacer("NAME", name, "RECEIVER", n.receiver.URL).Replace(value))
	}
	const alert = `document.querySelector("form [role=alert]")?.innerText`
	for _, mishap := range [][2]string{{"refused", "It was refused"}, {"cut", "The server did not answer"}} {
		u.step("clickInVain", s.button, mishap[0])
		u.until(fmt.Sprintf("%s.includes(%q)", alert, mishap[1]))
		if got := s.saved(n, name, id); got != 0 {
			u.t.Fatalf("%s: it was saved %d times", mishap[0], got)
		}
	}

	n.update(name, `{"description": "changed meanwhile"}`)
	u.step("clickInVain", s.button, "lost")
	u.until("!user.mishap && " + alert + `.includes("The server did not answer")`)
	u.click(s.button)
	if s.opener == "Edit" {
		u.sees("has changed since you opened it", "description")
		if got := s.saved(n, name, id); got != 0 {
			u.t.Fatal("it was saved over a change that the user has not seen")
		}
		if s.conflicts {
			return
		}
		u.click(s.button)
	}
	u.until(`!document.querySelector("form")`)
	if got := s.saved(n, name, id); got != 1 {
		u.t.Errorf("the form has closed, and it was saved %d times", got)
	}
	if d := n.definition(name); d != nil && d.GetDescription() != "changed meanwhile" {
		u.t.Errorf("the concurrent change is lost: %q", d.GetDescription())
	}
	u.until(`(user.control("Done") ?? document.body).click() === undefined`)
}

func tryEach(t *testing.T, n *node, u *tab, all []saving) {
	n.declareEvents()
	for i, s := range all {
		t.Run(s.opener, func(t *testing.T) { s.try(n, &tab{t: t, ctx: u.ctx}, fmt.Sprint("refusing-", i)) })
	}
}

func TestTheConsoleSavesOnceOrSaysThatItHasNot(t *testing.T) {
	n := startNode(t, inMemory)
	const page, deadLetters = "destinations/NAME", "dead-letters?destination=NAME"
	reason := map[string]string{"Reason": "NAME"}
	later := map[string]string{"Deliver at": time.Now().Add(48 * time.Hour).Format("2006-01-02T15:04")}
	rescheduled := func(n *node, _, id string) int { return len(n.message(id).Generations) - 1 }
	cancelled := func(n *node, _, id string) int {
		return count(n.message(id).State == sealanev1.GenerationState_CANCELLED)
	}
	tryEach(t, n, n.signIn("admin", ""), []saving{
		{opener: "Edit", button: "Save", path: page, fields: map[string]string{"URL": "RECEIVER/moved"}, saved: moved},
		{opener: "Switch off", button: "Switch off", path: page, saved: switchedOff},
		{opener: "Pause", button: "Pause", path: page, fields: reason, saved: operated},
		{opener: "Recover", button: "Recover", path: page, fields: reason, saved: operated},
		{opener: "Cancel messages", button: "Cancel them", path: page, fields: reason, saved: operated},
		{opener: "Rotate secret", button: "Rotate", path: page, fields: reason, saved: rotated},
		{opener: "Send a test message", button: "Send", path: page, saved: tested},
		{opener: "Delete", button: "Delete", path: page, fields: reason, saved: deleted},
		{opener: "Replay all", button: "Replay", path: deadLetters, fields: reason, saved: operated},
		{opener: "Purge all", button: "Purge", path: deadLetters, fields: reason, saved: operated},
		{opener: "Reschedule", button: "Reschedule", path: "messages/ID", fields: later, saved: rescheduled},
		{opener: "Cancel", button: "Cancel it", path: "messages/ID", fields: reason, saved: cancelled},
	})
}

func TestThePortalSavesOnceOrSaysThatItHasNot(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	const page = "endpoints/NAME"
	url := map[string]string{"URL": "RECEIVER/moved"}
	u := n.browse(n.link("3600s").Url)
	u.sees("No endpoints yet")
	tryEach(t, n, u, []saving{
		{opener: "Edit", button: "Save", path: page, fields: url, saved: moved, conflicts: true},
		{opener: "Switch off", button: "Switch off", path: page, saved: switchedOff},
		{opener: "Pause", button: "Pause", path: page, saved: paused},
		{opener: "Rotate secret", button: "Rotate", path: page, saved: rotated},
		{opener: "Send a test event", button: "Send", path: page, saved: tested},
		{opener: "Delete", button: "Delete", path: page, saved: deleted},
	})
}

func TestAnEditWhoseAnswerWasLostIsNotTakenForAnotherChange(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("hook", 0, "")
	u := n.signIn("admin", "destinations/hook/edit")
	u.fill("URL", n.receiver.URL+"/moved")
	u.fill("Signing", "generate")
	u.step("clickInVain", "Save", "lost")
	u.sees("The server did not answer")
	u.click("Save")
	u.sees("http.url", "That may include your earlier try")
	u.click("Save")
	u.sees("its secret did not arrive")
	if d := n.definition("hook"); d.Version != 2 || moved(n, "hook", "") != 1 {
		t.Errorf("version %d has the URL %s", d.Version, d.GetHttp().GetUrl())
	}
}
