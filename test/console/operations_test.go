package console

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestReplay(t *testing.T) {
	n := startNode(t, inMemory)
	u := n.signIn("operator", "dead-letters")
	u.sees("No dead letters")
	ids, other := n.send("refusing", 3, "DEAD_LETTERED"), n.send("refusing-too", 1, "DEAD_LETTERED")
	u.rows(4) // without a reload
	u.isNotOffered("Purge all")
	n.repaired.Store(true)

	u.fill("Destination", "refusing")
	u.until(`document.querySelector("datalist [value=refusing-too]")`)
	u.rows(3)
	u.click("Select " + ids[0] + "-1")
	u.click("Replay 1 selected")
	u.sees("1 message would be sent again")
	u.confirm("Replay", "one")
	n.await("DELIVERED", ids[0])

	u.click("Replay all")
	u.sees("2 messages would be sent again")
	n.await("DEAD_LETTERED", ids[1:]...)
	u.confirm("Replay", "the rest")
	n.await("DELIVERED", ids...)
	n.await("DEAD_LETTERED", other...)
	u.open("messages/" + ids[1])
	u.sees("Delivery 2", "Attempt 1: delivered", "status 200", "Delivery 1", "Attempt 1: not delivered", "status 422")

	u = n.signIn("admin", "dead-letters?destination=refusing")
	u.click("Purge all")
	u.sees("0 messages would be purged", "already replayed are left out")
	u.click("Cancel")
	u.click("Select " + ids[0] + "-1")
	u.click("Purge 1 selected")
	u.sees("1 replayed dead letter")
	u.click("Cancel")
	u.open("dead-letters")
	u.rows(4)
	u.click("Hide replayed")
	u.rows(1)
}

func TestTimeFilters(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("refusing", 1, "DEAD_LETTERED")
	later := n.send("refusing-later", 1, "DEAD_LETTERED")[0]
	failed := n.message(later).Generations[0].EndedAt.AsTime()
	u := n.signIn("admin", "")
	for path, event := range map[string]string{"messages": "Accepted", "dead-letters": "Failed"} {
		label := event + " from"
		u.open(path)
		evaluate[int](u, `sessionStorage.ahead = 2 * 3600 * 1000`)
		u.fill(event+" in", "1")
		u.sees("None match these filters")
		u.fill(event+" in", "24")
		u.rows(2)
		u.isNotOffered(label)
		evaluate[int](u, `sessionStorage.ahead = 0`)
		u.fill(event+" in", "custom")
		u.fill(label, failed.AddDate(0, 0, 2).Format("2006-01-02T15:04"))
		u.sees("None match these filters")
		u.fill(label, "")
		u.rows(2)
		u.fill("until", failed.AddDate(0, 0, -2).Format("2006-01-02T15:04"))
		u.sees("None match these filters")
	}
	u.open("dead-letters?before=" + failed.Format(time.RFC3339Nano))
	u.rows(1)
	u.click("Purge all")
	u.confirm("Purge", "only the earlier one")
	u.open("dead-letters")
	u.sees("refusing-later-0")
	u.rows(1)
}

func TestSearchExplainsAShortenedID(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("hook", 1, "DELIVERED")
	u := n.signIn("reader", "messages")
	u.rows(1)
	u.fill(searchBox, evaluate[string](u, `document.querySelector("a.id").innerText`))
	u.sees("The whole ID is needed")
}

func TestReplayOfASubscription(t *testing.T) {
	n := startNode(t, inMemory)
	n.populate()
	subscriptions := n.Subscriptions()
	n.ok(subscriptions.ApplySubscription(t.Context(), parse(&sealanev1.ApplySubscriptionRequest{},
		`{"subscription": {"name": "strict", "stream": "events", "max_retries": 0, "lease": "0.1s", "blocking_timeout_ms": 60000}}`)))
	n.ok(subscriptions.Read(t.Context(), &sealanev1.ReadRequest{Name: "strict", Consumer: "silent"}))
	u := n.signIn("operator", "dead-letters")
	u.rows(3)
	u.fill("Subscription", "strict")
	u.rows(1)
	u.click("Replay all")
	u.sees("Nothing would be sent again", "such messages were not included")
	u.click("Include messages that were delivered, or whose outcome is unknown")
	u.confirm("Replay", "again")
	u.sees("Replayed")
	u.click("events:strict")
	u.sees("Consumer group on events")
}

func TestPurgeTakesOnlyWhatWasCounted(t *testing.T) {
	n := startNode(t, inMemory)
	ids := n.send("refusing", 52, "DEAD_LETTERED")
	u := n.signIn("admin", "dead-letters")
	u.rows(50)
	u.click("Next")
	u.rows(2)
	u.click("First page")
	u.rows(50)
	u.click("Purge all")
	u.sees("52 messages would be purged")
	n.await("DEAD_LETTERED", n.submit("refusing", "after-the-count", ""))
	u.confirm("Purge", "test data")
	u.rows(1)
	u.sees("after-the-count")
	u.open("messages/" + ids[0])
	u.sees("Purged by admin")
}

func TestResolve(t *testing.T) {
	n := startNode(t, inMemory)
	ids, others := n.send("dropping", 7, "UNCERTAIN"), n.send("dropping-too", 2, "UNCERTAIN")
	n.repaired.Store(true)
	u := n.signIn("operator", "uncertain")
	u.run(chromedp.EmulateViewport(1280, 720))
	resolve := func(selection, verdict string) { // three clicks and a reason
		t.Helper()
		u.click(selection)
		u.until(`(scrollTo(0, 0), user.control("Resolve")?.getBoundingClientRect().bottom <= innerHeight)`)
		u.click(verdict)
		u.until(`document.querySelectorAll(".preflight > li:has(.badge)").length === 5`)
		u.fill("Reason", "checked "+markup)
		u.click("Resolve")
	}
	resolve(fmt.Sprintf("Select %s-1", ids[0]), "It arrived")
	u.sees("Resolved 1 message.")
	n.await("DELIVERED", ids[0])

	u.open("uncertain?destination=dropping-too")
	u.rows(2)
	resolve("Select all matching", "Give up")
	u.click("Done")
	n.await("DEAD_LETTERED", others...)

	u.open("uncertain")
	u.rows(6)
	resolve("Select this page", "It did not arrive")
	u.sees("Resolved 6 messages.", "Nothing is uncertain")
	n.await("DELIVERED", ids...)
	u.open("messages/" + ids[0])
	u.sees("Decision by operator", "checked "+markup)
}

func TestRepeatedClicksMakeOneOperation(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("hook", 1, "DELIVERED")
	u := n.signIn("operator", "destinations/hook")
	u.click("Pause")
	u.fill("Reason", "double click")
	u.step("doubleClick", "Pause")
	u.click("Done")
	u.sees("Delivery is paused", "By operator: double click")
	waiting := n.submit("hook", "", "")

	u.click("Resume")
	u.fill("Reason", "lost response")
	u.step("clickInVain", "Resume", "lost")
	u.sees("The server did not answer")
	u.confirm("Resume", "lost response")
	n.await("DELIVERED", waiting)
	for _, reason := range []string{"double click", "lost response"} {
		if made := n.operations(reason); len(made) != 1 {
			t.Errorf("a %s made %d operations", reason, len(made))
		}
	}
}
