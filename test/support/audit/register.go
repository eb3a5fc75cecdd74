package audit

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"
)

// never is the end of a write without a verdict, which may take effect at any later time.
const never = 1 << 62

// Register says how a message is used as a register.
type Register struct {
	Workers int
	Pause   time.Duration // the longest between two calls of a worker
	// Operations and Open limit a history's operations and its writes without a verdict, which are costly to check.
	Operations, Open int
}

type registerInput struct {
	write bool
	token int64
}

// registerState is the newest generation, and how far it was rescheduled. A write without a verdict has generation 0.
type registerState struct {
	generation uint32
	token      int64
}

// registerModel is the specification: a write makes the next generation, and a read returns the newest.
var registerModel = porcupine.Model{
	Init: func() any { return registerState{generation: 1} },
	Step: func(state, input, output any) (bool, any) {
		s, in, out := state.(registerState), input.(registerInput), output.(registerState)
		if !in.write {
			return out == s, s
		}
		next := registerState{s.generation + 1, in.token}
		return out.generation == 0 || out.generation == next.generation, next
	},
}

// register is one message under test.
type register struct {
	Register
	reader *Reader
	id     string
	base   time.Time // the submitted deliver_at, from which tokens count
	began  time.Time

	mu       sync.Mutex
	history  []porcupine.Operation
	open     int
	position string // of the newest write whose answer is known
	atLeast  uint32 // the generation that it made
}

// Exercise uses a message that is due in the far future as a register, until its history is full or the context ends.
// Several workers reschedule it, each to a unique time, and read it on random nodes. Porcupine then checks the history.
// Reads at a position are checked at once: they must not be older than the write that returned the position.
func (r *Reader) Exercise(ctx context.Context, random *rand.Rand, s Submitted, o Register) {
	g := &register{
		Register: o, reader: r, id: s.MessageID, base: s.DeliverAt, began: time.Now(),
		position: s.Position, atLeast: 1,
	}
	var workers sync.WaitGroup
	for w := range o.Workers {
		own := rand.New(rand.NewPCG(random.Uint64(), uint64(w)))
		workers.Go(func() {
			for g.hasRoom() && testwait.Sleep(ctx, time.Duration(own.Int64N(int64(o.Pause)))) {
				g.step(context.WithoutCancel(ctx), own) // a cancelled write would stay open
			}
		})
	}
	workers.Wait()
	r.histories.Add(1)
	r.operations.Add(int64(len(g.history)))
	switch porcupine.CheckOperationsTimeout(registerModel, g.history, 20*time.Second) {
	case porcupine.Illegal:
		r.Problem("%s is not linearizable:\n%s", s.Key, describe(g.history))
	case porcupine.Unknown:
		r.gaveUp.Add(1)
	}
}

func (g *register) hasRoom() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.history) < g.Operations && g.open < g.Open
}

func (g *register) step(ctx context.Context, random *rand.Rand) {
	node, ok := g.reader.Pick(random)
	switch n := random.IntN(10); {
	case !ok:
	case n < 3:
		g.write(ctx, node, random.Int64N(1<<40)+1)
	case n < 8:
		g.read(ctx, node)
	default:
		g.readAt(ctx, node)
	}
}

func (g *register) now() int64 { return int64(time.Since(g.began)) }

func (g *register) write(ctx context.Context, node Node, token int64) {
	ctx, cancel := context.WithTimeout(ctx, g.reader.Timeout)
	defer cancel()
	call := g.now()
	response, err := node.Delivery.Reschedule(ctx, &sealanev1.RescheduleRequest{
		Id: g.id, DeliverAt: timestamppb.New(g.base.Add(time.Duration(token))), RequestId: fmt.Sprint(token),
	})
	made := registerState{generation: response.GetGeneration()}
	o := porcupine.Operation{Input: registerInput{true, token}, Output: made, Call: call, Return: g.now()}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case err != nil:
		g.open++
		o.Return = never
	case made.generation == 0:
		g.reader.Problem("%s: a reschedule on %s has made no generation", g.id, node.ID)
	case made.generation > g.atLeast:
		g.position, g.atLeast = response.Position, made.generation
	}
	g.history = append(g.history, o)
}

func (g *register) read(ctx context.Context, node Node) {
	call := g.now()
	m := g.reader.read(ctx, node, g.id, "")
	if m == nil {
		return
	}
	seen := registerState{generation: m.Generation}
	if m.Generation > 1 {
		seen.token = int64(m.Generations[len(m.Generations)-1].DeliverAt.AsTime().Sub(g.base))
	}
	o := porcupine.Operation{Input: registerInput{}, Output: seen, Call: call, Return: g.now()}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.history = append(g.history, o)
}

func (g *register) readAt(ctx context.Context, node Node) {
	g.mu.Lock()
	position, atLeast := g.position, g.atLeast
	g.mu.Unlock()
	if m := g.reader.read(ctx, node, g.id, position); m != nil && m.Generation < atLeast {
		g.reader.Problem("%s: a read at %s on %s gives generation %d, and that position made %d",
			g.id, position, node.ID, m.Generation, atLeast)
	}
}

// describe shows a history by the time of the calls.
func describe(history []porcupine.Operation) string {
	slices.SortFunc(history, func(x, y porcupine.Operation) int { return cmp.Compare(x.Call, y.Call) })
	var b strings.Builder
	for _, o := range history {
		end := "never"
		if o.Return != never {
			end = time.Duration(o.Return).String()
		}
		fmt.Fprintf(&b, "      %14s to %14s  %+v gives %+v\n", time.Duration(o.Call), end, o.Input, o.Output)
	}
	return b.String()
}
