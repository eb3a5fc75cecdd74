package relay

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// wholeCluster is the destination name in notifications about the whole cluster. No real destination can have this
// name.
const wholeCluster = "_cluster"

// notifiedFinding is one finding in a notification.
type notifiedFinding struct {
	Kind     string    `json:"kind"`
	Severity string    `json:"severity"`
	Node     string    `json:"node,omitempty"`
	Since    time.Time `json:"since"`
	Cause    string    `json:"cause"`
	NextStep string    `json:"next_step"`
}

// AnnounceFindings publishes a notification with the cluster's complete list of findings. Each list supersedes the
// earlier lists, so a duplicate does no harm.
func (r *Runner) AnnounceFindings(ctx context.Context, findings []*sealanev1.Finding) error {
	now := time.Now().UTC()
	sum := sha256.Sum256(fmt.Append(nil, wholeCluster, now.UnixNano()))
	n := notification{ID: fmt.Sprintf("ntf_%x", sum[:16]), Type: "cluster.findings", Time: now, Cause: "HEALTHY"}
	for _, f := range findings {
		if f.GetSeverity() == sealanev1.Severity_PROBLEM {
			n.Cause = "DEGRADED"
		}
		n.Findings = append(n.Findings, notifiedFinding{
			Kind: f.GetKind(), Severity: strings.ToLower(f.GetSeverity().String()), Node: f.GetNodeId(),
			Since: f.GetSince().AsTime(), Cause: f.GetCause(), NextStep: f.GetNextStep(),
		})
	}
	return r.announce(ctx, n)
}

// AnnounceMember publishes a notification that a node has joined. Every member calls it with the same record, so all
// produce the same notification ID, and a stream stores the notification only once.
func (r *Runner) AnnounceMember(ctx context.Context, node *catalog.Node) error {
	sum := sha256.Sum256([]byte(wholeCluster + node.Replica))
	return r.announce(ctx, notification{
		ID:    fmt.Sprintf("ntf_%x", sum[:16]),
		Type:  "cluster.member_joined",
		Time:  utc(node.RegisteredAt),
		Cause: "JOINED",
		Node:  node.ID,
	})
}

// announce publishes to the streams that take the cluster's notifications. It fails only if no stream has taken the
// notification, because another try could repeat it in those that have.
func (r *Runner) announce(ctx context.Context, n notification) error {
	if !r.groups.Serves() {
		return apierr.ErrUpgrading
	}
	streams, err := catalog.Listeners(r.groups.ControlState(), "")
	if err != nil || len(streams) == 0 {
		return err
	}
	entry, err := clusterEntry(n)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, offerWithin)
	defer cancel()
	var failures []error
	for _, s := range streams {
		if err := r.appendNotification(ctx, s, entry); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) < len(streams) {
		return nil
	}
	return errors.Join(failures...)
}

func clusterEntry(n notification) (record.StreamEntry, error) {
	n.Destination = wholeCluster
	n.NamespaceLabels = map[string]string{}
	n.Labels = map[string]string{}
	return n.encode(wholeCluster, stream.Attribute{Name: "destination", Value: wholeCluster})
}
