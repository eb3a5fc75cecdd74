package driver

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/model"
)

// calm is the time for which nothing may be due when a step begins. A step that meets a request on its way has results
// that depend on milliseconds, and the audits under faults cover those.
const calm = 1300 * time.Millisecond

// viewer reads the screens of one customer.
type viewer struct {
	caller
	screens
	busyUntil *time.Time
	lanes     map[string]string // the targets, by the names that their messages have
}

// look reads all screens through one node. If something is about to be sent, busyUntil says when.
func (p *play) look() (seen screens, busyUntil time.Time) {
	seen = screens{Facts: map[model.Fact]string{}, Messages: map[model.Fact][]model.Row{}}
	p.cluster.look(p, seen)
	c := p.platform(p.steps+1, "")
	for _, n := range must[*sealanev1.ListNamespacesResponse](c, obj{}).Namespaces {
		v := viewer{p.platform(c.node, n.Name), seen, &busyUntil, map[string]string{}}
		if n.Name == model.Own && p.world().Customers[model.Own] == nil {
			// Nobody has set this namespace up, so nothing may have been applied to it.
			v.targets()
			continue
		}
		v.say("", "", "paused", n.Paused != nil)
		v.say("", "", "suspended", n.Suspended != nil)
		if n.DeletionId != "" || !p.world().Restored && n.DeleteAt != nil && n.DeleteAt.AsTime().Before(now().Add(shortGrace)) {
			busyUntil = now().Add(shortGrace)
			continue // it may go while its screens are read
		}
		v.usage()
		v.streams()
		v.targets()
		v.messages()
		v.traces()
	}
	return seen, busyUntil
}

func (v viewer) say(target, event, what string, value any) {
	v.Facts[model.Fact{Customer: v.namespace, Target: target, Event: event, What: what}] = fmt.Sprintf("%+v", value)
}

func (v viewer) expect(at *timestamppb.Timestamp) {
	if due := at.AsTime(); due.After(now().Add(-50*time.Millisecond)) && due.Before(now().Add(calm)) && due.After(*v.busyUntil) {
		*v.busyUntil = due
	}
}

// usage adds up two billing periods that meet at a customer's local midnight.
func (v viewer) usage() {
	midnight := now().Truncate(day).Add(5 * time.Hour)
	var sum struct{ Accepted, Published, Delivered int }
	for _, period := range []obj{
		{"since": v.began.Add(-day), "until": midnight}, {"since": midnight, "until": midnight.Add(day)},
	} {
		totals := must[*sealanev1.ListHistoriesResponse](v.caller, with(period, obj{"total_only": true}))
		counts := totals.Histories[0].Total.GetUsage()
		sum.Accepted += int(counts.GetAccepted())
		sum.Published += int(counts.GetPublished())
		sum.Delivered += int(counts.GetDelivered())
	}
	v.say("", "", "usage", sum)
}

func (v viewer) entries(name string) (entries []*sealanev1.Entry) {
	request := obj{"name": name, "all_partitions": true, "page_size": 1000}
	for {
		page := must[*sealanev1.ListEntriesResponse](v.caller, request)
		entries = append(entries, page.Entries...)
		if page.NextPageToken == "" {
			return entries
		}
		request["page_token"] = page.NextPageToken
	}
}

func (v viewer) streams() {
	for _, entry := range v.entries(stream) {
		if len(entry.Payload) > 0 {
			v.identify(v.readAll(entry.Payload, entry.VersionPayloads).Event, entry.EventId)
		}
		if event, known := v.events[entry.EventId]; known || entry.ErasedAt == nil {
			v.say("", event, "can be read in the stream", len(entry.Payload) > 0)
		}
	}
	readable := slices.DeleteFunc(v.entries(exportStream), func(entry *sealanev1.Entry) bool { return len(entry.Payload) == 0 })
	v.say("", "", "exports that can be read", len(readable))
}

