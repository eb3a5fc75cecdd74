// Package quota enforces a namespace's limits on stored bytes and on messages per second. The control group enforces
// the limits on definitions.
//
// The node that receives a submit or publish decides before anything is proposed, so a refusal costs other namespaces
// nothing. A namespace without these limits costs one cached read, and an idle namespace has no state here. Nothing is
// persisted, so the limits may be exceeded for a few seconds after a restart.
//
// Start with intake.go. rate.go enforces the rate across the cluster, bytes.go measures the stored bytes, and room.go
// frees some before a message is refused.
package quota

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
)

const (
	// shareEvery is how often a node tells the others what it has accepted, while it accepts anything.
	shareEvery = 200 * time.Millisecond
	// idleAfter is how long a namespace's account is kept after its last use, and how often idle accounts are removed.
	idleAfter = time.Minute
)

// Cluster is what an Intake needs of its node.
type Cluster struct {
	// Namespace returns a namespace from this node's current state, or nil.
	Namespace func(name string) (*catalog.Namespace, error)
	// StoredBytes measures one namespace in all shards.
	StoredBytes func(ctx context.Context, namespace string) (uint64, error)
	// MakeRoom removes up to about want bytes that a namespace keeps only while it has room, and returns how many it
	// has freed. It may be nil.
	MakeRoom func(ctx context.Context, namespace string, want uint64) uint64
	// Share sends the numbers of messages that this node has accepted, by namespace, to Intake.Shared on every other
	// node that can be reached. It does not wait for those nodes.
	Share func(ctx context.Context, accepted map[string]uint64)
	// Refused is called for every refusal, and must not block. It may be nil.
	Refused func(namespace string, err error)
	// Go runs a function that the node waits for when it stops.
	Go func(func())
}

// Intake decides whether the quota of a namespace has room for a message.
type Intake struct {
	ctx     context.Context
	cluster Cluster
	wake    chan struct{} // wakes Run for counts to report or a first namespace to track; capacity 1

	mu       sync.Mutex
	accounts map[string]*account
	unshared map[string]uint64
}

// account holds this node's view of one namespace's message rate and stored bytes.
type account struct {
	created uint64 // the namespace's CreatedIndex, which tells it from a later namespace of the same name
	used    time.Time
	rate    rate
	bytes   storedBytes
}

// New returns the intake of a node that runs until ctx ends. The caller starts Run.
func New(ctx context.Context, c Cluster) *Intake {
	return &Intake{
		ctx:      ctx,
		cluster:  c,
		wake:     make(chan struct{}, 1),
		accounts: map[string]*account{},
		unshared: map[string]uint64{},
	}
}

// limited returns a namespace if it limits stored bytes or the message rate, and otherwise nil. A read error is ignored
// here, because the lookup of the destination reads the same state and reports it.
func (in *Intake) limited(name string) *catalog.Namespace {
	if name == catalog.DefaultNamespace {
		return nil
	}
	n, _ := in.cluster.Namespace(name)
	if n == nil || !n.Quota.StoredBytes.Set && !n.Quota.MessagesPerSecond.Set {
		return nil
	}
	return n
}

// account returns a namespace's account, which it creates if necessary, with its rate brought up to now. The caller
// must hold in.mu.
func (in *Intake) account(n *catalog.Namespace, now time.Time) *account {
	a := in.accounts[n.Name]
	if a == nil || a.created != n.CreatedIndex {
		a = &account{created: n.CreatedIndex}
		if len(in.accounts) == 0 {
			wait.Signal(in.wake)
		}
		in.accounts[n.Name] = a
	}
	a.used = now
	a.rate.advance(now, n.Quota.MessagesPerSecond.Max)
	return a
}

// Admit counts a message of so many stored bytes against the quota of its namespace, or returns catalog.ErrQuota.
func (in *Intake) Admit(ctx context.Context, namespace string, bytes uint64) error {
	n := in.limited(namespace)
	if n == nil {
		return nil
	}
	if n.Quota.StoredBytes.Set {
		in.awaitMeasurement(ctx, n)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.awaitRoom(ctx, n)
	now := time.Now()
	a := in.account(n, now)
	if err := in.refusal(a, n, now); err != nil {
		return err
	}
	a.bytes.added += bytes
	if n.Quota.MessagesPerSecond.Set {
		a.rate.take(now, 1)
		if len(in.unshared) == 0 {
			wait.Signal(in.wake)
		}
		in.unshared[namespace]++
	}
	return nil
}

// Refusal returns the quota error with which Admit would refuse any message of the namespace, if that is known without
// waiting. It lets a request be refused before its body takes memory.
func (in *Intake) Refusal(namespace string) error {
	n := in.limited(namespace)
	if n == nil {
		return nil
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	now := time.Now()
	a := in.account(n, now)
	if n.Quota.StoredBytes.Set {
		in.measureIfDue(n.Name, &a.bytes, now)
		if in.makeRoomIfDue(n, &a.bytes, now) != nil {
			return nil
		}
	}
	return in.refusal(a, n, now)
}

// Room returns the Refusal of a namespace, or else how many messages its rate allows now, up to most.
func (in *Intake) Room(namespace string, most uint64) (uint64, error) {
	n := in.limited(namespace)
	if err := in.Refusal(namespace); err != nil || n == nil || !n.Quota.MessagesPerSecond.Set {
		return most, err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	limit := n.Quota.MessagesPerSecond.Max
	return min(limit-min(in.account(n, time.Now()).rate.use(), limit), most), nil
}

func (in *Intake) refusal(a *account, n *catalog.Namespace, now time.Time) error {
	err := a.refusal(n, now)
	if err != nil && in.cluster.Refused != nil {
		in.cluster.Refused(n.Name, err)
	}
	return err
}

func (a *account) refusal(n *catalog.Namespace, now time.Time) error {
	limit := n.Quota.StoredBytes
	use := a.bytes.use()
	// A stale measurement of the stored bytes is no ground to refuse a message, since data may have been removed since.
	// A limit of 0 refuses every message, so it needs no measurement.
	if limit.Set && use >= limit.Max && (a.bytes.trusted(now) || limit.Max == 0) {
		return n.Exceeded(catalog.ResourceStoredBytes, use)
	}
	if limit := n.Quota.MessagesPerSecond; limit.Set && a.rate.level+1 > float64(limit.Max) {
		return n.Exceeded(catalog.ResourceMessagesPerSecond, a.rate.use())
	}
	return nil
}

// Run reports this node's accepted messages to the other nodes and forgets idle accounts, until the node stops. It uses
// no timer while there are no accounts.
func (in *Intake) Run() {
	var prune <-chan time.Time
	for {
		select {
		case <-in.ctx.Done():
			return
		case <-prune:
			prune = nil
			in.forgetIdle()
		case <-in.wake:
			if wait.Pause(in.ctx, shareEvery) != nil {
				return
			}
		}
		accepted, accounts := in.takeUnshared()
		if len(accepted) > 0 {
			in.cluster.Share(in.ctx, accepted)
		}
		if prune == nil && accounts > 0 {
			prune = time.After(idleAfter)
		}
	}
}

func (in *Intake) takeUnshared() (accepted map[string]uint64, accounts int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	accepted = in.unshared
	in.unshared = map[string]uint64{}
	return accepted, len(in.accounts)
}

func (in *Intake) forgetIdle() {
	in.mu.Lock()
	defer in.mu.Unlock()
	maps.DeleteFunc(in.accounts, func(_ string, a *account) bool { return time.Since(a.used) >= idleAfter })
}
