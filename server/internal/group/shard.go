package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/fault"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/disk"
	"github.com/sealane/sealane/server/internal/memory"
	"github.com/sealane/sealane/server/tracing"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/logcodec"
)

// Shard is one shard as the doors see it, whether this node holds a replica or not.
type Shard struct {
	Number  uint16
	space   *disk.Monitor
	memory  *memory.Node
	tracer  *tracing.Tracer
	Ref     *Ref
	Replica atomic.Pointer[Replica] // nil without one
	leaving atomic.Bool             // its removal is under way here
	unsure  atomic.Bool             // not looked at yet whether it shall be here, or that is being done
}

// Here is this node's replica for reads; nil without one, while one is being filled, and while one is on its way out: it gets nothing new any more.
// It is also nil while the replica is quarantined.
func (s *Shard) Here() *Replica {
	r := s.Replica.Load()
	if r == nil || s.leaving.Load() || r.Group.Quarantined() || !r.filled.Load() && !r.Leading() {
		return nil
	}
	return r
}

// proposeSubmit is SubmitAsync without its span.
func (s *Shard) proposeSubmit(c *shard.Submit, done func(shard.Result, error)) error {
	b, err := logcodec.Append(nil, c)
	if err != nil {
		return err
	}
	size := int64(len(b))
	if err := s.memory.Proposals.TryReserve(size); err != nil {
		return err
	}
	err = s.routeSubmit(c, b, func(res shard.Result, err error) {
		s.memory.Proposals.Release(size)
		done(res, err)
	})
	if err != nil {
		s.memory.Proposals.Release(size)
	}
	return err
}

// routeSubmit takes an encoded submit to the leader. done is called once, unless an error is returned.
func (s *Shard) routeSubmit(c *shard.Submit, b []byte, done func(shard.Result, error)) error {
	r := s.Replica.Load()
	if r == nil || !r.Leading() {
		s.submitElsewhere(b, done)
		return nil
	}
	if s.space.Low.Load() {
		return apierr.ErrNoSpace
	}
	fault.Stall(fault.PointPropose)
	err := r.Submit(c, b, func(res *shard.Result, err error) {
		fault.Stall(fault.PointReply)
		switch {
		case err == nil:
			done(*res, nil)
		case worthHolding(err):
			s.submitElsewhere(b, done)
		default:
			done(shard.Result{}, err)
		}
	})
	if worthHolding(err) {
		s.submitElsewhere(b, done)
		return nil
	}
	return err
}

// submitElsewhere takes the way that can wait for a leader.
func (s *Shard) submitElsewhere(b []byte, done func(shard.Result, error)) {
	s.Ref.propose(&proposal{
		class: replication.Client, submit: true, cmds: [][]byte{b}, until: time.Now().Add(holdFor),
		done: func(results []any, _ uint64, err error) {
			if err == nil && len(results) != 1 {
				err = fmt.Errorf("%w: %d results for one submit", replication.ErrMaybeAccepted, len(results))
			}
			if err != nil {
				done(shard.Result{}, err)
				return
			}
			done(*results[0].(*shard.Result), nil)
		},
	})
}

// Do proposes one command and waits for its verdict. A replica here shows the effect once do has returned; others follow the position.
func (s *Shard) Do(ctx context.Context, class replication.Class, c shard.Command) (shard.Result, error) {
	b, err := logcodec.Append(nil, c)
	if err != nil {
		return shard.Result{}, err
	}
	v, _, err := s.Ref.do(ctx, class, b)
	if err != nil {
		return shard.Result{}, err
	}
	return *v.(*shard.Result), nil
}

// Submit is do for a submit, which a node with a full disk refuses.
func (s *Shard) Submit(ctx context.Context, c *shard.Submit) (shard.Result, error) {
	return awaitResult(ctx, func(done func(shard.Result, error)) error { return s.SubmitAsync(c, done) })
}

func awaitResult(ctx context.Context, start func(done func(shard.Result, error)) error) (shard.Result, error) {
	type verdict struct {
		res shard.Result
		err error
	}
	if err := ctx.Err(); err != nil {
		return shard.Result{}, fmt.Errorf("%w: %w", replication.ErrContext, err)
	}
	out := make(chan verdict, 1)
	if err := start(func(res shard.Result, err error) { out <- verdict{res, err} }); err != nil {
		return shard.Result{}, err
	}
	select {
	case a := <-out:
		return a.res, a.err
	case <-ctx.Done():
		return shard.Result{}, fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, ctx.Err())
	}
}

// Propose proposes commands without waiting. done is called once, possibly before Propose returns, and must be cheap.
func (s *Shard) Propose(class replication.Class, cmds []shard.Command, done func([]shard.Result, error)) {
	p := &proposal{class: class, submit: slices.ContainsFunc(cmds, storesPayloads), until: time.Now().Add(holdFor), done: withResults(done)}
	if p.submit && s.Ref.Leads() && s.space.Low.Load() {
		done(nil, apierr.ErrNoSpace)
		return
	}
	var err error
	if p.cmds, err = encodeCommands(cmds); err != nil {
		done(nil, err)
		return
	}
	if p.submit && class == replication.Client {
		size := int64(p.size())
		if err := s.memory.Proposals.TryReserve(size); err != nil {
			done(nil, err)
			return
		}
		p.done = withResults(func(results []shard.Result, err error) {
			s.memory.Proposals.Release(size)
			done(results, err)
		})
	}
	s.Ref.propose(p)
}

// storesPayloads reports whether a leader with a full disk refuses the command, as it does a submit. A lease copies
// entries, so a new group could otherwise fill the room that outcomes need.
func storesPayloads(c shard.Command) bool {
	lease, ok := c.(*shard.Lease)
	return ok && !lease.Recall || c.Kind() == shard.KindPublish || c.Kind() == shard.KindRelay
}

// Await is Propose for one command, and waits for its result.
func (s *Shard) Await(ctx context.Context, class replication.Class, c shard.Command) (shard.Result, error) {
	return awaitResult(ctx, func(done func(shard.Result, error)) error {
		s.Propose(class, []shard.Command{c}, func(results []shard.Result, err error) {
			if err != nil {
				results = []shard.Result{{}}
			}
			done(results[0], err)
		})
		return nil
	})
}

// Must is Do for an engine command, with a rejection as the error.
func (s *Shard) Must(ctx context.Context, c shard.Command) (shard.Result, error) {
	r, err := s.Do(ctx, replication.Engine, c)
	return r, cmp.Or(err, r.Err())
}

// HasLeader reports whether this node knows of a leader. A replica here knows better than what was last heard.
func (s *Shard) HasLeader() bool {
	if r := s.Here(); r != nil {
		return r.Leading() || r.Group.LeaderNode() != ""
	}
	return s.Ref.Leader() != ""
}
