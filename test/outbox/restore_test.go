//go:build linux

package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// withReceivers starts a node that relays the table, with the destination "hook" and the endpoint "shop" of "orders".
// Both send to the receiver that it returns.
func (f *fixture) withReceivers() *testreceiver.Receiver {
	f.startNode("--outbox-database", f.url).withVersionedCatalog().awaitOwner()
	receiver := f.destination(`"retention": "3600s", "idempotency_window": "60s"`)
	f.put("destinations/shop", fmt.Sprintf(`{"http": {"url": %q, "webhook_id": "event"}, "profile": "none",
		"subscribe": {"stream": "orders"}, "retention": "3600s"}`, receiver.URL))
	return receiver
}

// succeed kills the fixture's node, and resumes a restored one. It returns once that has put back the lost rows.
func (f *fixture) succeed(restored *fixture) {
	f.t.Helper()
	f.node.Kill()
	restored.resume()
	restored.awaitPutBack()
}

func (f *fixture) resume() { f.node.CLI("cluster", "resume", "--reason", "lost") }

func (f *fixture) awaitPutBack() {
	f.t.Helper()
	self, err := f.client.Delivery().CheckOutbox(f.t.Context(), &sealanev1.CheckOutboxRequest{})
	check(f.t, err)
	testwait.Until(f.t, "the lost rows to be put back", func() bool {
		const done = "SELECT count(*)::text FROM sealane_outbox_relays WHERE lost_from IS NULL AND cluster = '%s'"
		return f.text(fmt.Sprintf(done, self.ClusterId)) == "1"
	})
}

func (f *fixture) eventID(payload string) string {
	return f.text("SELECT published_event_id FROM sealane_outbox WHERE payload = '" + payload + "'")
}

func (f *fixture) eventIDs() string {
	return f.text("SELECT string_agg(published_event_id, ' ' ORDER BY seq) FROM sealane_outbox")
}

// messageOf waits for the one message of a destination that has an event ID.
func (f *fixture) messageOf(destination, eventID string, state sealanev1.GenerationState_Value) *sealanev1.MessageSummary {
	f.t.Helper()
	var found []*sealanev1.MessageSummary
	testwait.Until(f.t, fmt.Sprint("a message of ", eventID, " that is ", state), func() bool {
		page, err := f.client.Query().ListMessages(f.t.Context(),
			&sealanev1.ListMessagesRequest{Destination: destination, EventId: eventID})
		check(f.t, err)
		found = page.Messages
		return len(found) > 0 && found[0].State == state
	})
	if len(found) != 1 {
		f.t.Fatalf("%s has %d messages of %s", destination, len(found), eventID)
	}
	return found[0]
}

func (f *fixture) wantMarked(destination, payload string, want bool) {
	f.t.Helper()
	if m := f.messageOf(destination, f.eventID(payload), sealanev1.GenerationState_DELIVERED); m.PossibleDuplicate != want {
		f.t.Errorf("%q has possible_duplicate %v, want %v", payload, m.PossibleDuplicate, want)
	}
}

func hasID(id string) func(testreceiver.Request) bool {
	return func(r testreceiver.Request) bool { return r.ID == id }
}

func TestLostRowsArriveUnderTheirIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	receiver := f.withReceivers()
	f.commit(order("k", "kept"), submission("kept message"), delayed(order("d", "kept delayed"), tomorrow()))
	f.awaitPublished()
	f.wantMarked("shop", "kept", false)
	f.wantMarked("hook", "kept message", false)
	first := f.restoreOf("--outbox-database", f.url)
	second := f.restoreOf("--outbox-database", f.url)

	f.commit(order("k", "lost"), versioned("k", "versioned"), submission("message"),
		delayed(order("d", "due"), time.Now().Add(time.Second)), delayed(order("d", "delayed"), tomorrow()))
	f.awaitPublished()
	lost := map[string]string{"lost": "shop", "versioned": "shop", "due": "shop", "message": "hook"}
	for payload := range lost {
		receiver.Await(t, 1, hasID(f.eventID(payload)))
	}
	ids := f.eventIDs()
	f.node.Kill()
	f.commit(order("k", "later"))

	for i, restored := range []*fixture{first, second} {
		restored.resume()
		restored.awaitPutBack()
		f.awaitPublished()
		if got := f.eventIDs(); !strings.HasPrefix(got, ids) {
			t.Errorf("the rows have the IDs %s, want %s", got, ids)
		}
		for payload, destination := range lost {
			receiver.Await(t, i+2, hasID(f.eventID(payload)))
			restored.wantMarked(destination, payload, true)
		}
		restored.wantMarked("shop", "kept", false)
		restored.wantMarked("hook", "kept message", false)
		restored.wantPayloads("k", "kept lost versioned later")
		restored.wantVersions(1)
		for _, payload := range []string{"kept delayed", "delayed"} {
			restored.node.CLI("message", "reschedule", f.eventID(payload), "--deliver-at", "0s")
			restored.wantMarked("shop", payload, true)
		}
		restored.wantPayloads("d", "due kept delayed delayed")
		restored.node.Kill()
	}
}

