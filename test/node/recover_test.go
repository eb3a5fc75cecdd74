package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestRecover(t *testing.T) {
	t.Parallel()
	runScenarios(t, 3, map[string]func(*streamer){
		"everything missed": everythingMissed, "left out": recoverLeavesOut, "resends": sixtyResends,
		"cancelled": cancelledRecover, "bad input": badRecoverInput,
	})
}

// recover runs a recover to its end through the Go client.
func (s *streamer) recover(id string, p *sealanev1.Recover) (*sealanev1.Operation, *sealanev1.RecoverResult) {
	s.t.Helper()
	c := s.t.Client(s.node().n.GRPCAddr(), client.Options{})
	op, err := c.Recover(s.t.Context(), id, "test", p)
	s.must(err)
	return op, op.Progress.Recover
}

func groupsOfRecover(r *sealanev1.RecoverResult) string {
	l := r.GetLeftOut()
	return fmt.Sprintf("dead %d expired %d waiting %d uncertain %d delivered %d unrelayed %d, left out %v",
		r.GetDeadLettered(), r.GetExpired(), r.GetWaiting(), r.GetUncertain(), r.GetDelivered(), r.GetUnrelayed(),
		[]uint64{l.GetUncertain(), l.GetPayloadRemoved(), l.GetErased(), l.GetDropped(), l.GetOther()})
}

func (s *streamer) laneBecomes(destination, what string, ok func(*sealanev1.Lane) bool) {
	s.t.Helper()
	s.until(destination+": "+what, func() bool {
		lanes := rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?consistency=linearizable&destination="+destination, "").Lanes
		return len(lanes) == 1 && ok(lanes[0])
	})
}

// everythingMissed has twenty entries in the five states in which an endpoint can miss one.
func everythingMissed(s *streamer) {
	r := newReceiver(s.t)
	broken := testreceiver.Start(s.t, testreceiver.Always(http.StatusInternalServerError))
	var keyed []string
	published := 0
	stage := func(url, settings, key string, n int, what string, ok func(*sealanev1.Lane) bool) {
		s.put("destinations/billing", fmt.Sprintf(`{%s"follow_newest":false,"http":{"url":%q}}`, settings, url))
		s.put("subscriptions/billing", `{"stream":"invoices","destination":"billing"}`)
		for range n {
			published++
			if s.publish("invoices", fmt.Sprint(published), "Sealane-Ordering-Key", key); key != "" {
				keyed = append(keyed, fmt.Sprint(published))
			}
		}
		s.laneBecomes("billing", what, ok)
	}
	s.put("streams/invoices", `{}`)
	stage(r.URL+"/refuse", "", "k", 5, "dead", func(l *sealanev1.Lane) bool { return l.Kept.DeadLettered == 5 })
	refusing := testreceiver.Start(s.t, testreceiver.Always(http.StatusUnauthorized))
	stage(refusing.URL, `"retry":{"lifetime":"0.05s"},`, "k", 5, "expired", func(l *sealanev1.Lane) bool { return l.Kept.Expired == 5 })
	stage(r.URL+"/drop", "", "", 3, "uncertain", func(l *sealanev1.Lane) bool { return l.Uncertain == 3 })
	stage(broken.URL, `"retry":{"schedule":["3600s"]},`, "k", 4, "waiting", func(l *sealanev1.Lane) bool { return l.Scheduled == 4 })
	const hopeless = `"retry":{"schedule":["0.1s"],"max_attempts":1000},"circuit":{"disable_after":"1s","failure_threshold":1000},`
	stage(broken.URL+"/hopeless", hopeless, "", 1, "disabled", func(l *sealanev1.Lane) bool { return l.Scheduled == 5 && l.Disabled != nil })
	stage(r.URL+"/corrected", "", "k", 2, "still disabled", func(l *sealanev1.Lane) bool { return l.Disabled != nil })

	_, found := s.recover("", &sealanev1.Recover{Destination: "billing", DryRun: true})
	s.equal("dry run", groupsOfRecover(found), "dead 5 expired 5 waiting 5 uncertain 0 delivered 0 unrelayed 2, left out [3 0 0 0 0]")
	s.laneBecomes("billing", "unchanged", func(l *sealanev1.Lane) bool { return l.Disabled != nil && l.Pending == 8 })

	const all = "dead 5 expired 5 waiting 5 uncertain 3 delivered 0 unrelayed 2, left out [0 0 0 0 0]"
	request := &sealanev1.Recover{Destination: "billing", AllowDuplicate: true, RatePerSecond: 20}
	op, result := s.recover("missed", request)
	s.equal("result", []any{op.State, result.Enabled, result.Paused, groupsOfRecover(result)}, "[COMPLETED true false "+all+"]")
	s.laneBecomes("billing", "delivered", func(l *sealanev1.Lane) bool { return l.Kept.Delivered == 20 })
	s.equal("order of the key", slices.DeleteFunc(r.bodies("/corrected"), func(b string) bool { return !slices.Contains(keyed, b) }), keyed)
	firstGenerations := 0
	for _, one := range r.requests() {
		if one.path == "/corrected" && one.header.Get("Sealane-Generation") == "" {
			firstGenerations++
		}
	}
	s.equal("ids that are unchanged", firstGenerations, 10)

	_, result = s.recover("missed", request)
	s.equal("the same again", groupsOfRecover(result), all)
	op, _ = s.recover("", request)
	s.equal("another", []any{op.State, op.Progress.Matched, len(r.bodies("/corrected"))}, "[COMPLETED 0 20]")
}

