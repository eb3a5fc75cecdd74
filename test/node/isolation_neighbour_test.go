package node

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
)

// Every name of the neighbour has the word zebra, and its missing twin has tapir. Its contents have the word okapi, which
// no request has.
const content = "okapi!"

var contentMarks = []string{"okapi", base64.StdEncoding.EncodeToString([]byte(content))}

// neighbour is the namespace that TestIsolation must not be able to touch. It has a thing of every kind.
type neighbour struct {
	*streamer
	receiver, elsewhere *receiver // its own, and that of everybody else
	messages            []string
	// real and missing fill in a request. asReal turns the values of missing into those of real, which are in values.
	real, missing, asReal *strings.Replacer
	values                []string
	named                 map[string]bool // by caller and value
}

// furnish gives a namespace the things that have the same names in all.
func furnish(s *streamer, url string) {
	s.put("streams/events", "{}")
	s.put("subscriptions/workers", `{"stream": "events"}`)
	s.put("destinations/hook", `{"http": {"url": "`+url+`"}, "subscribe": {"stream": "events"}}`)
}

func newNeighbour(t *testnode.T, s *tenancy) *neighbour {
	all := s.with(t, "all")
	rest(all, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "zebra-corp", "reason": "okapi", "description": "okapi"}`)
	key := all.newKey("zebra-corp", "okapi", tenantRoles)
	n := &neighbour{streamer: s.with(t, key.Text), receiver: newReceiver(t), elsewhere: newReceiver(t), named: map[string]bool{}}
	furnish(n.streamer, n.receiver.URL+"/okapi")
	n.put("streams/zebra-stream", `{"event_types": [{"name": "okapi.seen"}]}`)
	n.put("subscriptions/zebra-group", `{"stream": "zebra-stream", "lease": "3600s"}`)
	n.put("subscriptions/zebra-projection", `{"stream": "zebra-stream", "type": "event_store", "lease": "3600s"}`)
	n.put("destinations/zebra-dropping", `{"description": "okapi", "http": {"url": "`+n.receiver.URL+`/drop"}}`)
	n.put("destinations/zebra-endpoint", `{"description": "okapi", "http": {"url": "`+n.receiver.URL+`/refuse",
		"status_rules": {"422": "dead_letter"}}, "subscribe": {"stream": "zebra-stream"}}`)

	n.publish("zebra-stream", content)
	dead := n.newestMessage("zebra-endpoint", "DEAD_LETTERED")
	submit := func(destination, state string, header ...string) string {
		id := rest(n.streamer, &sealanev1.SubmitResponse{}, "POST destinations/"+destination+"/messages", content, header...).MessageId
		n.until(state, func() bool { return n.message(id).State.String() == state })
		return id
	}
	purged := submit("zebra-endpoint", "DEAD_LETTERED")
	n.operate(`"purge": {"message_ids": ["` + purged + `"]}`)
	submit("zebra-endpoint", "DEAD_LETTERED", "Idempotency-Key", "zebra-key")
	scheduled := submit("zebra-endpoint", "SCHEDULED", "Sealane-Deliver-At", time.Now().Add(time.Hour).Format(time.RFC3339))
	uncertain := submit("zebra-dropping", "UNCERTAIN")
	n.complete("POST operations", `{"operation_id": "zebra-pause", "reason": "okapi", "pause_lane": {"destination": "zebra-dropping"}}`)
	submit("hook", "DELIVERED")
	event := n.publish("events", content, "Idempotency-Key", "zebra-key", "Sealane-Event-Type", "okapi.seen").EventId
	n.until("the event is delivered", func() bool {
		return len(rest(n.streamer, &sealanev1.ListMessagesResponse{}, "GET messages?destination=hook&state=DELIVERED", "").Messages) == 2
	})
	for _, name := range []string{"hook", "zebra-endpoint"} { // a cursor is stored some time after its entry was relayed
		n.until("the cursor of "+name, func() bool {
			return rest(n.streamer, &sealanev1.Subscription{}, "GET subscriptions/"+name, "").GetLag() == 0
		})
	}
	lease := n.take("zebra-group", 1)[0]
	n.messages = []string{dead, purged, scheduled, uncertain, lease.MessageId}

	receipt, err := command.ParseReceipt(lease.Receipt)
	n.must(err)
	receipt.ID = missingID(receipt.ID.String())
	twins := map[string][2]string{
		"$key": {key.ID, access.NewKey().ID}, "$receipt": {lease.Receipt, receipt.String()},
		"$event": {event, stream.NewEventID("tapir-corp", "events", stream.EntryID{Offset: 1}, 1).String()},
	}
	for i, name := range []string{"$dead", "$purged", "$scheduled", "$uncertain", "$leased"} {
		twins[name] = [2]string{n.messages[i], missingID(n.messages[i]).String()}
	}
	for name, suffix := range map[string]string{
		"$namespace": "corp", "$stream": "stream", "$group": "group", "$projection": "projection", "$destination": "endpoint",
		"$dropping": "dropping", "$operation": "pause", "$idempotency": "key",
	} {
		twins[name] = [2]string{"zebra-" + suffix, "tapir-" + suffix}
	}
	n.setValues(twins)
	return n
}

// missingID returns the ID of a message that could be in the same shard.
func missingID(text string) record.MessageID {
	id, _ := record.ParseID(text) // the node made it
	local := id.Local()
	local[len(local)-1]++
	return record.NewMessageID(id.Incarnation(), id.Shard(), id.UnixMillis(), [10]byte(local[6:]))
}

// setValues also reads the @names: tokens that the neighbour was given, which have no twins.
func (n *neighbour) setValues(twins map[string][2]string) {
	shared := []string{"$receiver", n.elsewhere.URL, "@owner", n.read("zebra-projection", `{"consumer": "okapi"}`).OwnerToken}
	for name, listing := range map[string]string{
		"@messages": "messages?", "@hook": "messages?destination=hook&", "@deadLetters": "deadLetters?", "@lanes": "lanes?",
	} {
		_, page := n.node().call(n.t, "GET", "/v1/"+listing+"page_size=1", "")
		token, _ := page["next_page_token"].(string)
		n.equal("a second page of "+listing, token != "", true)
		shared = append(shared, name, token)
	}
	var real, missing, asReal []string
	for name, twin := range twins {
		real, missing, asReal = append(real, name, twin[0]), append(missing, name, twin[1]), append(asReal, twin[1], twin[0])
		n.values = append(n.values, twin[0])
	}
	n.real, n.missing = strings.NewReplacer(append(real, shared...)...), strings.NewReplacer(append(missing, shared...)...)
	n.asReal = strings.NewReplacer(asReal...)
}

// answersItsOwner shows that the rows name things that exist, and that their marks would be noticed.
func (n *neighbour) answersItsOwner(routes []route) {
	marked := 0
	for _, r := range routes {
		if !r.reads {
			continue
		}
		got := r.call(n.node(), n.real.Replace(r.request), "")
		if got.code != "200" && got.code != "403" {
			n.t.Errorf("%s %s fails for the owner: %s", r.name, r.request, got.body)
		}
		if strings.Contains(got.body, "okapi") {
			marked++
		}
	}
	if marked < 20 {
		n.t.Errorf("only %d of the owner's reads have its mark", marked)
	}
}

// ageing are the fields that change with time alone.
var ageing = regexp.MustCompile(`_seconds$|^(read|reads|age|consumers|consumer_count|status_reason|hold_explanation|known|stored_bytes)$`)

// state returns everything that the neighbour can read, by call.
func (n *neighbour) state() map[string]string {
	calls := strings.Fields(`namespaces/zebra-corp apiKeys destinations streams subscriptions lanes messages deadLetters uncertainAttempts
		operations streams/events/entries streams/zebra-stream/entries`)
	for _, id := range n.messages {
		calls = append(calls, fmt.Sprintf("messages/%s?include_payload=true", id))
	}
	state := map[string]string{}
	for _, call := range calls {
		state[call] = without(ageing, n.text("GET "+call))
	}
	return state
}