// The second backup has events that were published again, whose IDs name no place in its stream.
func TestARestoreOfARestoredClusterKnowsWhatItHas(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.withReceivers()
	first := f.restoreOf("--outbox-database", f.url)
	f.commit(order("k", "1"), submission("message"))
	f.awaitPublished()
	f.succeed(first)
	f.awaitPublished()

	second := first.restoreOf("--outbox-database", f.url)
	f.commit(order("k", "2"))
	f.awaitPublished()
	ids := f.eventIDs()
	// Only the ID can tell now that the cluster has these.
	f.exec("UPDATE sealane_outbox SET id = gen_random_uuid()")
	first.succeed(second)
	f.awaitPublished()
	second.wantPayloads("k", "1 2")
	second.wantMarked("shop", "2", true)
	if got := f.eventIDs(); got != ids {
		t.Errorf("the rows have the IDs %s, want %s", got, ids)
	}
}

func TestChangesAreCarriedOutAgainAfterARestore(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.withReceivers()
	schedule := func(prefix string) {
		f.commit(delayed(order("k", prefix+" cancelled"), tomorrow()), delayed(order("k", prefix+" advanced"), tomorrow()),
			delayed(submission(prefix+" message"), tomorrow()))
		f.awaitPublished()
	}
	schedule("old")
	f.exec("UPDATE sealane_outbox SET published_at = now() - interval '1 hour'")
	schedule("kept")
	restored := f.restoreOf("--outbox-database", f.url)
	schedule("lost")
	for _, prefix := range []string{"old", "kept", "lost"} {
		f.cancel(prefix + " cancelled")
		f.cancel(prefix + " message")
		f.reschedule(prefix+" advanced", time.Now())
	}
	f.wantRefusals("")

	f.succeed(restored)
	f.wantRefusals("")
	for _, prefix := range []string{"old", "kept", "lost"} {
		restored.wantMarked("shop", prefix+" advanced", true)
	}
	for _, prefix := range []string{"old", "kept"} {
		restored.messageOf("", f.eventID(prefix+" cancelled"), sealanev1.GenerationState_CANCELLED)
		restored.messageOf("hook", f.eventID(prefix+" message"), sealanev1.GenerationState_CANCELLED)
	}
	f.awaitRows(2, "payload IN ('lost cancelled', 'lost message') AND last_error LIKE 'cancelled:%'")
}

func TestLostRowsOfAnOlderRelay(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.destination(`"retention": "3600s"`)
	old, _ := f.startRelayOf(releasedBinary(t), f.node.GRPC)
	f.commit(order("k", "kept"))
	f.awaitPublished()
	restored := f.restoreOf()
	f.commit(order("k", "lost"), submission("message"))
	f.awaitPublished()
	message := f.text("SELECT published_id FROM sealane_outbox WHERE payload = 'message'")
	check(t, old.Kill())
	f.node.Kill()
	f.commit(order("k", "tried"), order("k", "later"))
	f.exec("UPDATE sealane_outbox SET tries = 1, first_tried_at = now() WHERE payload = 'tried'")

	// The relay that puts the rows back cannot publish to streams, and then only the older one is running.
	restored.resume()
	practising := restored.startRelay(quickly, nil)
	restored.log.Await(t, "sealane outbox move") // the table has no owner, who could show that it is still running
	practising()
	f.cli(0, "outbox move --addr "+restored.node.GRPC)
	stop := restored.startRelay(quickly, func(context.Context, *publishRequest) (*publishResponse, error) {
		return nil, errors.New("no streams")
	})
	f.awaitRows(1, "lost_id = published_id AND lost_id = '"+message+"'")
	stop()
	restored.startRelayOf(releasedBinary(t), restored.node.GRPC)
	f.commit(order("other", "other"))
	f.awaitRows(1, "payload = 'other' AND published_at IS NOT NULL")
	restored.wantPayloads("k", "kept")

	restored.startRelay(quickly, nil)
	f.awaitPublished()
	restored.wantPayloads("k", "kept lost tried later")
	if n := f.count("lost_id = ''"); n != 3 {
		t.Errorf("%d rows were published again without an ID, want 3", n)
	}
}

