package robustness

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testwait"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// registerLife bounds the time for which one message is a register.
const registerLife = 20 * time.Second

// Registers use messages as registers. Several writers reschedule a far-future message, each to a unique time, and it
// is read back linearizably on random nodes. Porcupine checks the history, in which a write without a verdict stays
// open. Reads at a position are checked at once: they must not be older than the write that returned the position.
type Registers struct {
	Cluster *Cluster
	Seed    uint64
	Workers int // per register
	Slots   []string
	// Record keeps the submits that made the registers, for the audit.
	Record func(audit.Submitted)

	watch
}

// Run creates and checks registers, one after the other in each slot, until the context ends.
func (g *Registers) Run(ctx context.Context) {
	g.begin(g.Cluster)
	for i, destination := range g.Slots {
		g.workers.Go(func() {
			random := rand.New(rand.NewPCG(g.Seed, uint64(i)+1000))
			for n := 0; ctx.Err() == nil; n++ {
				g.one(ctx, destination, fmt.Sprintf("register-%d-%d-%d", g.Seed, i, n), random)
			}
		})
	}
}

func (g *Registers) one(ctx context.Context, destination, key string, random *rand.Rand) {
	payload := []byte(key)
	at := time.Now().Add(48 * time.Hour).Truncate(time.Second)
	m := g.Cluster.Pick(random)
	if m == nil {
		testwait.Sleep(ctx, 50*time.Millisecond)
		return
	}
	q := &sealanev1.SubmitRequest{Destination: destination, Payload: payload, IdempotencyKey: key, DeliverAt: timestamppb.New(at)}
	call, cancel := context.WithTimeout(ctx, 2*time.Second)
	s := audit.Submitted{Key: key, Destination: destination, Payload: sha256.Sum256(payload), DeliverAt: at, Began: time.Now()}
	r, err := m.Delivery().Submit(call, q)
	cancel()
	s.Ended = time.Now()
	if err != nil {
		s.Verdict, s.Why = audit.MaybeAccepted, err.Error()
		g.Record(s)
		testwait.Sleep(ctx, 50*time.Millisecond)
		return
	}
	s.MessageID, s.Position = r.GetMessageId(), r.GetPosition()
	g.Record(s)
	life, stop := context.WithTimeout(ctx, registerLife)
	defer stop()
	use := audit.Register{Workers: g.Workers, Pause: 60 * time.Millisecond, Operations: 200, Open: 8}
	g.reader.Exercise(life, random, s, use)
	g.discard(ctx, s.MessageID)
}

// discard cancels a register's message so that nothing is pending at the end. If no node answers, it stays scheduled
// far in the future.
func (g *Registers) discard(ctx context.Context, id string) {
	for _, m := range g.Cluster.Members() {
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		_, err := m.Delivery().Cancel(call, &sealanev1.CancelRequest{Id: id, Reason: "end of test"})
		cancel()
		if err == nil {
			return
		}
	}
}