func recoverLeavesOut(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/brief", `{"retention_max_age":"1s"}`)
	s.push("refuse", r.URL, `"lane":{"max_pending":1},`, `"stream":"brief"`)
	erased := s.publish("brief", "erased")
	s.laneBecomes("refuse", "dead", func(l *sealanev1.Lane) bool { return l.Kept.DeadLettered == 1 })
	s.operate(`"erase":{"stream":"brief","entry_id":"` + erased.EntryId + `"}`)
	s.equal("the dead letter says so", s.deadLetters("destination=refuse")[0].ErasedAt != nil, true)
	only, _ := s.recover("", &sealanev1.Recover{Destination: "refuse"})
	s.equal("with only that left out", only.State, "COMPLETED")
	s.operate(`"pause_lane":{"destination":"refuse"}`)
	s.submitTo("refuse", "fills the lane")
	s.fill("brief", 3)
	s.until("retention", func() bool { return s.stream("brief").GetLength() == 0 })

	op, result := s.recover("", &sealanev1.Recover{Destination: "refuse"})
	s.equal("result", groupsOfRecover(result), "dead 0 expired 0 waiting 1 uncertain 0 delivered 0 unrelayed 0, left out [0 0 1 3 0]")
	s.equal("paused", []any{op.State, result.Paused, strings.Contains(op.Error.GetMessage(), "resume_lane")}, "[COMPLETED_WITH_OUTSTANDING true true]")
	s.laneBecomes("refuse", "paused", func(l *sealanev1.Lane) bool { return l.Gate.String() == "PAUSED" })
}

// sixtyResends are all open at once, since their lane is full until the last is registered.
func sixtyResends(s *streamer) {
	r := newReceiver(s.t)
	s.put("destinations/resent", fmt.Sprintf(`{"http":{"url":"%s/refuse"}}`, r.URL))
	var ids []string
	for i := range 60 {
		ids = append(ids, s.submitTo("resent", fmt.Sprint(i)).MessageId)
	}
	s.laneBecomes("resent", "dead", func(l *sealanev1.Lane) bool { return l.Kept.DeadLettered == 60 })
	s.put("destinations/resent", fmt.Sprintf(`{"lane":{"max_pending":1},"http":{"url":"%s/ok"}}`, r.URL))
	s.operate(`"pause_lane":{"destination":"resent"}`)
	s.submitTo("resent", "fills the lane")
	var all sync.WaitGroup
	for _, id := range ids {
		all.Go(func() {
			_, err := s.node().control.CreateOperation(s.t.Context(), &sealanev1.CreateOperationRequest{
				OperationId: id, Reason: "test",
				Parameters: &sealanev1.CreateOperationRequest_Replay{Replay: &sealanev1.Replay{MessageIds: []string{id}, Version: "latest"}},
			})
			if err != nil {
				s.t.Error(err)
			}
		})
	}
	all.Wait()
	s.put("destinations/resent", fmt.Sprintf(`{"http":{"url":"%s/ok"}}`, r.URL))
	s.operate(`"resume_lane":{"destination":"resent"}`)
	s.laneBecomes("resent", "delivered", func(l *sealanev1.Lane) bool { return l.Kept.Delivered == 61 })
	s.until("all are listed as done", func() bool {
		return len(rest(s, &sealanev1.ListOperationsResponse{}, "GET operations?kind=replay&state=COMPLETED", "").Operations) == 60
	})
}

func cancelledRecover(s *streamer) {
	r := newReceiver(s.t)
	s.put("destinations/slow", fmt.Sprintf(`{"http":{"url":"%s/slow"}}`, r.URL))
	s.operate(`"pause_lane":{"destination":"slow"}`)
	for i := range 50 {
		s.submitTo("slow", fmt.Sprint(i))
	}
	rest(s, &sealanev1.Operation{}, "POST operations", `{"operation_id":"slow","reason":"test","recover":{"destination":"slow","rate_per_second":1}}`)
	s.until("progress", func() bool { return rest(s, &sealanev1.Operation{}, "GET operations/slow", "").Progress.Total == 50 })
	s.operate(`"cancel_operation":{"operation_id":"slow"}`)
	op := rest(s, &sealanev1.Operation{}, "GET operations/slow", "")
	s.equal("cancelled early", []any{op.State, op.Progress.Applied < 50}, "[CANCELLED true]")
	s.operate(`"resume_lane":{"destination":"slow"}`)
	s.laneBecomes("slow", "nothing is held back", func(l *sealanev1.Lane) bool { return l.Kept.Delivered == 50 })
}

func badRecoverInput(s *streamer) {
	now := time.Now().UTC().Format(time.RFC3339)
	for _, c := range []struct{ parameters, reason, words string }{
		{``, "INVALID_REQUEST", "recover.destination"},
		{`"destination":"invoices:billing"`, "INVALID_REQUEST", "recover.destination"},
		{`"destination":"nobody"`, "DESTINATION_NOT_FOUND", "nobody"},
		{`"destination":"nobody","rate_per_second":100001`, "INVALID_REQUEST", "100000"},
		{fmt.Sprintf(`"destination":"nobody","since":%q,"until":%[1]q`, now), "INVALID_REQUEST", "recover.until"},
	} {
		s.refused("POST operations", fmt.Sprintf(`{"operation_id":"op-%x","reason":"test","recover":{%s}}`, process.RandomID(), c.parameters), c.reason, c.words)
	}
}
