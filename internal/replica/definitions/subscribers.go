package definitions

import (
	"fmt"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
)

// Subscribers counts the subscriptions of all namespaces that get one version of an event and that selects accepts, and
// names the first limit of them. It reads every subscription, and so bypasses the cache.
func (c *Cache) Subscribers(limit int, selects func(*stream.Subscription) bool) (names []string, count int, err error) {
	state := c.groups.ControlState()
	err = catalog.Subscriptions.Scan(state, "", "", func(namespace, key string) (bool, error) {
		v, found, err := catalog.Newest(state, namespace, key)
		if err != nil || !found || v.Deleted { // the state is no snapshot
			return true, err
		}
		s, err := stream.Decode[stream.Subscription](v.Spec.Target.Spec)
		if err != nil || s.Type == stream.EventStore || !selects(s) {
			return true, err
		}
		if s.Destination != "" {
			to, _, err := catalog.Newest(state, namespace, s.Destination)
			if err != nil || PublishesToStream(&to.Spec) {
				return true, err
			}
		}
		kind := "subscription"
		if s.Owned {
			kind = "endpoint"
		}
		if count++; count <= limit {
			names = append(names, fmt.Sprintf("%s %s/%s", kind, namespace, stream.Name(key)))
		}
		return true, nil
	})
	return names, count, err
}