func (v viewer) targets() {
	for _, d := range must[*sealanev1.ListDestinationsResponse](v.caller, obj{}).Destinations {
		shown := model.Settings{Host: strings.Split(d.GetHttp().GetUrl(), "/")[3]}
		shown.Types = strings.Join(d.Subscribe.GetEventTypes(), ",")
		if users := d.Subscribe.GetAttributes()["user"].GetValues(); len(users) > 0 {
			shown.User = users[0].GetStringValue()
		}
		if !slices.Contains(d.SetByDefault, "retry.max_attempts") {
			shown.Attempts = int(d.Retry.GetMaxAttempts())
		}
		if !slices.Contains(d.SetByDefault, "retry.lifetime") {
			shown.Lifetime = d.Retry.GetLifetime().AsDuration()
		}
		v.definition(d.Name, shown, d.GetSwitchedOff())
	}
	for _, d := range must[*sealanev1.ListDestinationSummariesResponse](v.caller, obj{}).Destinations {
		v.counts(d.Name, d.Name, d.SendStatus, d.Waiting.GetCount(), d.Totals.GetDeadLetters(), d.Totals.GetExpired())
		for _, target := range d.Lane.GetTargets() {
			v.expect(target.Circuit.GetOpenUntil())
		}
	}
	for _, s := range must[*sealanev1.ListSubscriptionsResponse](v.caller, obj{}).Subscriptions {
		if s.OwnedByDestination {
			shown := model.Fact{Customer: v.namespace, Target: s.Name, What: "waiting"}
			if own := fmt.Sprint(s.Waiting.GetCount()); own != v.Facts[shown] {
				v.say(s.Name, "", "waiting according to its subscription", own)
			}
			continue
		}
		shown := model.Settings{Host: workersHost, Lifetime: s.Lifetime.AsDuration()}
		shown.Filter = model.Filter{Types: strings.Join(s.EventTypes, ","), User: s.Attributes["user"]}
		if s.Sources["max_retries"] == "explicit" {
			shown.Attempts = int(s.GetMaxRetries()) + 1
		}
		v.definition(s.Name, shown, false)
		if s.Lane != "" {
			v.lanes[s.Lane] = s.Name
			expired := obj{"subscription": s.Name, "state": "EXPIRED", "unreplayed": true}
			letters := must[*sealanev1.ListDeadLettersResponse](v.caller, expired).DeadLetters
			v.counts(s.Name, s.Lane, s.SendStatus, s.Waiting.GetCount(), s.GetDlqDepth(), uint64(len(letters)))
		}
	}
}

func (v viewer) definition(target string, s model.Settings, off bool) {
	v.say(target, "", "definition", fmt.Sprint(s.Host, s.Filter, s.Attempts, s.Lifetime, off))
}

// counts notes what a target's summary says. The count of dead letters by cause must agree with it.
func (v viewer) counts(target, lane string, status *sealanev1.SendStatus, waiting, deadLetters, expired uint64) {
	var counted uint64
	for _, group := range must[*sealanev1.CountDeadLettersResponse](v.caller, obj{"filter": obj{"destination": lane}}).Groups {
		counted += group.Kept - group.Replayed
	}
	if counted != deadLetters {
		v.say(target, "", "dead letters that only the count by cause has", int(counted)-int(deadLetters))
	}
	has := func(causes ...sealanev1.StopCause_Value) bool {
		return slices.ContainsFunc(status.GetStops(), func(stop *sealanev1.Stop) bool {
			return slices.Contains(causes, stop.Cause)
		})
	}
	v.say(target, "", "paused", has(sealanev1.StopCause_PAUSED, sealanev1.StopCause_ON_HOLD))
	v.say(target, "", "paused in the portal", slices.ContainsFunc(status.GetStops(), func(stop *sealanev1.Stop) bool {
		return stop.Cause == sealanev1.StopCause_PAUSED && strings.HasPrefix(stop.Actor, record.LinkPrefix)
	}))
	v.say(target, "", "disabled", has(sealanev1.StopCause_DISABLED))
	v.say(target, "", "closed", has(sealanev1.StopCause_CLOSED))
	v.say(target, "", "waiting", waiting)
	v.say(target, "", "failed", deadLetters+expired)
}

