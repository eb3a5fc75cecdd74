package node

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// erasedUser is the value of the attribute user that these tests erase.
const erasedUser = "ada-lovelace-1815"

const byErasedUser = `"attribute":"user=` + erasedUser + `"`

func erasureBody(id, fields string) string {
	return fmt.Sprintf(`{"operation_id":%q,"reason":"asked to","erase":{%s}}`, id, fields)
}

// erase runs an erasure until it has ended, in whichever state.
func (s *streamer) erase(id, fields string) *sealanev1.Operation {
	s.t.Helper()
	rest(s, &sealanev1.Operation{}, "POST operations", erasureBody(id, fields))
	return s.awaitEnd(id)
}

// fillWithUsers publishes n entries, of which one in every has erasedUser in its attribute, its key and its payload.
func (s *streamer) fillWithUsers(name string, n, every int) {
	const batch = 500
	for from := 0; from < n; from += batch {
		s.fill(name, min(batch, n-from), func(i int, m *sealanev1.PublishRequest) {
			user := fmt.Sprint("user-", i%97)
			if (from+i)%every == 0 {
				user = erasedUser
			}
			m.Attributes = map[string]string{"user": user}
			m.IdempotencyKey = fmt.Sprint(from+i, "-", m.IdempotencyKey)
			m.Payload = fmt.Appendf(nil, "event %d of %s", from+i, user)
		})
	}
}

func (s *streamer) submitFor(user, destination string) string {
	body := fmt.Sprintf(`{"destination":%q,"idempotency_key":%q,"attributes":{"user":%[2]q}}`, destination, user)
	return rest(s, &sealanev1.SubmitResponse{}, "POST messages", body).MessageId
}

// The cluster has four nodes, so each search reads some shard on another node.
func TestErasureByAttribute(t *testing.T) {
	runScenarios(t, 4, map[string]func(*streamer){
		"every record": erasureOfEveryRecord, "by IDs": erasureByIDs, "too many": erasureOfTooMany,
		"delayed": erasureOfDelayedPublishes,
	})
}

