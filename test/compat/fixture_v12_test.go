package compat

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (s session) defineVersion12() {
	s.cli("stream", "apply", "lapsed")
	s.applyDestinations("testdata/destinations_v12.yaml")
}

// useVersion12 leaves a message whose throttled attempts are partly kept as a count, and two expired messages. The
// export of one is in a stream, and that of the other waits for the archive.
func (s session) useVersion12() {
	s.submit("limited", "throttled", "RETRY_WAIT")
	s.await("omitted attempts", true, func() (any, error) {
		g, err := s.throttledGeneration()
		return int(g.GetAttemptsAdmitted()) > len(g.GetAttempts())+2, err
	})
	s.operate("lane", "pause", "limited", "--wait")
	s.awaitState("throttled", "RETRY_WAIT")

	for _, name := range []string{"lapsing", "lapsing-held"} {
		s.operate("lane", "pause", name, "--wait")
		s.submit(name, "expired "+name, "EXPIRED", "--expire-at", "2s")
	}
	s.await("the exported expiry", 1, func() (any, error) {
		r, err := s.client.Streams().ListEntries(s.t.Context(), &sealanev1.ListEntriesRequest{Name: "lapsed"})
		return len(r.GetEntries()), err
	})
}

func (s session) throttledGeneration() (*sealanev1.Generation, error) {
	r, err := s.client.Query().GetMessage(s.t.Context(), &sealanev1.GetMessageRequest{Id: s.IDs["throttled"]})
	if err != nil {
		return nil, err
	}
	return r.GetMessage().GetGenerations()[0], nil
}

func (s session) addContentsOfVersion12(all map[string]any) {
	all["exported expiries"] = s.field("entries", "stream", "read", "lapsed")
	all["history"] = s.decoded(s.total("limited").GetOutcomes())
	all["usage"] = s.decoded(s.total("").GetUsage())
	all["newcomer's usage"] = s.decoded(s.in(newcomer).total("").GetUsage())
}

// total returns the sum of a destination's hours, or without a name that of the namespace's days.
func (s session) total(destination string) *sealanev1.HistoryPeriod {
	r, err := s.client.Query().ListHistories(step(s.t), &sealanev1.ListHistoriesRequest{
		Destination: destination,
		Since:       timestamppb.New(cmp.Or(s.Written, time.Now()).Add(-24 * time.Hour)),
		TotalOnly:   true,
	})
	must(s.t, err)
	return r.GetHistories()[0].GetTotal()
}

// decoded returns counts as they are kept in fixture.json.
func (s session) decoded(counts proto.Message) (fields map[string]any) {
	text, err := protojson.Marshal(counts)
	must(s.t, err)
	must(s.t, json.Unmarshal(text, &fields))
	if len(fields) == 0 {
		s.t.Fatalf("nothing is counted in %T", counts)
	}
	return fields
}

// finishVersion12 requires the counts to go on from those of the release. It returns the payloads that are delivered
// beside those of the fixture's own messages.
func (s session) finishVersion12() []string {
	before, err := s.throttledGeneration()
	must(s.t, err)
	s.operate("lane", "reset", "limited")
	s.operate("lane", "resume", "limited")
	s.awaitState("throttled", "DELIVERED")
	after, err := s.throttledGeneration()
	must(s.t, err)
	throttled := before.GetAttemptsAdmitted()
	if got := after.GetAttemptsAdmitted(); got != throttled+1 {
		s.t.Errorf("the message was delivered by attempt %d, after %d that were throttled", got, throttled)
	}
	if got := s.total("limited").GetOutcomes(); got.GetThrottled() != uint64(throttled) || got.GetDelivered() != 1 {
		s.t.Errorf("the history has %v, want %d throttled attempts and a delivery", got, throttled)
	}
	s.await("the exports of the dead letter and of the expired message", 2, func() (any, error) {
		return len(slices.DeleteFunc(s.receiver.payloads(), func(p string) bool { return p != "export" })), nil
	})
	return []string{"export"}
}