var states = map[sealanev1.GenerationState_Value]model.State{
	sealanev1.GenerationState_SCHEDULED:     model.Waiting,
	sealanev1.GenerationState_RETRY_WAIT:    model.Waiting,
	sealanev1.GenerationState_IN_FLIGHT:     "in flight",
	sealanev1.GenerationState_UNCERTAIN:     model.Uncertain,
	sealanev1.GenerationState_DELIVERED:     model.Delivered,
	sealanev1.GenerationState_DEAD_LETTERED: model.DeadLetter,
	sealanev1.GenerationState_EXPIRED:       model.Expired,
	sealanev1.GenerationState_CANCELLED:     model.Cancelled,
}

func (v viewer) messages() {
	var listed []*sealanev1.MessageSummary
	for request := (obj{"page_size": 1000}); ; {
		page := must[*sealanev1.ListMessagesResponse](v.caller, request)
		listed = append(listed, page.Messages...)
		if request["page_token"] = page.NextPageToken; page.NextPageToken == "" {
			break
		}
	}
	slices.SortStableFunc(listed, func(a, b *sealanev1.MessageSummary) int {
		return a.AcceptedAt.AsTime().Compare(b.AcceptedAt.AsTime())
	})
	for _, m := range listed {
		event := cmp.Or(v.events[m.Id], v.events[m.EventId], m.Id)
		state := states[m.State]
		if state == model.Waiting || state == model.Uncertain {
			v.expect(m.NextAttemptAt)
		}
		target := cmp.Or(v.lanes[m.Destination], m.Destination)
		switch {
		case m.Destination == stream+":":
			if m.EndedAt == nil {
				v.say("", event, "is delayed", true)
			}
			continue
		case strings.Contains(target, ":"):
			continue // its group was deleted
		}
		whole, _ := ask[*sealanev1.GetMessageResponse](v.caller, obj{"id": m.Id, "include_payload": true})
		var content payload
		if body := whole.Message.GetPayload(); len(body) > 0 { // nothing if the message has just been removed
			if content = v.read(body); content.Event != event && event != m.Id {
				v.fail("the message %s of %s has the payload %s", m.Id, event, body)
			}
		}
		v.play.messages[model.Fact{Customer: v.namespace, Target: target, Event: event}] = m.Id
		at := listOf(v.namespace, target, event)
		v.Messages[at] = append(v.Messages[at], model.Row{State: state, Marked: m.PossibleDuplicate, Version: content.Version})
	}
}

// traces asks for each event that the stream has, and for each that was submitted.
func (v viewer) traces() {
	customer := v.world().Customers[v.namespace]
	if customer == nil {
		return
	}
	for _, e := range customer.Events {
		readable := model.Fact{Customer: v.namespace, Event: e.Name, What: "can be read in the stream"}
		if v.Facts[readable] == "" && e.SubmittedTo == "" {
			continue
		}
		fates := map[string][]string{}
		response, _ := ask[*sealanev1.TraceEventResponse](v.caller, obj{"id_or_key": v.eitherID(e.Name)})
		for _, trace := range response.Events { // an error shows as no fate
			for _, fate := range trace.Fates {
				target := cmp.Or(fate.Destination, fate.Subscription)
				if kinds[target] == model.Group && fate.Message != nil && v.lanes[fate.Message.Destination] == "" {
					continue // its group was deleted
				}
				fates[target] = append(fates[target], fate.Fate.String())
			}
		}
		for target, found := range fates {
			if customer.Target(target) != nil {
				v.say(target, e.Name, "trace", model.FirstFate(found))
			}
		}
	}
}