func TestARelayIsKilledWhileItPutsRowsBack(t *testing.T) {
	t.Parallel()
	const rows = 5100
	f := newFixture(t).startNode()
	restored := f.restoreOf()
	stop := f.startRelay(quickly, nil)
	f.fill(rows, "'k' || i % 500")
	f.awaitPublished()
	stop()
	ids := f.eventIDs()
	f.node.Kill()
	f.commit(order("k1", "later"))

	// The lock stops the relay in its second chunk.
	lock := f.begin()
	_, err := lock.Exec(t.Context(), "SELECT FROM sealane_outbox WHERE published_at = "+
		"(SELECT max(published_at) FROM sealane_outbox) ORDER BY seq DESC LIMIT 1 FOR UPDATE")
	check(t, err)
	f.exec("UPDATE sealane_outbox SET published_at = published_at - interval '1 second' WHERE id IN " +
		"(SELECT id FROM sealane_outbox WHERE published_at IS NOT NULL FOR UPDATE SKIP LOCKED)")
	restored.resume()
	relay, _ := restored.startRelayProcess(restored.node.GRPC)
	relay.Await(t, "will be published again")
	check(t, relay.Kill())
	if n := f.count("published_at IS NULL AND tries > 0"); n != 0 || len(restored.entries()) != 0 {
		t.Errorf("%d rows were taken before all were put back", n)
	}
	check(t, lock.Rollback(t.Context()))

	restored.startRelay(quickly, nil)
	restored.startRelay(quickly, nil)
	restored.awaitPutBack()
	restored.audit()
	if !strings.HasPrefix(f.eventIDs(), ids) {
		t.Error("the rows have other IDs")
	}
}

func TestAWithdrawalLeavesLostRowsOut(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	receiver := f.withReceivers()
	restored := f.restoreOf("--outbox-database", f.url)
	typed := func(m outbox.Message) outbox.Message {
		m.EventType = "wrong"
		return m
	}
	f.commit(typed(order("k", "before")), typed(submission("message before")))
	f.awaitPublished()
	testwait.Sleep(t.Context(), 2*time.Millisecond) // the ID of a message has whole milliseconds
	from := time.Now().Add(-time.Millisecond)
	f.commit(typed(order("k", "event")), typed(order("k", "without an ID")), typed(submission("message")),
		typed(delayed(order("k", "delayed"), time.Now().Add(time.Second))), order("k", "other type"))
	receiver.Await(t, 7, func(testreceiver.Request) bool { return true })
	f.awaitPublished()
	f.exec("UPDATE sealane_outbox SET published_event_id = NULL WHERE payload = 'without an ID'")

	restored.node.CLI("message", "cancel", "--all-namespaces", "--include-held", "--event-type", "wrong",
		"--accepted-after", from.Format(time.RFC3339Nano), "--reason", "mistake", "--yes", "--wait")
	f.succeed(restored)
	f.awaitPublished()
	f.commit(typed(order("k", "corrected")))
	f.awaitPublished()
	restored.wantMarked("shop", "corrected", false)
	restored.wantMarked("hook", "message before", true)
	restored.messageOf("hook", f.eventID("message"), sealanev1.GenerationState_CANCELLED)
	var again []string
	for _, r := range receiver.Requests()[7:] {
		again = append(again, string(r.Body))
	}
	slices.Sort(again)
	if want := []string{"before", "corrected", "message before", "other type"}; !slices.Equal(again, want) {
		t.Errorf("the restored cluster has sent %q, want %q", again, want)
	}
}

