package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	published    = sealanev1.SideEffect_PUBLISHED
	notPublished = sealanev1.SideEffect_NOT_PUBLISHED
	unknown      = sealanev1.SideEffect_UNKNOWN
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// story is a record, and a query service with the ledger that belongs to it.
type story struct {
	Record
	sealanev1.QueryServiceClient // every call that is not scripted panics

	messages    []*sealanev1.Message
	unreadable  string                          // a message that is listed and not found
	listedState sealanev1.GenerationState_Value // if set, that of every row of the list
	export      *sealanev1.DeadLetterExport
	fate        sealanev1.Fate_Value
	histories   map[string]*sealanev1.History
}

// newStory has two messages of one ordering key. Each was acknowledged, delivered with one attempt, and received once.
func newStory() *story {
	s := &story{}
	for n := 1; n <= 2; n++ {
		id, payload, position := fmt.Sprint("msg_", n), fmt.Append(nil, "payload ", n), fmt.Sprint("0:", n)
		sum := sha256.Sum256(payload)
		s.Submitted = append(s.Submitted, Submitted{
			Key: fmt.Sprint("key-", n), Destination: "d", OrderingKey: "o",
			MessageID: id, Payload: sum, Began: noon, Ended: noon,
		})
		s.messages = append(s.messages, &sealanev1.Message{
			Id: id, IdempotencyKey: fmt.Sprint("key-", n), Destination: "d", OrderingKey: "o",
			Payload: payload, PayloadSha256: hex.EncodeToString(sum[:]),
			AcceptedPosition: position, AcceptedAt: timestamppb.New(noon),
			State: sealanev1.GenerationState_DELIVERED, Generation: 1,
			Generations: []*sealanev1.Generation{{
				Number: 1, State: sealanev1.GenerationState_DELIVERED, EndedAt: timestamppb.New(noon),
				AttemptsAdmitted: 1, Attempts: []*sealanev1.Attempt{newAttempt(1, published)},
			}},
		})
		s.Requests = append(s.Requests, Request{ID: id + "-1", Attempt: 1, Payload: sum, At: noon, Took: true, Status: 200})
	}
	s.attempt().AdmittedPosition = "0:9"
	return s
}

func newAttempt(number uint32, side sealanev1.SideEffect_Value) *sealanev1.Attempt {
	return &sealanev1.Attempt{
		Number: number, SideEffect: side, Work: sealanev1.Work_RETRY,
		AdmittedPosition: fmt.Sprint("0:", 10+number), AdmittedAt: timestamppb.New(noon),
		Owner: &sealanev1.OwnerEpoch{Node: "n1", Term: 2},
		Outcome: &sealanev1.Outcome{
			SideEffect: side, Evidence: &sealanev1.Evidence{Rule: "RULE"}, RecordedAt: timestamppb.New(noon),
		},
	}
}

// The tests change the first message, its generation and that generation's first attempt.
func (s *story) message() *sealanev1.Message       { return s.messages[0] }
func (s *story) generation() *sealanev1.Generation { return s.message().Generations[0] }
func (s *story) attempt() *sealanev1.Attempt       { return s.generation().Attempts[0] }

// attempts replaces the first message's attempts, and gives each a request. Only a published one is taken.
func (s *story) attempts(sides ...sealanev1.SideEffect_Value) {
	g, template := s.generation(), s.Requests[0]
	g.Attempts, g.AttemptsAdmitted = nil, uint32(len(sides))
	var requests []Request
	for i, side := range sides {
		g.Attempts = append(g.Attempts, newAttempt(uint32(i+1), side))
		q := template
		q.Attempt = uint32(i + 1)
		if side != published {
			q.Took, q.Status = false, 503
		}
		requests = append(requests, q)
	}
	s.Requests = append(requests, s.Requests[1:]...)
}

func (s *story) setState(state sealanev1.GenerationState_Value) {
	s.message().State, s.generation().State = state, state
}

// throttle gives the first message so many refusals that the ledger omits the attempt after FirstKept.
func (s *story) throttle() {
	s.attempts(append(slices.Repeat([]sealanev1.SideEffect_Value{notPublished}, FirstKept+NewestKept), published)...)
	s.generation().Attempts = slices.Delete(s.generation().Attempts, FirstKept, FirstKept+1)
}

// resolve makes the first attempt an unknown one that later evidence has decided.
func (s *story) resolve(side sealanev1.SideEffect_Value, rule, position string) {
	s.attempt().Outcome.SideEffect, s.attempt().SideEffect = unknown, side
	s.attempt().Resolutions = []*sealanev1.Resolution{
		{SideEffect: side, Position: position, Evidence: &sealanev1.Evidence{Rule: rule}},
	}
}

