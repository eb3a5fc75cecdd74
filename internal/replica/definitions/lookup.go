package definitions

import (
	"context"
	"fmt"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
)

// Lookup finds the definitions that one request names. It catches up with the control group's leader at most once,
// however many names are unknown. After that, this node has every definition that was acknowledged before the request
// arrived.
type Lookup struct {
	cache  *Cache
	asked  bool
	err    error // the error from catching up with the control group's leader, if that failed
	failed map[objectName]error
}

// NewLookup begins the lookups of a request that has been received completely.
func (c *Cache) NewLookup() Lookup { return Lookup{cache: c} }

// NewLocalLookup begins lookups that never wait for the leader, and so may miss the newest definitions.
func (c *Cache) NewLocalLookup() Lookup { return Lookup{cache: c, asked: true} }

// get returns a cached definition, or reads it. A name that has failed keeps failing for the rest of the request. The
// definition may arrive at any moment, and later items of an ordering key would then pass the one that was refused.
func (l *Lookup) get(name objectName, read func() (*Definition, error)) (*Definition, error) {
	if err := l.failed[name]; err != nil {
		return nil, err
	}
	d, err := l.cache.get(name, read)
	if err == nil {
		return d, nil
	}
	if l.failed == nil {
		l.failed = map[objectName]error{}
	}
	l.failed[name] = err
	return nil, err
}

// Refresh catches up with the control group's leader, or returns the result of the request's earlier try.
func (l *Lookup) Refresh(ctx context.Context) error {
	if !l.asked {
		l.asked = true
		l.err = l.cache.groups.Control.Refresh(ctx)
	}
	return l.err
}

// Destination returns the newest version of a destination.
func (c *Cache) Destination(ctx context.Context, namespace, name string) (catalog.Version, error) {
	l := c.NewLookup()
	return l.Destination(ctx, namespace, name)
}

// Destination is [Cache.Destination] for one item of the request.
func (l *Lookup) Destination(ctx context.Context, namespace, name string) (catalog.Version, error) {
	d, err := l.get(objectName{destinations, namespace, name}, func() (*Definition, error) {
		return l.readDestination(ctx, namespace, name)
	})
	if err != nil {
		return catalog.Version{}, err
	}
	return d.Version, nil
}

func (l *Lookup) readDestination(ctx context.Context, namespace, name string) (*Definition, error) {
	control := l.cache.groups.Control
	v, ok, err := catalog.Newest(control.State, namespace, name)
	if err == nil && (!ok || v.Deleted) && !control.Ref.Leads() {
		if err = l.Refresh(ctx); err == nil {
			v, ok, err = catalog.Newest(control.State, namespace, name)
		}
	}
	if err != nil {
		return nil, err
	}
	if !ok || v.Deleted {
		return nil, fmt.Errorf("%w: %q in namespace %q%s", apierr.ErrDestinationNotFound, name, namespace,
			l.cache.Namesake(namespace, name))
	}
	return &Definition{Version: v}, nil
}

// Definition returns the newest version of a stream or subscription.
func (c *Cache) Definition(ctx context.Context, o catalog.Object, namespace, name string) (*Definition, error) {
	l := c.NewLookup()
	return l.Definition(ctx, o, namespace, name)
}

// Definition is [Cache.Definition] for one item of the request.
func (l *Lookup) Definition(ctx context.Context, o catalog.Object, namespace, name string) (*Definition, error) {
	key := objectName{o, namespace, name}
	return l.get(key, func() (*Definition, error) { return l.readDefinition(ctx, key) })
}
