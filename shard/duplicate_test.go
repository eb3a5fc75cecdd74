package shard_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func TestReceiverErrorMarksTheNextRequest(t *testing.T) {
	const (
		plain   = "raise; install d; submit m; admit m;"
		window  = "raise; install d target=A written=1 uncertain_retries=2 dedup_window=1h; submit m; admit m;"
		older   = "raise to=13; install d; submit m; admit m;"
		failed  = "outcome m is=retriable rule=HTTP_X status=500; wait for=1m;"
		refused = "outcome m is=permanent rule=HTTP_X status=501;"
		replay  = "control m do=replay;"
	)
	for name, test := range map[string]struct {
		story  string
		marked bool
	}{
		"no second request":       {plain + failed, false},
		"500":                     {plain + failed + "admit m attempt=2", true},
		"302":                     {plain + "outcome m is=lane rule=HTTP_X status=302; wait for=1m; admit m attempt=2", true},
		"303":                     {plain + "outcome m is=lane rule=HTTP_X status=303; wait for=1m; admit m attempt=2", true},
		"307":                     {plain + "outcome m is=lane rule=HTTP_X status=307; wait for=1m; admit m attempt=2", false},
		"409":                     {plain + "outcome m is=retriable rule=HTTP_X status=409; wait for=1m; admit m attempt=2", false},
		"a broker's refusal":      {plain + "outcome m is=retriable; wait for=1m; admit m attempt=2", false},
		"replayed":                {plain + refused + replay + "admit m gen=2", true},
		"replay not sent yet":     {plain + refused + replay, false},
		"rescheduled":             {plain + failed + "reschedule m deliver=1s; wait for=1m; admit m gen=2", true},
		"first generation gone":   {plain + refused + replay + "wait for=1m; trim d state=DEAD_LETTERED; admit m gen=2", true},
		"inside the window":       {window + failed + "admit m attempt=2", false},
		"after the window":        {window + failed + "wait for=1h; admit m attempt=2", true},
		"replayed with a window":  {window + refused + replay + "admit m gen=2", true},
		"at version 13":           {older + failed + "admit m attempt=2", false},
		"error before an upgrade": {older + failed + "admit m attempt=2; outcome m attempt=2 is=retriable rule=HTTP_X status=409; raise; wait for=1m; admit m attempt=3", true},
		"late outcome":            {plain + "outcome m is=unknown;" + failed + "admit m attempt=2", true},
		"an operator's verdict":   {plain + "outcome m is=unknown; evidence m is=retriable; wait for=1m; admit m attempt=2", false},
		"late after a verdict": {
			plain + "outcome m is=unknown; evidence m is=retriable; wait for=1m; admit m attempt=2; outcome m attempt=1 is=retriable rule=HTTP_X status=500",
			true,
		},
		"another receiver's window": {
			window + failed + "install d target=B written=1 uncertain_retries=2 dedup_window=1h; event d target=1 is=wake; admit m attempt=2",
			true,
		},
	} {
		s := story(t, strings.TrimSuffix(test.story, ";"))
		g := newest(t, s, "m").Generation
		if sent := strings.Count(test.story, "admit m") > 1; sent && g.State != record.StateInFlight {
			t.Errorf("%s: is %s, so the story has not sent it", name, g.State)
		}
		if g.PossibleDuplicate != test.marked {
			t.Errorf("%s: possible_duplicate is %t", name, g.PossibleDuplicate)
		}
	}
}

// Marking a receiver's errors must not change what is sent. Version 13 is the last that does not mark them.
func TestOutageOf500sIsPacedAsAtVersion13(t *testing.T) {
	for _, outage := range []time.Duration{time.Minute, 5 * time.Hour, 80 * time.Hour} {
		for _, messages := range []int{1, 8} {
			before, markedBefore := sendThroughOutage(t, 13, messages, outage)
			now, marked := sendThroughOutage(t, rules.Newest, messages, outage)
			if !slices.Equal(now, before) {
				t.Errorf("%d messages and an outage of %s give\n%q\nand at version 13\n%q", messages, outage, now, before)
			}
			if markedBefore != 0 || marked == 0 {
				t.Errorf("an outage of %s marks %d messages, and %d at version 13", outage, marked, markedBefore)
			}
		}
	}
}

