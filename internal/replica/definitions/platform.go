package definitions

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// platformKey is the cache key of the platform's definition. No other cache key has an empty name.
var platformKey objectName

// Platform is the newest version of the platform's definition, or an empty one with version 0. It is shared and must
// not be changed.
type Platform struct {
	catalog.Platform
	Settings *sealanev1.Platform
	// Defaults is the platform's endpoint_defaults, encoded as catalog.Destination stores them.
	Defaults []byte

	types   map[string]*sealanev1.CatalogEventType
	names   []string
	nearest nearestTypes

	templates        map[string]string
	versions         map[string][]string
	attributes       []string
	nearestAttribute nearestTypes
}

// DefaultDeletionGrace is the deletion_grace of a platform that has not written one.
const DefaultDeletionGrace = 7 * 24 * time.Hour

// DeletionGrace returns how long a deleted namespace can be restored under a platform's settings.
func DeletionGrace(settings *sealanev1.Platform) time.Duration {
	if written := settings.GetDeletionGrace(); written != nil {
		return written.AsDuration()
	}
	return DefaultDeletionGrace
}

// HTTPSOnly reports whether the endpoints of a namespace need https.
func (p *Platform) HTTPSOnly(namespace string) bool {
	if written := p.Settings.HttpsOnly; written != nil {
		return *written
	}
	return namespace != catalog.DefaultNamespace
}

// Platform returns the platform's definition from this node's control state.
func (c *Cache) Platform() (*Platform, error) {
	d, err := c.get(platformKey, func() (*Definition, error) {
		stored, _, err := catalog.GetPlatform(c.groups.ControlState(), 0)
		if err != nil {
			return nil, err
		}
		p, err := DecodePlatform(stored)
		return &Definition{platform: p}, err
	})
	if err != nil {
		return nil, err
	}
	return d.platform, nil
}

// DecodePlatform decodes a stored version of the platform's definition.
func DecodePlatform(stored catalog.Platform) (p *Platform, err error) {
	p = &Platform{Platform: stored, Settings: &sealanev1.Platform{}, types: map[string]*sealanev1.CatalogEventType{}}
	if err := proto.Unmarshal(stored.Spec, p.Settings); err != nil {
		return nil, fmt.Errorf("%w: the platform's definition: %w", catalog.ErrCorrupt, err)
	}
	for _, t := range p.Settings.GetEventTypes() {
		p.types[t.GetName()] = t
		p.names = append(p.names, t.GetName())
	}
	for _, a := range p.Settings.GetAttributes() {
		p.attributes = append(p.attributes, a.GetName())
	}
	p.versions = VersionsIn(p.Settings.GetEventTypes())
	p.templates = ChatTemplates(p.Settings.GetEventTypes())
	p.Defaults, err = proto.MarshalOptions{Deterministic: true}.Marshal(p.Settings.GetEndpointDefaults())
	return p, err
}

// audience summarizes the subscriptions of a stream, for the warnings about event types.
type audience struct {
	endpoints bool // at least one subscription belongs to an endpoint
	allFilter bool // there are subscriptions, and all of them filter by event type
}

// audienceOf summarizes a stream's subscriptions. After a read error it returns an empty audience, which at worst
// suppresses a warning.
func (c *Cache) audienceOf(namespace, streamKey string) (a audience) {
	state := c.groups.ControlState()
	keys, _ := catalog.SubscriptionsOf(state, namespace, streamKey)
	a.allFilter = len(keys) > 0
	for _, key := range keys {
		v, _, errRead := catalog.Newest(state, namespace, key)
		d, err := c.Decode(v)
		if cmp.Or(errRead, err) != nil || d.Subscription == nil {
			return audience{}
		}
		a.endpoints = a.endpoints || d.Subscription.Owned
		a.allFilter = a.allFilter && len(d.Options.GetEventTypes()) > 0
	}
	return a
}

// forCustomers reports whether the platform's catalog of event types applies to a stream. The default namespace also
// holds a company's internal queues, so there the catalog applies only to streams that have an endpoint.
func (d *Definition) forCustomers() bool {
	return d.platform != nil && (d.Namespace != catalog.DefaultNamespace || d.audience().endpoints)
}

// EventType looks up an event type that a stream's endpoints can subscribe to, first in the platform's catalog and then
// among the stream's own types. It returns nil for an unknown type.
func (d *Definition) EventType(name string) *sealanev1.CatalogEventType {
	if d.platform != nil && d.platform.types[name] != nil {
		return d.platform.types[name]
	}
	for _, t := range d.Stream.EventTypes {
		if t.Name == name {
			return &sealanev1.CatalogEventType{Name: name}
		}
	}
	return nil
}

func namesOf(types []stream.EventType) (names []string) {
	for _, t := range types {
		names = append(names, t.Name)
	}
	return names
}
