package lockout

import (
	"context"
	"fmt"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func (l *lockOut) status(ctx context.Context, c *client.Client) (*sealanev1.Cluster, error) {
	resp, err := l.a.Invoke(ctx, c.Cluster().GetCluster, &sealanev1.GetClusterRequest{})
	return resp.GetCluster(), err
}

// memberIn returns the current member with the lost node's ID, or nil.
func (l *lockOut) memberIn(cluster *sealanev1.Cluster) *sealanev1.Node {
	for _, n := range cluster.GetNodes() {
		if n.GetId() == l.node && n.GetState() != sealanev1.NodeState_REMOVED {
			return n
		}
	}
	return nil
}

// checkCluster refuses a lock-out that would leave the lost host some access. It returns the lost node if that must
// still be removed.
func (l *lockOut) checkCluster(ctx context.Context, c *client.Client) (*sealanev1.Node, error) {
	cluster, err := l.status(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, f := range cluster.GetFindings() {
		// A node does not list the API keys in other nodes' principals files. If the files differ, a key with the role
		// cluster could be missed. A node of release 0.14 does not say which settings differ.
		which := f.GetSettings()
		if f.GetKind() == "access_differs" && (len(which) == 0 || slices.Contains(which, "auth-config")) {
			return nil, fmt.Errorf("%s; give every node the same auth.yaml, and run this again",
				cli.Printable(f.GetCause()))
		}
	}
	member := l.memberIn(cluster)
	known := slices.ContainsFunc(cluster.GetNodes(), func(n *sealanev1.Node) bool { return n.GetId() == l.node })
	switch {
	case !known && !l.replaced:
		return nil, &cli.UsageError{Err: fmt.Errorf("the cluster has no node %.64q", l.node),
			Try: "`sealane cluster status` shows the nodes; for a host from before a restore, add --replaced"}
	case member == nil:
		return nil, nil
	case !l.replaced && (!member.GetReachable() || l.dryRun):
		return member, nil
	}
	return nil, l.checkReplaced(ctx, c)
}

// checkReplaced checks a member that has the lost node's ID but will not be removed. That member will receive the new
// cluster keys, so it must be a replacement of the lost node, not the lost node itself.
func (l *lockOut) checkReplaced(ctx context.Context, c *client.Client) error {
	removed, err := l.wasRemovedBefore(ctx, c)
	const answers = "node %s has answered in the last seconds: " +
		"stop it or block its host in the firewall, and run this again"
	switch {
	case err != nil || removed && l.replaced:
		return err
	case l.replaced:
		return cli.Usagef("replaced is set, but no removal of %s is on record, so its host would get the new keys",
			l.node)
	case removed:
		return fmt.Errorf(answers+"; if you mean the earlier node with that ID, add --replaced", l.node)
	}
	return fmt.Errorf(answers, l.node)
}

func (l *lockOut) wasRemovedBefore(ctx context.Context, c *client.Client) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, l.a.Timeout)
	defer cancel()
	request := &sealanev1.ListOperationsRequest{Kind: "remove_node", State: sealanev1.OperationState_COMPLETED}
	ofNode := func(o *sealanev1.Operation) bool { return o.GetRemoveNode().GetNodeId() == l.node }
	for page, err := range l.a.Pages(ctx, c.Control().ListOperations, request) {
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(page.GetOperations(), ofNode) {
			return true, nil
		}
	}
	return false, nil
}
