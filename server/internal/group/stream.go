package group

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/shard"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Definition is the newest version of a stream or a subscription, decoded. It is shared and must not be changed.
type Definition struct {
	catalog.Version
	Shards       []*Shard // by partition
	Stream       *stream.Stream
	Subscription *stream.Subscription
	Options      *sealanev1.Subscription // resolved
}

// Part names one of its partitions or cursors.
func (d *Definition) Part(partition uint32) shard.Part {
	return shard.Part{Namespace: d.Namespace, Key: d.Spec.Name, Partition: partition}
}

type objectName struct {
	object          catalog.Object
	namespace, name string
}

// definitionCache holds the definitions that this node was asked for, until the control group changes them.
type definitionCache struct {
	mu      sync.RWMutex
	m       map[objectName]*Definition
	changes int
}

// forget drops what a new version outdates; with nil, everything.
func (c *definitionCache) forget(v *catalog.Version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changes++; v == nil || v.Deleted && stream.IsStream(v.Spec.Name) {
		clear(c.m)
		return
	}
	delete(c.m, objectName{catalog.ObjectOf(v.Spec.Name), v.Namespace, stream.Name(v.Spec.Name)})
}

// Definition finds a stream or subscription by name. As for a destination, a miss is checked with the leader.
func (gs *Set) Definition(ctx context.Context, o catalog.Object, namespace, name string) (*Definition, error) {
	l := gs.NewLookup()
	return l.Definition(ctx, o, namespace, name)
}

// Definition is [Set.Definition] for one item of the request.
func (l *Lookup) Definition(ctx context.Context, o catalog.Object, namespace, name string) (*Definition, error) {
	c, key := &l.groups.definitions, objectName{o, namespace, name}
	c.mu.RLock()
	d, changes := c.m[key], c.changes
	c.mu.RUnlock()
	if d != nil {
		return d, nil
	}
	n, err := l.named(ctx, key)
	if err != nil || !n.Live {
		return nil, cmp.Or(err, key.notFound())
	}
	v, _, err := catalog.Newest(l.groups.Control.State, namespace, n.Key)
	if err != nil || v.Deleted {
		return nil, cmp.Or(err, key.notFound())
	}
	if d, err = l.groups.decodeDefinition(v); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.m == nil || len(c.m) >= cachedDestinations {
		c.m = map[objectName]*Definition{}
	}
	if c.changes == changes { // otherwise it may have been replaced since it was read
		c.m[key] = d
	}
	return d, nil
}

func (l *Lookup) named(ctx context.Context, k objectName) (catalog.Named, error) {
	if !catalog.ValidName(k.name) {
		return catalog.Named{}, apierr.Invalid(k.field(), "is %.64q, want [a-z0-9][a-z0-9._-]{0,62}", k.name)
	}
	control := l.groups.Control
	n, err := k.object.Lookup(control.State, k.namespace, k.name)
	if err == nil && !n.Live && !control.Ref.Leads() {
		if err = l.refresh(ctx); err == nil {
			return k.object.Lookup(control.State, k.namespace, k.name)
		}
	}
	return n, err
}

func (k objectName) field() string {
	if k.object == catalog.Streams {
		return "stream"
	}
	return "subscription"
}

func (k objectName) notFound() error {
	key := stream.Key(k.name, 1)
	if k.object == catalog.Subscriptions {
		key += k.name
	}
	return shard.Part{Key: key}.NotFound()
}

func (gs *Set) decodeDefinition(v catalog.Version) (d *Definition, err error) {
	d = &Definition{Version: v}
	target, err := v.Spec.AdapterTarget()
	if err != nil {
		return nil, err
	}
	for partition := range v.Spec.Lane.Spread {
		d.Shards = append(d.Shards, gs.ShardOfSlot(v.Namespace, v.Spec.Name, partition))
	}
	if stream.IsStream(v.Spec.Name) {
		d.Stream, err = stream.Decode[stream.Stream](target.Spec)
		return d, err
	}
	d.Subscription, err = stream.Decode[stream.Subscription](target.Spec)
	d.Options = &sealanev1.Subscription{}
	return d, cmp.Or(err, proto.Unmarshal(d.Subscription.Options, d.Options))
}

// LastKey returns the key of the stream or subscription that has a name, or had it last.
func (gs *Set) LastKey(ctx context.Context, o catalog.Object, namespace, name string) (string, error) {
	gs.Control.CatchUp(ctx)
	l, key := gs.NewLookup(), objectName{o, namespace, name}
	n, err := l.named(ctx, key)
	if err == nil && n.Key == "" {
		err = key.notFound()
	}
	return n.Key, err
}

// DeadLetterScope is a filter that selects dead letters by at most one of these.
type DeadLetterScope interface {
	GetDestination() string
	GetSubscription() string
	GetStream() string
}

// ScopeOf returns the destination name that the shards select a filter's dead letters by.
func (gs *Set) ScopeOf(ctx context.Context, namespace string, f DeadLetterScope) (string, error) {
	const view = ":" + stream.DeadLetterView
	destination, subscription, of := f.GetDestination(), f.GetSubscription(), f.GetStream()
	switch one := cmp.Or(destination, subscription, of); {
	case one != destination+subscription+of:
		return "", apierr.Invalid("destination", "excludes subscription and stream, which also exclude each other")
	case subscription != "":
		if d, err := gs.Definition(ctx, catalog.Subscriptions, namespace, subscription); err == nil && d.Subscription.Type == stream.Push {
			return "", apierr.Invalid("subscription", "is of type push: its dead letters are those of destination %q", d.Subscription.Destination)
		}
		return gs.LastKey(ctx, catalog.Subscriptions, namespace, subscription)
	case of != "" || strings.HasSuffix(destination, view):
		return gs.LastKey(ctx, catalog.Streams, namespace, strings.TrimSuffix(one, view))
	}
	return destination, nil
}

// Namesake is a remark for the error about an unknown destination, if a stream or subscription has its name.
func (gs *Set) Namesake(namespace, name string) string {
	if n, err := catalog.Streams.Lookup(gs.ControlState(), namespace, name); err == nil && n.Live {
		return "; a stream has that name, and takes publishes"
	}
	if n, err := catalog.Subscriptions.Lookup(gs.ControlState(), namespace, name); err == nil && n.Live {
		return fmt.Sprintf("; a subscription has that name, and the lane of a consumer group is written %q", n.Key)
	}
	return ""
}