// cancel has the first message cancelled at noon, after a refusal.
func (s *story) cancel() {
	s.attempts(notPublished)
	s.setState(sealanev1.GenerationState_CANCELLED)
	s.Changes = []Change{{MessageID: "msg_1", Generation: 1, At: noon}}
}

// exported makes the first message a dead letter, whose export is the last two requests.
func (s *story) exported() {
	s.attempts(notPublished)
	s.setState(sealanev1.GenerationState_DEAD_LETTERED)
	s.Exporters = []string{"d"}
	s.export = &sealanev1.DeadLetterExport{
		State: sealanev1.ExportState_PUBLISHED, ExportId: "exp_1-1", Attempts: 2,
		KeptAttempts: []*sealanev1.Attempt{newAttempt(1, unknown), newAttempt(2, published)},
	}
	s.Requests = append(s.Requests,
		Request{ID: "exp_1-1", Attempt: 1, Took: true},
		Request{ID: "exp_1-1", Attempt: 2, Took: true})
}

// streamed makes the messages items of one client stream.
func (s *story) streamed(items ...int) {
	for i, item := range items {
		s.Submitted[i].Sequence, s.Submitted[i].Item = 1, item
	}
}

// pause has the destination paused between two positions.
func (s *story) pause(from, to string) {
	at := func(position string) *sealanev1.Operation {
		return &sealanev1.Operation{Targets: []*sealanev1.OperationTarget{{EffectivePosition: position}}}
	}
	s.Pauses = []Pause{{Destination: "d", Paused: at(from), Resumed: at(to)}}
}

// derive adds true traces and counts.
func (s *story) derive() {
	history := func(destination string, period *sealanev1.HistoryPeriod) *sealanev1.History {
		period.Start, period.Coverage = timestamppb.New(noon), sealanev1.Coverage_COMPLETE
		return &sealanev1.History{Destination: destination, Periods: []*sealanev1.HistoryPeriod{period}, Total: period}
	}
	s.Derived = &Derived{Entries: []*sealanev1.Entry{}, FailedDials: map[string]uint64{}}
	s.fate = sealanev1.Fate_DELIVERED
	usage := &sealanev1.UsageCounts{Accepted: 2, AcceptedBytes: 18, Delivered: 2, DeliveredBytes: 18}
	s.histories = map[string]*sealanev1.History{
		"":  history("", &sealanev1.HistoryPeriod{Usage: usage}),
		"d": history("d", &sealanev1.HistoryPeriod{Outcomes: &sealanev1.OutcomeCounts{Delivered: 2, Succeeded: 2}}),
	}
}

// ListMessages returns pages of one row.
func (s *story) ListMessages(
	_ context.Context, q *sealanev1.ListMessagesRequest, _ ...grpc.CallOption,
) (*sealanev1.ListMessagesResponse, error) {
	page := &sealanev1.ListMessagesResponse{}
	if at, _ := strconv.Atoi(q.PageToken); at < len(s.messages) {
		page.Messages = []*sealanev1.MessageSummary{{Id: s.messages[at].Id, State: max(s.messages[at].State, s.listedState)}}
		page.NextPageToken = strconv.Itoa(at + 1)
	}
	return page, nil
}

func (s *story) GetMessage(
	_ context.Context, q *sealanev1.GetMessageRequest, _ ...grpc.CallOption,
) (*sealanev1.GetMessageResponse, error) {
	for _, m := range s.messages {
		if m.Id == q.Id && m.Id != s.unreadable {
			return &sealanev1.GetMessageResponse{Message: m, Read: &sealanev1.ReadMetadata{AppliedPosition: "0:20"}}, nil
		}
	}
	return nil, status.Error(codes.NotFound, "not found")
}

func (s *story) GetDeadLetter(
	context.Context, *sealanev1.GetDeadLetterRequest, ...grpc.CallOption,
) (*sealanev1.GetDeadLetterResponse, error) {
	return &sealanev1.GetDeadLetterResponse{DeadLetter: &sealanev1.DeadLetter{Export: s.export}}, nil
}

func (s *story) TraceEvent(
	context.Context, *sealanev1.TraceEventRequest, ...grpc.CallOption,
) (*sealanev1.TraceEventResponse, error) {
	return &sealanev1.TraceEventResponse{Events: []*sealanev1.EventTrace{{Fates: []*sealanev1.EventFate{{Fate: s.fate}}}}}, nil
}

func (s *story) ListHistories(
	_ context.Context, q *sealanev1.ListHistoriesRequest, _ ...grpc.CallOption,
) (*sealanev1.ListHistoriesResponse, error) {
	return &sealanev1.ListHistoriesResponse{Histories: []*sealanev1.History{s.histories[q.Destination]}}, nil
}
