//go:build linux

package outbox

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testreceiver"
)

var recording = flag.Bool("record-table", false, "let TestFreshTable write the last release's table into testdata")

// TestStoredTable takes over the committed table of each release from 0.14 on.
func TestStoredTable(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/table-*.sql")
	check(t, err)
	if len(files) == 0 {
		t.Fatal("no release has a table in testdata")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			checkTakeover(t, string(testfile.Read(t, file)), programs.Sealane(t))
		})
	}
}

// TestFreshTable has the last release write its table again, so it also keeps the recorder working. That release's relay
// then goes on after today's init, as it does during an upgrade and after a rollback.
func TestFreshTable(t *testing.T) {
	t.Parallel()
	released := releasedBinary(t)
	f := newFixture(t)
	f.leaveEveryState(released)
	dump := f.dump()
	if *recording {
		testfile.Write(t, fmt.Sprintf("testdata/table-%s.sql", shared.lastRelease), dump)
	}
	checkTakeover(t, dump, released)
}

func submission(payload string) outbox.Message {
	return outbox.Message{Destination: "hook", Payload: []byte(payload), Headers: map[string]string{"x-tenant": "a"}}
}

// dropOutbox removes all that today's schema has created.
func (f *fixture) dropOutbox() { f.exec("DROP SCHEMA public CASCADE; CREATE SCHEMA public") }

// leaveEveryState has a release create the table, and its node and relay bring rows into each state. A row's payload
// names its state.
func (f *fixture) leaveEveryState(released string) {
	f.dropOutbox()
	realnode.Run(f.t, f.withDatabase(exec.Command(released, "outbox", "init")))
	f.startNodeOf(released).withCustomers("acme", "suspended", "gone").alwaysSuspend()
	f.destination(`"lane": {"max_pending": 1}`).SetScript(func(testreceiver.Request) int { return testreceiver.Hung })

	unknownStream := outbox.Message{Stream: "missing", OrderingKey: "p", Payload: []byte("parked")}
	behind := outbox.Message{Stream: "missing", OrderingKey: "p", Payload: []byte("behind")}
	f.commit(
		order("k", "published"), orderOf("acme", "k", "published"), submission("submitted"),
		delayed(order("k", "scheduled"), tomorrow()), order("", "flagged"),
		expiring(order("k", "expired"), time.Now().Add(-time.Second)), orderOf("gone", "k", "dropped"),
		unknownStream, behind, orderOf("future", "k", "absent"), orderOf("suspended", "k", "suspended"),
	)
	f.exec("UPDATE sealane_outbox SET tries = 1, first_tried_at = now() - interval '2 days' WHERE payload = 'flagged'")
	_, err := f.client.DeleteNamespace(f.t.Context(), "suspended", "left")
	check(f.t, err)
	_, err = f.client.DeleteNamespaceNow(f.t.Context(), "gone", "left for good")
	check(f.t, err)
	relay, _ := f.startRelayOf(released, f.node.GRPC, "--namespace=*")
	f.awaitRows(5, "published_id IS NOT NULL")
	f.commit(submission("failing")) // its lane is full
	f.awaitRows(6, "last_error IS NOT NULL")

	// The relay dies while it waits for the answer to a row that it has claimed.
	check(f.t, f.node.Signal(syscall.SIGSTOP))
	f.commit(order("k", "claimed"))
	f.awaitRows(1, "payload = 'claimed' AND tries > 0")
	check(f.t, relay.Kill())
	f.node.Kill()
	f.commit(
		order("k", "waiting"), orderOf("acme", "k", "waiting"), delayed(order("k", "delayed"), tomorrow()),
		expiring(order("k", "expiring"), tomorrow()), expiring(order("k", "overdue"), time.Now().Add(-time.Second)),
	)
}

// notSQL matches the lines of a dump that are comments, commands of psql, or settings of its session.
var notSQL = regexp.MustCompile(`(?m)^(--.*|\\.*|SET .*|SELECT pg_catalog.set_config.*|)\n`)