// sendThroughOutage sends whatever a shard admits under the default policies, to a receiver that answers 500 at first.
// It returns each request and each message's end with its time, and the number of possible duplicates.
func sendThroughOutage(t *testing.T, version rules.Version, messages int, outage time.Duration) (events []string, marked int) {
	s := shardtest.NewShard()
	do := func(c command.Command) bool {
		results, _, err := s.Apply(c)
		noError(t, err)
		return results[0].Err() == nil
	}
	d := shardtest.Destination("d")
	d.Retry = policy.StandardRetry()
	d.Circuit = policy.DefaultCircuit()
	d.Circuit.Adaptive, d.Circuit.OnServerErrors = true, true
	do(&command.RaiseVersion{To: uint32(version)})
	do(&command.InstallDestination{Destination: d})
	var pending []record.Ref
	for range messages {
		submit := s.Submit("d", "x")
		do(submit)
		pending = append(pending, record.Ref{ID: submit.ID, Generation: 1})
	}
	for start := s.Now; len(pending) > 0; s.Advance(min(max(s.Now.Sub(start)/10, time.Second), 30*time.Minute)) {
		pending = slices.DeleteFunc(pending, func(ref record.Ref) bool {
			view, _, err := query.GetLedger(s.State, ref)
			noError(t, err)
			g, age := view.Generation, s.Now.Sub(start)
			if g.State.Terminal() {
				events = append(events, fmt.Sprint(ref.ID, " is ", g.State, " at ", age))
				if g.PossibleDuplicate {
					marked++
				}
				return true
			}
			if g.Deadline <= s.Now {
				do(&command.Expire{ID: ref.ID, Generation: 1})
			}
			if g.NextAt > s.Now {
				return false
			}
			do(&command.LaneEvent{Lane: g.Lane, Target: g.Target, Event: command.LaneReadyToTry})
			if do(&command.Admit{ID: ref.ID, Generation: 1, Attempt: g.Attempts + 1}) {
				events = append(events, fmt.Sprint(ref.ID, " is sent at ", age))
				o := record.Outcome{SideEffect: policy.Published, Disposition: policy.OK}
				if age < outage {
					o = record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessageRetriable}
					o.Evidence = record.Evidence{Rule: "HTTP_H16", ErrorClass: "HTTP_500", Status: 500}
				}
				do(&command.RecordOutcome{ID: ref.ID, Generation: 1, Attempt: g.Attempts + 1, Outcome: o})
				do(&command.LaneEvent{Lane: g.Lane, Target: g.Target, Event: command.LaneWake})
			}
			return false
		})
	}
	return events, marked
}

// The receiver's dedup window covers the retries, so only the replay needs the omitted attempt.
func TestOmittedReceiverErrorMarksAReplay(t *testing.T) {
	r := newLedgerRun(t, uint32(rules.Newest), func(d *record.Destination) {
		d.Uncertainty = policy.Uncertainty{OnUncertain: policy.UncertainRetry, MaxRetries: 3, ReceiverDedupWindow: 48 * time.Hour}
	})
	busy := throttled
	busy.Evidence = record.Evidence{Rule: "HTTP_H15", Status: 503}
	r.answerThrough(9, throttled)
	r.answerThrough(10, busy)
	r.answerThrough(40, throttled)
	r.answerThrough(41, record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessagePermanent})
	wantText(t, "kept", r.between(), "[]")
	wantText(t, "the mark of the retries", r.ledger().Generation.PossibleDuplicate, "false")

	noError(t, r.do(&command.ControlStep{
		OperationID: "replay", Actor: "ada", Reason: "test", Namespace: "default", Step: 1, Action: record.ActionReplay,
		Selection: command.Selection{Messages: []record.MessageID{r.id}},
	}))
	noError(t, r.do(&command.Admit{ID: r.id, Generation: 2, Attempt: 1}))
	replayed, _, err := query.GetLedger(r.State, record.Ref{ID: r.id, Generation: 2})
	noError(t, err)
	wantText(t, "the mark of the replay", replayed.Generation.PossibleDuplicate, "true")
}

func TestLifetimeThatCutsRetriesShort(t *testing.T) {
	const failed = "submit m; admit m; outcome m is=retriable;"
	const end = "wait for=2h; expire m"
	for name, test := range map[string]struct{ story, want string }{
		"retry too late":   {"raise; install d lifetime=1m backoff=10m;" + failed + end, "DEAD_LETTERED EXHAUSTED"},
		"failed too late":  {"raise; install d lifetime=1s; submit m; admit m; wait for=2s; outcome m is=retriable", "DEAD_LETTERED EXHAUSTED"},
		"long Retry-After": {"raise; install d lifetime=30m; submit m; admit m; outcome m is=retriable retry_after=1h;" + end, "DEAD_LETTERED EXHAUSTED"},
		"retries fit":      {"raise; install d lifetime=1h;" + failed + end, "EXPIRED LIFETIME"},
		"held back":        {"raise; install d lifetime=1h backoff=30m max_attempts=9;" + failed + end, "EXPIRED LIFETIME"},
		"no retry used":    {"raise; install d lifetime=1m backoff=10m; submit m; admit m; outcome m is=lane;" + end, "EXPIRED LIFETIME"},
		"behind a circuit that server errors have opened": {
			"raise; install d lifetime=1m backoff=10m threshold=1; submit a; submit m; admit a; outcome a is=lane class=HTTP_500;" + end,
			"DEAD_LETTERED EXHAUSTED",
		},
		"behind a refused connection": {
			"raise; install d lifetime=1m backoff=10m threshold=1; submit m; event d is=connect_failed class=CONNECT;" + end,
			"EXPIRED LIFETIME",
		},
		"expire_at":     {"raise; install d backoff=10m; submit m expire=1m; admit m; outcome m is=retriable;" + end, "EXPIRED EXPIRE_AT"},
		"at version 13": {"raise to=13; install d lifetime=1m backoff=10m;" + failed + end, "EXPIRED LIFETIME"},
	} {
		g := newest(t, story(t, test.story), "m").Generation
		if got := fmt.Sprint(g.State, " ", g.TerminalReason); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
