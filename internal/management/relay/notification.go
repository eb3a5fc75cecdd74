package relay

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// notification is the JSON payload of an entry in a notification stream. Its format is public: see
// docs/reference/notifications.md and client.Notification.
type notification struct {
	ID              string            `json:"id"`
	Type            string            `json:"type"`
	Time            time.Time         `json:"time"`
	Namespace       string            `json:"namespace"`
	NamespaceLabels map[string]string `json:"namespace_labels"`
	Destination     string            `json:"destination"`
	Labels          map[string]string `json:"labels"`
	Cause           string            `json:"cause"`
	Since           time.Time         `json:"since,omitzero"`
	ErrorClass      string            `json:"error_class,omitempty"`
	Detail          string            `json:"detail,omitempty"`
	EventsKeptUntil time.Time         `json:"events_kept_until,omitzero"`
	Merged          uint64            `json:"merged,omitempty"`
	Messages        *failedMessages   `json:"messages,omitempty"`
	Node            string            `json:"node,omitempty"`
	Version         uint64            `json:"version,omitempty"`
	Findings        []notifiedFinding `json:"findings,omitempty"`
}

type failedMessages struct {
	DeadLettered uint64 `json:"dead_lettered"`
	Expired      uint64 `json:"expired"`
	Uncertain    uint64 `json:"uncertain"`
	FirstID      string `json:"first_id"`
}

// laneNotification builds the payload of a lane's pending notification. The ID is a hash of the lane's name and the
// time, not a counter, so that it stays the same after a failover and is not reused after a restore.
func laneNotification(l *record.LaneRecord, owed *record.Notification) notification {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d", l.Namespace, l.Destination, l.Slot, owed.At))
	n := notification{
		ID: fmt.Sprintf("ntf_%x", sum[:16]), Time: utc(owed.At), Namespace: l.Namespace, Destination: l.Destination,
		Since: utc(owed.Since), ErrorClass: owed.ErrorClass, Detail: owed.Detail, Merged: owed.Merged,
	}
	if n.ErrorClass == egress.ClassPrivate {
		// A portal user may receive this notification, and must not learn what a private name resolves to.
		n.Detail = "address is not permitted"
	}
	n.describe(owed)
	return n
}

// entry encodes a notification as a stream entry, with the current labels of its destination. Only the cluster's
// audience gets those of the namespace, because they are the platform's private notes about a customer.
func (n notification) entry(control catalog.Reader, to record.Audience) (record.StreamEntry, error) {
	n.NamespaceLabels = map[string]string{}
	n.Labels = map[string]string{}
	if err := n.addLabels(control); err != nil {
		return record.StreamEntry{}, err
	}
	if to != record.AudienceCluster {
		clear(n.NamespaceLabels)
	}
	return n.encode(n.Namespace+"/"+n.Destination,
		stream.Attribute{Name: "destination", Value: n.Destination},
		stream.Attribute{Name: "namespace", Value: n.Namespace})
}

func (n notification) encode(orderingKey string, attributes ...stream.Attribute) (record.StreamEntry, error) {
	payload, err := json.Marshal(n)
	return record.StreamEntry{
		Labels:      stream.Labels{EventType: n.Type, Origin: record.NotificationOrigin, Attributes: attributes},
		OrderingKey: orderingKey, IdempotencyKey: n.ID, ContentType: "application/json",
		Payload: payload, PayloadHash: sha256.Sum256(payload),
	}, err
}

func (n *notification) describe(owed *record.Notification) {
	switch f := owed.Failed; {
	case owed.OfMessages():
		n.Type = "messages.failed"
		n.Cause = cmp.Or(owed.ErrorClass, "NOT_SENT")
		n.Messages = &failedMessages{
			DeadLettered: f.DeadLettered,
			Expired:      f.Expired,
			Uncertain:    f.Uncertain,
			FirstID:      f.First.String(),
		}
	case owed.Condition == lane.Disabled:
		n.Type = "destination.disabled"
		n.Cause = owed.Cause.String()
	case owed.Condition == lane.Failing:
		n.Type = "destination.failing"
		n.Cause = owed.ErrorClass
	default:
		n.Type = "destination.recovered"
		n.Cause = "DELIVERED"
	}
}

func (n *notification) addLabels(control catalog.Reader) error {
	namespace, _, errNamespace := catalog.GetNamespace(control, n.Namespace)
	destination, _, err := catalog.Newest(control, n.Namespace, n.Destination)
	maps.Copy(n.NamespaceLabels, namespace.Labels.Map())
	maps.Copy(n.Labels, destination.Spec.Labels.Map())
	return cmp.Or(errNamespace, err)
}

func utc(t policy.Time) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(t)).UTC()
}
