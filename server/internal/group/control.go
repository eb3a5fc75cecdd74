package group

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/internal/propose"
	"github.com/sealane/sealane/server/internal/wait"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/storage"
)

// Control is the control group on this node: what the cluster is, its nodes, where replicas belong, destinations. Every node has a replica, so
// that each reads from its own state; it is the group's state machine.
type Control struct {
	Ref *propose.Ref
	// State reads the local replica, or another node's while that is quarantined. Reads may then block for a few
	// seconds and fail with apierr.ErrNoReplica.
	State catalog.Reader
	// Local is the local replica, right or wrong: for what a node needs in order to reach the others.
	Local    *storage.State
	Group    *replication.Group
	Changed  chan struct{}         // holds one: something was applied
	made     func(catalog.Version) // a version of a destination was made
	replaced func()                // the whole state was, by a snapshot
	took     func(term uint64)     // leadership began
	lost     func()                // leadership ended

	pending []catalog.Version // made and not yet committed; apply goroutine only
	touched bool              // an uncommitted command is about a destination, whatever its verdict here; likewise
	seen    atomic.Uint64     // the index that reads on other nodes must include
}

// Apply runs one entry of the control group's log.
func (c *Control) Apply(b *storage.Batch, e replication.Entry) ([]any, error) {
	entry := catalog.Entry{Index: e.Index, Stamp: policy.Time(e.Stamp), Commands: make([]catalog.Command, len(e.Commands))}
	for i, raw := range e.Commands {
		cmd, err := logcodec.DecodeCatalog(raw)
		if err != nil {
			return nil, fmt.Errorf("command %d: %w", i, err)
		}
		entry.Commands[i] = cmd
		switch cmd.(type) {
		case *catalog.ApplyDestination, *catalog.DeleteDestination:
			c.touched = true
		}
	}
	results, err := catalog.Apply(b, &entry)
	if err != nil {
		return nil, err
	}
	out := make([]any, len(results))
	for i := range results {
		out[i] = &results[i]
		if r := &results[i]; r.Changed && r.Version.Version > 0 {
			c.pending = append(c.pending, r.Version)
		}
	}
	return out, nil
}

// Committed hands on what was made and wakes what follows the state.
func (c *Control) Committed(applied uint64) {
	trusted := c.trusted()
	if trusted {
		for _, v := range c.pending {
			c.made(v)
		}
	}
	if c.touched && !(trusted && c.trusted()) { // asked again, since a quarantine may have begun meanwhile
		if c.Ref.Quarantined() {
			c.see(applied)
		}
		c.replaced()
	}
	c.pending, c.touched = c.pending[:0], false
	wait.Signal(c.Changed)
}

// Installed wakes what follows the state. It does not tell which versions it brought.
func (c *Control) Installed(uint64) {
	c.pending = c.pending[:0]
	c.replaced()
	wait.Signal(c.Changed)
}

// Led and Deposed follow the group's leadership.
func (c *Control) Led(term uint64) {
	c.Ref.Term.Store(term)
	c.took(term)
}

// Deposed ends the leadership.
func (c *Control) Deposed() {
	c.Ref.Term.Store(0)
	c.lost()
}

// Do proposes one command at the leader and returns its verdict once this node's own state shows it.
func (c *Control) Do(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	b, err := logcodec.AppendCatalog(nil, cmd)
	if err != nil {
		return catalog.Result{}, err
	}
	v, index, err := c.Ref.Do(ctx, replication.Engine, b)
	if err != nil {
		return catalog.Result{}, err
	}
	r := *v.(*catalog.Result)
	if r.Err != nil {
		return r, r.Err
	}
	bounded, cancel := context.WithTimeout(ctx, RefreshWait)
	defer cancel()
	if err := c.await(bounded, index); err != nil {
		return r, fmt.Errorf("%w: it is recorded, and this node has not seen it yet: %w", replication.ErrMaybeAccepted, err)
	}
	if r.Version.Version > 0 && c.Ref.Quarantined() {
		c.made(r.Version) // the caller's next submit must find it, and the local replica was not waited for
	}
	return r, nil
}

// RefreshWait bounds the wait for this node to catch up with the control group's leader.
const RefreshWait = 5 * time.Second

// Refresh returns once this node's state holds everything that was acknowledged anywhere before the call.
func (c *Control) Refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, RefreshWait)
	defer cancel()
	index, err := c.Ref.ReadIndex(ctx)
	if err != nil {
		return err
	}
	return c.await(ctx, index)
}

// catchUpWait bounds CatchUp.
const catchUpWait = time.Second

// CatchUp brings this node's state up to date for a read, so that what was applied through another node is seen here. Where no leader answers in
// time the read shows what this node has.
func (c *Control) CatchUp(ctx context.Context) {
	if c.Ref.Leads() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	if index, err := c.Ref.TryReadIndex(ctx); err == nil {
		_ = c.await(ctx, index) // an old answer is better than none, and this call makes no promise
	}
}

// FollowEvery is how often a node compares itself with the control group's state even when nothing was applied.
const FollowEvery = time.Second