// dump returns the statements that make a copy of the database.
func (f *fixture) dump() string {
	out, err := f.postgres.Command("pg_dump", "--no-owner", "--column-inserts", f.url).Output()
	check(f.t, err)
	const heading = "-- The outbox as release %s left it. TestFreshTable has recorded this file.\n"
	return fmt.Sprintf(heading, shared.lastRelease) + notSQL.ReplaceAllString(string(out), "")
}

// load replaces the table with that of a dump, and moves its times as if the last row had just been inserted.
func (f *fixture) load(dump string) {
	f.dropOutbox()
	f.exec(dump)
	f.exec(`WITH shift AS (SELECT now() - max(created_at) AS d FROM sealane_outbox),
		relays AS (UPDATE sealane_outbox_relays SET seen_at = seen_at + d FROM shift)
		UPDATE sealane_outbox SET created_at = created_at + d, deliver_at = deliver_at + d, expire_at = expire_at + d,
			first_tried_at = first_tried_at + d, next_try_at = next_try_at + d, parked_at = parked_at + d,
			published_at = published_at + d
		FROM shift`)
}

// rows returns as one text what the relays have noted in the rows that meet a condition.
func (f *fixture) rows(where string) string {
	return f.text(`SELECT string_agg((id, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate,
		published_at, published_id)::text, E'\n' ORDER BY seq) FROM sealane_outbox WHERE ` + where)
}

// checkTakeover runs today's init on what leaveEveryState has left, and then a relay with today's node. The rows that
// have ended must stay as they are, and each of the others must arrive once and in its order.
func checkTakeover(t *testing.T, dump, relay string) {
	const ended = "payload IN ('published', 'submitted', 'scheduled', 'flagged', 'expired', 'dropped')"
	f := newFixture(t).startNode().withCustomers("acme", "future", "suspended", "gone")
	received := f.destination(`"retention": "3600s"`)
	f.put("streams/missing", "{}")
	f.load(dump)
	all, history := f.rows("true"), f.rows(ended)
	f.cli(0, "outbox init")
	if got := f.rows("true"); got != all {
		t.Errorf("init has changed the rows to\n%s\nfrom\n%s", got, all)
	}
	contains(t, f.cli(0, "outbox status -o json"), `"pending": 10,`, `"parked": 1,`, `"possible_duplicates": 1,`,
		`"expired": 1,`, `"dropped": 1,`, "STREAM_NOT_FOUND", "NAMESPACE_NOT_FOUND", "suspended: ", "LANE_BACKLOG_FULL")

	f.cli(0, "outbox move --addr "+f.node.GRPC) // another cluster has published the rows
	f.commit(order("k", "new"), orderOf("acme", "k", "new"))
	f.startRelayOf(relay, f.node.GRPC, "--namespace=*")
	f.awaitRows(2, "published_at IS NULL")
	if n := f.count("stream = 'missing' AND published_at IS NULL"); n != 2 {
		t.Errorf("%d rows wait for the release of the parked one, want 2", n)
	}
	contains(t, f.cli(0, "outbox retry --all"), "rows released: 1")
	f.awaitPublished()

	f.wantPayloads("k", "claimed waiting expiring new")
	f.wantPayloads("", "")
	f.wantOrders("acme", "waiting new")
	f.wantOrders("future", "absent")
	f.wantOrders("suspended", "suspended")
	f.wantOrders("gone", "")
	if got := received.Await(t, 1, testreceiver.Carrying("failing"))[0].Header.Get("x-tenant"); got != "a" {
		t.Errorf("the row's header arrived as %q", got)
	}
	for _, condition := range []string{
		"payload = 'parked' AND published_id = '0-1'",
		"payload = 'behind' AND published_id = '0-2'",
		"payload = 'delayed' AND published_id ~ '^(evt|msg)_'",
		"payload = 'overdue' AND published_id IS NULL AND last_error LIKE 'expired: %'",
		"possible_duplicate",
	} {
		if n := f.count(condition); n != 1 {
			t.Errorf("%d rows where %s, want 1", n, condition)
		}
	}
	if got := f.rows(ended); got != history {
		t.Errorf("the rows that had ended are now\n%s\nand were\n%s", got, history)
	}
}