func TestALostEventIsFoundAndErasedByItsID(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.withReceivers()
	restored := f.restoreOf("--outbox-database", f.url)
	ofUser := func(m outbox.Message, user string) outbox.Message {
		m.Attributes = map[string]string{"user": user}
		return m
	}
	erased := []string{"by ID", "in its stream", "by attribute"}
	f.commit(order("k", "by ID"), order("k", "in its stream"), ofUser(order("k", "by attribute"), "bob"),
		order("k", "early"), ofUser(orderOf("default", "k", "deleted"), "ann"), order("k", "stays"))
	f.awaitPublished()
	f.exec(strings.Replace(manualSQL(t, "DELETE"), "acme", "default", 1))
	erase := func(args ...string) {
		restored.node.CLI(slices.Concat([]string{"stream", "erase", "--reason", "asked", "--yes"}, args)...)
	}
	erase(f.eventID("early"))
	f.succeed(restored)
	f.awaitPublished()
	f.awaitRows(1, "payload = 'early' AND last_error LIKE 'cancelled:%erased%'")
	restored.wantPayloads("k", "by ID in its stream by attribute stays")

	id := f.eventID("by ID")
	messages := map[string]string{}
	for _, payload := range erased {
		messages[payload] = restored.messageOf("shop", f.eventID(payload), sealanev1.GenerationState_DELIVERED).Id
	}
	trace, err := restored.client.Query().TraceEvent(t.Context(), &sealanev1.TraceEventRequest{IdOrKey: id})
	check(t, err)
	if e := trace.Events[0]; e.EventId != id || len(e.Fates) != 1 || e.Fates[0].Fate != sealanev1.Fate_DELIVERED {
		t.Errorf("the trace is %v", e)
	}
	entry, err := restored.client.Streams().GetEntry(t.Context(), &sealanev1.GetEntryRequest{Name: "orders", EntryId: id})
	check(t, err)
	if entry.Entry.GetEventId() != id || len(entry.Messages) != 1 {
		t.Errorf("the entry is %v", entry)
	}

	erase(id)
	erase("orders", f.eventID("in its stream"))
	erase("--attribute", "user=bob")
	restored.wantPayloads("k", "stays")
	for payload, message := range messages {
		m, err := restored.client.Query().GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: message})
		check(t, err)
		if m.Message.ErasedAt == nil {
			t.Errorf("the message of %q is not erased", payload)
		}
	}
	restored.node.Stop()
	f.cli(0, "verify --data-dir "+restored.node.Dir)
}

func TestForgedLostIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode().withCustomers("acme")
	receiver := f.destination(`"retention": "3600s"`)
	hook := &sealanev1.Destination{Name: "hook", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: receiver.URL}}}
	_, err := f.client.In("acme").Destinations().ApplyDestination(t.Context(), &sealanev1.ApplyDestinationRequest{Destination: hook})
	check(t, err)
	submit := func(c *client.Client, id *string) (string, error) {
		r, err := c.Delivery().Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "hook", LostId: id})
		return r.GetMessageId(), err
	}
	publish := func(c *client.Client, id *string) (string, error) {
		r, err := c.Streams().Publish(t.Context(), &sealanev1.PublishRequest{Stream: "orders", OrderingKey: "k", LostId: id})
		return r.GetEventId(), err
	}
	must := func(id string, err error) string {
		t.Helper()
		check(t, err)
		return id
	}
	message, event := must(submit(f.client, nil)), must(publish(f.client, nil))
	restored := f.restoreOf()
	kept, _ := stream.ParseEventID(event)
	forge := func(offset uint64) string {
		at := stream.EntryID{Partition: kept.Entry().Partition, Offset: offset}
		return stream.NewEventID("default", stream.Key("orders", 1), at, kept.PublishedAt()+1).String()
	}
	former, err := record.ParseID(message)
	check(t, err)
	serial := record.NewMessageID(former.Incarnation(), former.Shard(), 1, [10]byte{record.SerialMarker, record.SerialMarker})

	for name, c := range map[string]struct {
		send func(*client.Client, *string) (string, error)
		to   *client.Client
		id   string
	}{
		"a cluster that was not restored": {publish, f.client, forge(2)},
		"the same, without an ID":         {submit, f.client, ""},
		"no ID":                           {submit, restored.client, "7"},
		"an event's ID for a message":     {submit, restored.client, event},
		"a message's ID for an event":     {publish, restored.client, message},
		"an ID from a shard's counter":    {submit, restored.client, serial.String()},
		"an ID of this cluster":           {submit, restored.client, must(submit(restored.client, nil))},
	} {
		_, err := c.send(c.to, &c.id)
		if e, ok := client.AsError(err); !ok || e.Code != codes.InvalidArgument || e.Field != "lost_id" {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := must(submit(restored.client, &message)); got != message {
		t.Errorf("the message that the cluster has is answered with %s, want %s", got, message)
	}
	if got := must(publish(restored.client, &event)); got != event || len(restored.entries()) != 1 {
		t.Errorf("the event that the cluster has was published again, as %s", got)
	}
	if got, _ := submit(restored.client.In("acme"), &message); got == message {
		t.Error("a submit was answered with a message of another namespace")
	}
	for name, id := range map[string]string{
		"another namespace":                   stream.NewEventID("acme", stream.Key("orders", 1), kept.Entry(), 1).String(),
		"the place of another entry":          forge(1),
		"a place that this cluster may reach": forge(1 << 47),
	} {
		if must(publish(restored.client, &id)) == id {
			t.Errorf("an event has got an ID of %s", name)
		}
	}
	if id := forge(2); must(publish(restored.client, &id)) != id {
		t.Error("an event has not kept an ID that the former cluster could have given")
	}
}

func TestARowThatIsRefusedForItsLostIDWaitsForARetry(t *testing.T) {
	t.Parallel()
	f := newFixture(t).startNode()
	f.commit(order("k", "1"))
	f.exec("UPDATE sealane_outbox SET lost_id = '', next_try_at = now()")
	f.startRelay(quickly, nil)
	f.awaitRows(1, "parked_at IS NOT NULL AND last_error LIKE '%restored cluster%'")
	f.cli(0, "outbox retry --all")
	f.audit()
}

// restoreTo starts a node from a log archive, and repeats the changes that came after the point.
func (f *fixture) restoreTo(archive string, point time.Time, flags ...string) *fixture {
	r := f.other()
	r.node = realnode.New(f.t, append(flags, fmt.Sprint("--shards=", partitions))...)
	r.node.Tee = &r.log
	f.cli(0, fmt.Sprintf("backup restore %s --until %s --data-dir %s --node-id %s",
		archive, point.Format(time.RFC3339Nano), r.node.Dir, r.node.ID))
	r.node.Start()
	r.client = r.node.Dial(client.Options{})
	created, err := r.client.Control().CreateOperation(f.t.Context(), &sealanev1.CreateOperationRequest{
		OperationId: "repeat",
		Reason:      "restored",
		Parameters:  &sealanev1.CreateOperationRequest_RepeatChanges{RepeatChanges: &sealanev1.RepeatChanges{}},
	})
	check(f.t, err)
	for _, err := range r.client.WatchOperation(f.t.Context(), created.Operation.OperationId) {
		check(f.t, err)
	}
	return r
}

// awaitArchive waits until the log archive has everything.
func (f *fixture) awaitArchive() {
	testwait.Sleep(f.t.Context(), 2*time.Second) // the status may be a second old
	testwait.Until(f.t, "the archive", func() bool {
		status, err := f.client.Cluster().GetCluster(f.t.Context(), &sealanev1.GetClusterRequest{})
		check(f.t, err)
		return status.Cluster.RecoveryPoint.GetContinuous() && status.Cluster.RecoveryPoint.Age.AsDuration() == 0
	})
}

func TestRepeatedChangesJudgeTheLostRows(t *testing.T) {
	t.Parallel()
	f, archive := newFixture(t), t.TempDir()
	key := t.TempDir() + "/cluster.keys"
	f.cli(0, "secret new-key "+key)
	flags := []string{"--outbox-database", f.url, "--outbox-namespace=*", "--cluster-key", key}
	f.startNode(append(flags, "--backup-to", archive)...).awaitOwner()
	receiver := f.destination(`"retention": "3600s"`)
	f.put("destinations/gone", fmt.Sprintf(`{"http": {"url": %q}}`, receiver.URL))
	f.awaitArchive()
	point := time.Now()

	f.withCustomers("new")
	f.commit(order("k", "stays"), order("k", "erased"), order("u", "without an ID"), submission("erased message"),
		delayed(order("d", "cancelled"), tomorrow()), delayed(order("d", "advanced"), tomorrow()),
		delayed(order("d", "changed twice"), tomorrow()),
		delayed(submission("cancelled message"), tomorrow()), orderOf("new", "k", "new"),
		outbox.Message{Destination: "gone", Payload: []byte("deleted")})
	f.exec("INSERT INTO sealane_outbox (namespace, destination, payload) VALUES ('default', 'gone', 'named')")
	f.awaitPublished()
	f.node.CLI("stream", "erase", f.eventID("erased"), f.eventID("erased message"), "--reason", "asked", "--yes")
	f.node.CLI("message", "cancel", f.eventID("cancelled"))
	f.node.CLI("message", "cancel", f.eventID("cancelled message"))
	f.node.CLI("message", "reschedule", f.eventID("advanced"), "--deliver-at", "0s")
	f.reschedule("changed twice", tomorrow().Add(time.Hour))
	f.awaitPublished()
	f.node.CLI("destination", "delete", "gone", "--reason", "left", "--force")
	f.awaitArchive()
	f.node.Kill()
	f.exec("UPDATE sealane_outbox SET published_event_id = NULL WHERE payload = 'without an ID'")
	f.reschedule("changed twice", time.Now())

	restored := f.restoreTo(archive, point, flags...)
	f.succeed(restored)
	f.awaitRows(0, "published_at IS NULL AND parked_at IS NULL")
	ended := f.text(`SELECT string_agg(convert_from(payload, 'UTF8'), ', ' ORDER BY seq)
		FROM sealane_outbox WHERE published_at IS NOT NULL AND last_error LIKE 'cancelled:%undone change%'`)
	const want = "erased, erased message, cancelled, cancelled message, deleted, named"
	if ended != want {
		t.Errorf("these rows have ended: %s\nwant: %s", ended, want)
	}
	restored.wantPayloads("k", "stays")
	restored.wantPayloads("d", "advanced changed twice")
	restored.wantOrders("new", "new")

	f.awaitRows(1, "payload = 'without an ID' AND parked_at IS NOT NULL AND last_error LIKE '%undone change%'")
	f.cli(0, "outbox retry --all")
	f.awaitPublished()
	restored.wantPayloads("u", "without an ID")
}

func TestRowsThatTheMistakeHasEndedAreJudgedAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	flags := []string{"--outbox-database", f.url, "--outbox-namespace=*"}
	f.startNode(flags...).withCustomers("acme").awaitOwner()
	f.destination(`"retention": "3600s"`)
	restored := f.restoreOf(flags...)
	f.put("destinations/hook", `{"http": {"url": "http://127.0.0.1:1/"}, "switched_off": true}`)
	f.commit(submission("parked"), orderOf("acme", "k", "late"), orderOf("acme", "k", "dropped"))
	f.awaitRows(1, "parked_at IS NOT NULL")
	f.awaitRows(2, "published_id IS NOT NULL")
	f.node.Kill()
	// A deletion for good would wait for two minutes after the backup, so these are the rows as it leaves them.
	f.exec(`UPDATE sealane_outbox SET published_id = NULL, published_event_id = NULL, first_tried_at = NULL,
		parked_at = CASE WHEN payload = 'late' THEN now() END, last_error = convert_from(payload, 'UTF8') || ': deleted'
		WHERE namespace = 'acme'`)

	restored.resume()
	restored.awaitPutBack()
	f.awaitRows(3, "published_id IS NOT NULL AND parked_at IS NULL")
	restored.wantOrders("acme", "late dropped")
}

func TestAChangeOfAnUnpublishedRowStaysDoneAfterARestore(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.commit(delayed(order("k", "advanced"), tomorrow()), order("k", "cancelled"))
	f.reschedule("advanced", time.Now())
	f.cancel("cancelled")
	f.withReceivers()
	f.cli(0, "outbox retry --all") // the stream may have come after the first try
	f.wantRefusals("")
	f.wantMarked("shop", "advanced", false)
	restored := f.restoreOf("--outbox-database", f.url)
	f.succeed(restored)
	f.wantRefusals("")
	restored.wantPayloads("k", "advanced")
}
