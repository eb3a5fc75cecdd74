package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// The event types of notifications.
const (
	DestinationFailing   = "destination.failing"
	DestinationRecovered = "destination.recovered"
	DestinationDisabled  = "destination.disabled"
	MessagesFailed       = "messages.failed"
	// The next three types report changes that a customer has made in the portal.
	DestinationCreated = "destination.created"
	DestinationUpdated = "destination.updated"
	DestinationDeleted = "destination.deleted"
	// QuotaExceeded means that a quota has refused something. Its Cause is the limit, and its Destination is
	// "_namespace".
	QuotaExceeded = "quota.exceeded"
	// ClusterFindings lists the cluster's current problems and warnings; see ParseFindings. Its Destination is
	// "_cluster".
	ClusterFindings = "cluster.findings"
	// ClusterMemberJoined means that a node has joined the cluster.
	ClusterMemberJoined = "cluster.member_joined"
)

// Notification is an entry of a stream that has notifications turned on. Later releases may add fields and types.
type Notification struct {
	ID              string            `json:"id"` // the same in every stream that receives it
	Type            string            `json:"type"`
	Time            time.Time         `json:"time"`
	Namespace       string            `json:"namespace"`
	NamespaceLabels map[string]string `json:"namespace_labels"` // only with notifications: cluster
	Destination     string            `json:"destination"`
	Labels          map[string]string `json:"labels"` // the destination's labels
	// Cause is FAILING or GONE for DestinationDisabled, DELIVERED for DestinationRecovered, and otherwise an error
	// class.
	Cause      string    `json:"cause"`
	Since      time.Time `json:"since,omitzero"` // time of the first failure that the notification reports
	ErrorClass string    `json:"error_class,omitempty"`
	Detail     string    `json:"detail,omitempty"`
	// EventsKeptUntil is when retention_max_age begins to remove the events that wait for a disabled destination.
	EventsKeptUntil time.Time `json:"events_kept_until,omitzero"`
	// Merged counts the earlier notifications that this one replaced while the stream was full or unavailable.
	Merged   uint64          `json:"merged,omitempty"`
	Messages *FailedMessages `json:"messages,omitempty"` // set for MessagesFailed
	Node     string          `json:"node,omitempty"`     // set for ClusterMemberJoined
	Version  uint32          `json:"version,omitempty"`  // the destination version that a portal change made
}

// FailedMessages counts the messages of one lane that have failed since its last such notification.
type FailedMessages struct {
	DeadLettered uint64 `json:"dead_lettered"`
	Expired      uint64 `json:"expired"`
	Uncertain    uint64 `json:"uncertain"` // held until an operator decides
	FirstID      string `json:"first_id"`
}

// ErrNotNotification means that a payload is not that of a notification.
var ErrNotNotification = errors.New("client: not a notification")

// ParseNotification reads the payload of a Delivery, or the body of a webhook that a push subscription has sent.
func ParseNotification(payload []byte) (*Notification, error) {
	n := &Notification{}
	if err := json.Unmarshal(payload, n); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotNotification, err)
	}
	if n.ID == "" || n.Type == "" || n.Destination == "" {
		return nil, fmt.Errorf("%w: id, type or destination is missing", ErrNotNotification)
	}
	return n, nil
}

// Finding is one thing that is wrong with the cluster.
type Finding struct {
	Kind     string    `json:"kind"`
	Severity string    `json:"severity"`       // problem or warning
	Node     string    `json:"node,omitempty"` // the node at fault, if one is
	Since    time.Time `json:"since"`
	Cause    string    `json:"cause"`
	NextStep string    `json:"next_step"`
}

// ParseFindings reads the list in the payload of a ClusterFindings notification. The list is empty once all findings
// have been resolved.
func ParseFindings(payload []byte) ([]Finding, error) {
	var n struct {
		Type     string    `json:"type"`
		Findings []Finding `json:"findings"`
	}
	if err := json.Unmarshal(payload, &n); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotNotification, err)
	}
	if n.Type != ClusterFindings {
		return nil, fmt.Errorf("%w: its type is %q, not %s", ErrNotNotification, n.Type, ClusterFindings)
	}
	return n.Findings, nil
}