func erasureOfEveryRecord(s *streamer) {
	r := newReceiver(s.t)
	for _, name := range []string{"people", "copies", "gone", "dead"} {
		s.put("streams/"+name, `{"partitions":2}`)
	}
	s.put("subscriptions/mailer", `{"stream":"people"}`)
	s.put("subscriptions/laggard", `{"stream":"people"}`)
	s.put("subscriptions/unread", `{"stream":"people"}`)
	s.put("destinations/copier", `{"stream":{"name":"copies"}}`)
	s.put("subscriptions/copier", `{"stream":"people","destination":"copier"}`)
	s.push("crm", r.URL, `"dead_letter":{"export":{"stream":"dead"}},`, `"stream":"gone"`)
	s.put("destinations/refuses", fmt.Sprintf(`{"http":{"url":%q}}`, newMoodyReceiver(s.t, http.StatusBadRequest).URL))
	s.operate(`"pause_lane":{"destination":"crm"}`)
	publish := func(stream, user string) string { return s.publish(stream, user, "Sealane-Attr-User", user).EventId }
	event := publish("people", erasedUser)
	s.settle("mailer:nack", `"permanent":true,"error":"no `+erasedUser+`",`, s.take("mailer", 1)...)
	leased := s.take("laggard", 1)
	publish("gone", erasedUser)
	publish("people", "other")
	s.caughtUp("crm")
	s.operate(`"delete_stream":{"stream":"gone","force":true}`) // its message outlives the entry
	waiting, dead, other := s.submitFor(erasedUser, "crm"), s.submitFor(erasedUser, "refuses"), s.submitFor("other", "crm")
	s.until("the copies and the dead letter", func() bool {
		return len(s.listed("destination=copier&state=DELIVERED")) == 2 && len(s.deadLetters("destination=refuses")) == 1
	})
	s.t.Pause(time.Second)

	const filter = "attribute=user%3D" + erasedUser
	expect(s, "listed entries", len(s.browsed("people", "all_partitions=true&"+filter)), 1)
	expect(s, "listed messages", len(s.listed(filter)), 6)
	expect(s, "listed dead letters", len(s.listed("state=DEAD_LETTERED&newest_first=true&"+filter)), 2)
	s.refused("GET messages?attribute=user", "", "INVALID_REQUEST", "name=value")

	dry := s.erase("dry", byErasedUser+`,"dry_run":true`)
	expect(s, "counted", dry.Progress.Applied, 8)
	expect(s, "stored after a dry run", s.stores(erasedUser), true)
	for range 2 {
		op := s.erase("e1", byErasedUser)
		expect(s, "state", op.State, sealanev1.OperationState_COMPLETED)
		expect(s, "erased", op.Progress.Applied, dry.Progress.Applied)
		expect(s, "events and messages", []uint32{op.Erasure.Events, op.Erasure.Messages}, []uint32{3, 2})
		expect(s, "the event is named", slices.Contains(op.GetErase().EventIds, event), true)
		expect(s, "export streams", op.Erasure.ExportStreams, []string{"dead"})
	}
	s.refused("POST operations", erasureBody("e1", `"attribute":"user=other"`), "OPERATION_CONFLICT", "")
	expect(s, "ack", s.settle("laggard:ack", "", leased...), "ok")
	s.until("every replica has erased it", func() bool { return !s.stores(erasedUser) })

	expect(s, "the waiting message", s.message(waiting).Reason, sealanev1.TerminalReason_ERASED)
	expect(s, "its key", s.message(waiting).IdempotencyKey, "")
	expect(s, "the dead letter is erased", s.message(dead).ErasedAt != nil, true)
	expect(s, "another user's message", s.message(other).State, sealanev1.GenerationState_SCHEDULED)
	expect(s, "unread entries", payloadsOf(s.take("unread", 1)), []string{"other"})
	fates := map[string]sealanev1.Fate_Value{}
	for _, id := range []string{event, waiting} {
		for _, f := range rest(s, &sealanev1.TraceEventResponse{}, "GET eventTraces?id_or_key="+id, "").Events[0].Fates {
			fates[f.Destination+"/"+f.Subscription] = f.Fate
		}
	}
	expect(s, "fates", fates, map[string]sealanev1.Fate_Value{
		"/mailer": sealanev1.Fate_ERASED, "/laggard": sealanev1.Fate_DELIVERED, "/unread": sealanev1.Fate_ERASED,
		"copier/copier": sealanev1.Fate_DELIVERED, "crm/": sealanev1.Fate_ERASED,
	})
	expect(s, "a second search finds", s.erase("e2", byErasedUser).Progress.Matched, 0)
}

func erasureByIDs(s *streamer) {
	s.put("streams/people", `{}`)
	s.put("streams/orders", `{}`)
	s.put("destinations/crm", fmt.Sprintf(`{"http":{"url":%q}}`, newReceiver(s.t).URL))
	first, second := s.publish("people", erasedUser).EventId, s.publish("orders", erasedUser).EventId
	message := s.submitFor(erasedUser, "crm")
	for fields, words := range map[string]string{
		`"event_ids":["0-1"]`:               "no event ID of this namespace",
		`"stream":"people",` + byErasedUser: "cover all streams",
		`"event_ids":["x"],` + byErasedUser: "excludes event_ids",
		`"attribute":"user="`:               "empty value",
		`"attribute":"User=1"`:              "must have a name of",
		`"event_ids":[""` + strings.Repeat(`,""`, command.MaxErasedEntries) + `]`: "1000",
	} {
		s.refused("POST operations", erasureBody("bad", fields), "INVALID_REQUEST", words)
	}
	op := s.erase("e1", fmt.Sprintf(`"event_ids":[%q,%q,%[1]q],"message_ids":[%[3]q]`, first, second, message))
	expect(s, "erased", op.Progress.Applied, 3)
	s.until("every replica has erased it", func() bool { return !s.stores(erasedUser) })
}

