package group

import (
	"context"
	"fmt"
	"sync"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/server/internal/apierr"
)

type destinationName struct{ namespace, name string }

// destinationCache holds the newest version of destinations this node was asked for. It is filled from the control group's state and
// refreshed by every apply and delete on this node.
type destinationCache struct {
	mu     sync.RWMutex
	m      map[destinationName]catalog.Version
	clears int
}

func (c *destinationCache) get(k destinationName) (catalog.Version, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	v, ok := c.m[k]
	return v, ok
}

func (c *destinationCache) put(v catalog.Version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keep(v)
}

func (c *destinationCache) keep(v catalog.Version) {
	k := destinationName{v.Namespace, v.Spec.Name}
	if old, ok := c.m[k]; ok && old.Version > v.Version {
		return
	}
	if c.m == nil || len(c.m) >= cachedDestinations {
		c.m = make(map[destinationName]catalog.Version)
	}
	c.m[k] = v
}

// clear forgets everything: there may be newer versions.
func (c *destinationCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.m = nil
	c.clears++
}

func (c *destinationCache) cleared() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.clears
}

// putRead keeps what was read, unless everything was forgotten since: then it may have been replaced.
func (c *destinationCache) putRead(v catalog.Version, clears int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clears == clears {
		c.keep(v)
	}
}

const cachedDestinations = 1 << 16

// Destination returns the newest version of a destination. A miss is checked against the control group's leader before it is an error, so that
// apply on one node and submit on another work.
func (gs *Set) Destination(ctx context.Context, namespace, name string) (catalog.Version, error) {
	l := gs.NewLookup()
	return l.Destination(ctx, namespace, name)
}

// Lookup finds the destinations of one request. It asks the leader at most once, however many are unknown: after that
// this node has everything that was acknowledged before the request arrived.
type Lookup struct {
	groups *Set
	asked  bool
	err    error // of asking the leader
}

// NewLookup begins the lookups of a request that has been received completely.
func (gs *Set) NewLookup() Lookup { return Lookup{groups: gs} }

func (l *Lookup) refresh(ctx context.Context) error {
	if !l.asked {
		l.asked, l.err = true, l.groups.Control.Refresh(ctx)
	}
	return l.err
}

// Destination is [Set.Destination] for one item of the request.
func (l *Lookup) Destination(ctx context.Context, namespace, name string) (catalog.Version, error) {
	gs := l.groups
	if v, ok := gs.destinations.get(destinationName{namespace, name}); ok && !v.Deleted {
		return v, nil
	}
	clears := gs.destinations.cleared()
	v, ok, err := catalog.Newest(gs.Control.State, namespace, name)
	if err == nil && (!ok || v.Deleted) && !gs.Control.Ref.Leads() {
		if err = l.refresh(ctx); err == nil {
			v, ok, err = catalog.Newest(gs.Control.State, namespace, name)
		}
	}
	if err != nil {
		return catalog.Version{}, err
	}
	if !ok || v.Deleted {
		return catalog.Version{}, fmt.Errorf("%w: %q%s", apierr.ErrDestinationNotFound, name, gs.Namesake(namespace, name))
	}
	gs.destinations.putRead(v, clears)
	return v, nil
}
