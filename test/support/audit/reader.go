package audit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxRemembered bounds the messages that a Reader remembers in a long run.
const maxRemembered = 20_000

// Node is the connection to one node, so that a read tests that node's own answer.
type Node struct {
	ID       string
	Query    sealanev1.QueryServiceClient
	Delivery sealanev1.DeliveryServiceClient
}

// Reader reads acknowledged messages while a cluster is busy and has faults. A read may fail, but no answer may be wrong.
type Reader struct {
	// Pick returns a random node that is up, and false if there is none.
	Pick func(*rand.Rand) (Node, bool)
	// Problem reports a violation.
	Problem func(format string, args ...any)
	// Timeout bounds each call.
	Timeout time.Duration

	answered, unanswered          atomic.Int64
	histories, operations, gaveUp atomic.Int64 // of registers

	mu     sync.Mutex
	newest map[string]*sealanev1.Message // what linearizable reads have shown; later ones must not show less
}

func (r *Reader) String() string {
	return fmt.Sprintf("reads answered %d, without an answer %d, histories judged %d (undecided %d) of %d operations",
		r.answered.Load(), r.unanswered.Load(), r.histories.Load(), r.gaveUp.Load(), r.operations.Load())
}

// Read reads a submit's message on a random node, either linearizably or at the position of its acknowledgement.
func (r *Reader) Read(ctx context.Context, random *rand.Rand, s Submitted) {
	node, ok := r.Pick(random)
	if !ok {
		return
	}
	position := s.Position
	if random.IntN(3) > 0 {
		position = ""
	}
	if m := r.read(ctx, node, s.MessageID, position); m != nil && m.IdempotencyKey != s.Key {
		r.Problem("%s: %s gives the message of %s, not of %s", s.MessageID, node.ID, m.IdempotencyKey, s.Key)
	}
}

// read reads at a position, or without one linearizably. It returns nil if the node gives no answer.
func (r *Reader) read(ctx context.Context, node Node, id, position string) *sealanev1.Message {
	request := &sealanev1.GetMessageRequest{Id: id, Position: position}
	if position == "" {
		request.Consistency = sealanev1.Consistency_linearizable
	}
	before := r.remembered(id)
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	response, err := node.Query.GetMessage(ctx, request)
	if isNotFound(err) {
		r.Problem("%s was acknowledged, and %s answers {%v} with %v", id, node.ID, request, err)
	}
	m := response.GetMessage()
	if m == nil {
		r.unanswered.Add(1)
		return nil
	}
	r.answered.Add(1)
	for _, problem := range Message(m) {
		r.Problem("%s", problem)
	}
	if position == "" {
		r.compare(before, m)
	} else if applied := response.Read.GetAppliedPosition(); index(applied) < index(position) {
		r.Problem("%s: a read at %s on %s was answered at %s", id, position, node.ID, applied)
	}
	return m
}

func (r *Reader) remembered(id string) *sealanev1.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newest[id]
}

// Saw checks and remembers a message from the caller's own linearizable read, which must follow all reads of r.
func (r *Reader) Saw(m *sealanev1.Message) { r.compare(r.remembered(m.Id), m) }

// compare requires that a linearizable read shows all that was known before it began, and remembers it.
func (r *Reader) compare(before, now *sealanev1.Message) {
	if before.GetPossibleDuplicate() && !now.PossibleDuplicate {
		r.Problem("%s: possible_duplicate was taken back", now.Id)
	}
	for _, was := range before.GetGenerations() {
		i := slices.IndexFunc(now.Generations, func(g *sealanev1.Generation) bool { return g.Number == was.Number })
		if i < 0 {
			r.Problem("%s: generation %d was read, and then was gone", now.Id, was.Number)
			continue
		}
		r.compareGeneration(webhookID(now.Id, was.Number), was, now.Generations[i])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newest == nil || len(r.newest) == maxRemembered {
		r.newest = map[string]*sealanev1.Message{}
	}
	if !isAhead(r.newest[now.Id], now) {
		r.newest[now.Id] = now
	}
}

func (r *Reader) compareGeneration(name string, was, is *sealanev1.Generation) {
	if is.AttemptsAdmitted < was.AttemptsAdmitted {
		r.Problem("%s: %d attempts were read, and then %d", name, was.AttemptsAdmitted, is.AttemptsAdmitted)
	}
	if hasEnded(was) && is.State != was.State && is.State != sealanev1.GenerationState_SUPERSEDED {
		r.Problem("%s: had ended as %s, and then was %s", name, was.State, is.State)
	}
	for n := uint32(1); n <= min(was.AttemptsAdmitted, is.AttemptsAdmitted); n++ {
		from, to := sideOf(was, n), sideOf(is, n)
		resolved := len(attemptOf(is.Attempts, n).GetResolutions()) > 0
		if from != to && from != sealanev1.SideEffect_SIDE_EFFECT_UNSPECIFIED && !resolved {
			r.Problem("%s attempt %d: was %s and is %s, without evidence", name, n, from, to)
		}
	}
}

// sideOf returns the side effect of an attempt. One that is omitted was throttled.
func sideOf(g *sealanev1.Generation, number uint32) sealanev1.SideEffect_Value {
	if at := attemptOf(g.Attempts, number); at != nil {
		return at.SideEffect
	}
	return sealanev1.SideEffect_NOT_PUBLISHED
}

// isAhead reports whether m shows something that other does not, which makes it the newer of two concurrent reads.
func isAhead(m, other *sealanev1.Message) bool {
	if m.GetGeneration() != other.Generation {
		return m.GetGeneration() > other.Generation
	}
	return admitted(m) > admitted(other)
}

func admitted(m *sealanev1.Message) (attempts uint32) {
	for _, g := range m.GetGenerations() {
		attempts += g.AttemptsAdmitted
	}
	return attempts
}