func erasureOfDelayedPublishes(s *streamer) {
	s.put("streams/people", `{}`)
	publish := func(key string, delay time.Duration) *sealanev1.PublishResponse {
		return s.publish("people", erasedUser, "Sealane-Attr-User", erasedUser, "Idempotency-Key", key+erasedUser,
			"Sealane-Event-Type", erasedUser, "Sealane-Deliver-At", time.Now().Add(delay).Format(time.RFC3339))
	}
	publish("appended", 5*time.Second)
	waiting := publish("waiting", time.Minute).MessageId
	pass(10 * time.Second)
	op := s.erase("e1", byErasedUser)
	expect(s, "state", op.State, sealanev1.OperationState_COMPLETED)
	expect(s, "events and messages", []uint32{op.Erasure.Events, op.Erasure.Messages}, []uint32{2, 0})
	expect(s, "a publisher's retry", publish("waiting", time.Minute).MessageId, waiting)
	pass(2 * time.Minute)
	expect(s, "stored", s.stores(erasedUser), false)
	expect(s, "entries", len(s.browsed("people", "")), 1)
	trace := rest(s, &sealanev1.TraceEventResponse{}, "GET eventTraces?id_or_key="+waiting, "").Events[0]
	expect(s, "fate", trace.Fates[0].Fate, sealanev1.Fate_ERASED)
}

func erasureOfTooMany(s *streamer) {
	s.put("streams/people", `{"partitions":3}`)
	s.fillWithUsers("people", command.MaxErasedEntries+5, 1)
	var first *sealanev1.Operation
	for range 2 {
		first = s.erase("e1", byErasedUser)
		expect(s, "state", first.State, sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING)
		expect(s, "erased", first.Progress.Applied, command.MaxErasedEntries)
		s.contains("the error", first.Error.GetMessage(), "more may have the attribute")
	}
	second := s.erase("e2", fmt.Sprintf(`%s,"page_token":%q`, byErasedUser, first.Erasure.NextPageToken))
	expect(s, "state", second.State, sealanev1.OperationState_COMPLETED)
	expect(s, "erased", second.Progress.Applied, 5)
	expect(s, "token", second.Erasure.NextPageToken, "")
	s.until("every replica has erased it", func() bool { return !s.stores(erasedUser) })
}

func TestOneUserLeavesTheFiles(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		total := testscale.Pick(1000, 100_000)
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Shards = 8 })
		c.until(t.Context(), "n1", "all voters", replicated(3))
		s := newStreamer(t, c.Node("n1"), c.Node("n2"))
		s.put("streams/people", `{"partitions":2}`)
		s.push("crm", newReceiver(t).URL, "", `"stream":"people"`)
		s.operate(`"pause_lane":{"destination":"crm"}`)
		s.fillWithUsers("people", total, 100)
		s.caughtUp("crm")
		expect(s, "nodes that store the user", c.nodesWith(erasedUser), []string{"n1", "n2", "n3"})

		op := s.erase("e1", byErasedUser+`,"urgent":true`)
		expect(s, "state", op.State, sealanev1.OperationState_COMPLETED)
		expect(s, "entries and messages", int(op.Progress.Applied), 2*total/100)
		expect(s, "it visits only the shards of two partitions and a lane", len(op.Targets) <= 3, true)
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin)
		expect(s, "files with the user", c.filesWith(erasedUser), nil)
		for _, id := range c.IDs() {
			expect(s, "the log of "+id+" names the user", strings.Contains(t.Logged(id), erasedUser), false)
		}

		whole := 0
		for _, e := range s.browsed("people", "all_partitions=true&page_size=1000") {
			if user := e.Attributes["user"]; user != "" && strings.HasSuffix(string(e.Payload), user) {
				whole++
			}
		}
		expect(s, "entries of other users", whole, total-total/100)
		expect(s, "cancelled messages", len(s.listed("state=CANCELLED&page_size=1000")), total/100)
		checkShards(t, slices.Collect(maps.Values(c.Nodes()))...)
	})
}
