package audit

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"
)

// auditor checks each message as it is read, and keeps only a small summary, because a run may have millions.
type auditor struct {
	Record
	nodes []sealanev1.QueryServiceClient

	mu       sync.Mutex
	report   *Report
	submits  map[string]*Submitted // by key
	requests map[string][]int      // indexes of Requests, by webhook ID; removed once matched to the ledger
	changes  map[string][]Change   // by message; removed when the message is checked
	idOfKey  map[string]string
	log      log
	ordered  map[string][]orderedMessage
	exports  []*sealanev1.GetDeadLetterRequest
	recount  recount
	stream   *streamAudit // nil without Stream
}

// Run reads the whole ledger, through the given nodes in turn, and compares it with a record. The cluster must be at
// rest. An error means that the ledger could not be read.
func Run(ctx context.Context, record Record, nodes ...sealanev1.QueryServiceClient) (*Report, error) {
	a := newAuditor(record, nodes)
	listed, err := a.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list messages: %w", err)
	}
	if err := a.readAll(ctx, listed); err != nil {
		return nil, fmt.Errorf("read messages: %w", err)
	}
	if err := a.checkExports(ctx); err != nil {
		return nil, fmt.Errorf("read dead letters: %w", err)
	}
	if err := a.checkCounts(ctx); err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	a.checkVerdicts()
	a.checkUnadmitted()
	if !a.Restored {
		a.log.checkTerms(a.report)
	}
	a.log.checkRealTime(a.report)
	a.checkOrder()
	if a.stream != nil {
		a.stream.check()
	}
	a.report.sort()
	return a.report, nil
}

func newAuditor(record Record, nodes []sealanev1.QueryServiceClient) *auditor {
	a := &auditor{
		Record: record, nodes: nodes, report: newReport(), recount: newRecount(),
		submits: map[string]*Submitted{}, requests: map[string][]int{}, changes: map[string][]Change{},
		idOfKey: map[string]string{}, ordered: map[string][]orderedMessage{},
	}
	for i, s := range a.Submitted {
		a.submits[s.Key] = &a.Submitted[i]
	}
	a.Requests = slices.Clone(a.Requests)
	for i := range a.Requests {
		q := &a.Requests[i]
		if q.stableID = !strings.Contains(q.ID, "-"); q.stableID {
			q.ID = webhookID(q.ID, max(q.Generation, 1))
		}
		a.requests[q.ID] = append(a.requests[q.ID], i)
	}
	for _, c := range a.Changes {
		if !a.mayLack(c.At) {
			a.changes[c.MessageID] = append(a.changes[c.MessageID], c)
		}
	}
	if a.Stream != nil {
		a.stream = newStreamAudit(a.Stream, a.report)
	}
	a.report.Requests = len(a.Requests)
	return a
}

// ask repeats a read, each time on the next node, so that the audit does not depend on one connection.
func ask[Request, Response any](
	ctx context.Context, a *auditor, turn int, request Request, method queryMethod[Request, Response],
) (response Response, err error) {
	for try := range 10 {
		call, cancel := context.WithTimeout(ctx, 10*time.Second)
		response, err = method(a.nodes[(turn+try)%len(a.nodes)], call, request)
		cancel()
		if err == nil || isNotFound(err) || !testwait.Sleep(ctx, 100*time.Millisecond) {
			break
		}
	}
	return response, err
}

// queryMethod is the type of an expression such as sealanev1.QueryServiceClient.GetMessage.
type queryMethod[Request, Response any] = func(
	sealanev1.QueryServiceClient, context.Context, Request, ...grpc.CallOption,
) (Response, error)

func isNotFound(err error) bool { return status.Code(err) == codes.NotFound }

// listing is a row of the list of messages.
type listing struct {
	id    string
	state sealanev1.GenerationState_Value
}

func (a *auditor) list(ctx context.Context) (all []listing, err error) {
	seen := map[string]bool{}
	request := &sealanev1.ListMessagesRequest{
		Destination: a.Destination, PageSize: 1000, Consistency: sealanev1.Consistency_linearizable,
	}
	for more := true; more; more = request.PageToken != "" {
		page, err := ask(ctx, a, 0, request, sealanev1.QueryServiceClient.ListMessages)
		if err != nil {
			return nil, err
		}
		for _, m := range page.GetMessages() {
			if seen[m.Id] {
				a.report.wrong("%s: listed twice", m.Id)
				continue
			}
			seen[m.Id] = true
			all = append(all, listing{m.Id, m.State})
			a.report.States[m.State.String()]++
		}
		request.PageToken = page.GetNextPageToken()
	}
	a.report.Messages = len(all)
	return all, nil
}

func (a *auditor) readAll(ctx context.Context, listed []listing) error {
	errs := make([]error, 16)
	var readers sync.WaitGroup
	for reader := range errs {
		readers.Go(func() {
			for i := reader; i < len(listed) && errs[reader] == nil; i += len(errs) {
				errs[reader] = a.read(ctx, i, listed[i])
			}
		})
	}
	readers.Wait()
	return errors.Join(errs...)
}

func (a *auditor) read(ctx context.Context, turn int, row listing) error {
	request := &sealanev1.GetMessageRequest{Id: row.id, IncludePayload: true, Consistency: sealanev1.Consistency_linearizable}
	response, err := ask(ctx, a, turn, request, sealanev1.QueryServiceClient.GetMessage)
	if err != nil && !isNotFound(err) {
		return err
	}
	m := response.GetMessage()
	if err := a.checkFate(ctx, turn, m); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if m == nil {
		a.report.lost("%s: listed and not found", row.id)
		return nil
	}
	if m.State != row.state {
		a.report.wrong("%s: is listed as %s and is %s", row.id, row.state, m.State)
	}
	a.check(m)
	return nil
}

// check makes every check that needs a whole message, and notes what the later ones need of it.
func (a *auditor) check(m *sealanev1.Message) {
	if a.Read != nil {
		a.Read(m)
	}
	a.report.checkMessage(m)
	a.report.checkAtRest(m)
	a.checkChanges(m)
	a.checkPauses(m)
	a.log.addAdmissions(m, a.report)
	if a.Derived != nil {
		a.recount.addMessage(m)
	}
	payload := sha256.Sum256(m.Payload)
	var submit *Submitted
	switch {
	case a.Stream != nil && m.Stream == a.Stream.Name:
		a.stream.addMessage(m)
	case m.Subscription == "", a.Stream == nil && !isLeased(m):
		submit = a.checkSubmit(m, payload)
	}
	if isLeased(m) || a.Stream != nil && a.Stream.mirrors(m) {
		return // no receiver sees this message
	}
	a.report.count(m)
	a.addOrdered(m, submit)
	a.checkRepeats(m)
	for _, g := range m.Generations {
		a.addExport(m, g)
		a.checkRequests(m, g, payload)
	}
}

// isLeased reports whether a message belongs to a consumer group, whose lane is named stream:subscription.
func isLeased(m *sealanev1.Message) bool { return strings.Contains(m.Destination, ":") }

func webhookID(message string, generation uint32) string { return fmt.Sprint(message, "-", generation) }
