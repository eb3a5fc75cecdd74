package calls

import (
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testnode"
)

// Without a fault, each of these answers is a bug.
var (
	bugCodes    = []codes.Code{codes.Internal, codes.Unknown, codes.DataLoss, codes.Unimplemented}
	bugReasons  = []string{client.ReasonInvalidCommand, client.ReasonShardFailed}
	bugFindings = []string{"shard_failed", "internal_error", "replica_stopped", "replica_quarantined", "replicas_differ", "storage_damaged"}
)

// watchNodes fails the run when a node stops by itself.
func (r *run) watchNodes() {
	for id, node := range r.cluster.Nodes() {
		r.background.Go(func() {
			select {
			case <-r.ctx.Done():
			case err := <-node.Failed():
				if id != nodeIDs[0] || !r.removing.Load() {
					r.fail("%s has stopped: %v", id, err)
				}
			}
		})
	}
}

// checkAnswers runs after each call. It also sees the errors of a batch's items and of an operation's shards.
func (r *run) checkAnswers(x *exchange) {
	for _, failure := range append(statusesIn(x.responses), status.Convert(x.err).Proto()) {
		s := status.FromProto(failure)
		if reason := reasonOf(s); slices.Contains(bugCodes, s.Code()) || slices.Contains(bugReasons, reason) {
			r.fail("%s answers %s, %s: %s", x, s.Code(), reason, s.Message())
		}
	}
	response, _ := x.last().(*sealanev1.GetClusterResponse)
	for _, finding := range response.GetCluster().GetFindings() {
		if slices.Contains(bugFindings, finding.GetKind()) {
			r.fail("%s has the finding %v", x.node, finding)
		}
	}
}

func reasonOf(s *status.Status) string {
	for _, detail := range s.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}
	return ""
}

// statusesIn returns the errors that responses contain, at any depth.
func statusesIn(responses []proto.Message) (found []*statuspb.Status) {
	var search func(m protoreflect.Message)
	search = func(m protoreflect.Message) {
		if failure, ok := m.Interface().(*statuspb.Status); ok {
			found = append(found, failure)
			return
		}
		for field, value := range m.Range {
			switch {
			case field.Message() == nil, field.IsMap():
			case field.IsList():
				for i := range value.List().Len() {
					search(value.List().Get(i).Message())
				}
			default:
				search(value.Message())
			}
		}
	}
	for _, response := range responses {
		search(response.ProtoReflect())
	}
	return found
}

// checkRound runs after each round, when the random calls have ended and the workers still poll.
func (r *run) checkRound(began time.Time) {
	r.undoMaintenance()
	r.await("the cluster is healthy", r.healthy)
	r.checkGroups(began)
}

func (r *run) healthy() error {
	cluster := r.status()
	if cluster.GetHealth() != sealanev1.ClusterHealth_HEALTHY {
		return fmt.Errorf("it is %s: %v", cluster.GetHealth(), cluster.GetFindings())
	}
	for _, group := range slices.Concat(cluster.GetShards(), []*sealanev1.Shard{cluster.GetControlGroup()}) {
		for _, replica := range group.GetReplicas() {
			if placement := replica.GetPlacement(); placement != "VOTER" && placement != "LEARNER" {
				return fmt.Errorf("a replica is still moving: %v", group)
			}
		}
	}
	return nil
}

func (r *run) atRest(namespace string) error {
	found, err := ask[*sealanev1.GetNamespaceResponse](r, "default", `{"name": %q}`, namespace)
	if n := found.GetNamespace(); err != nil || n.GetPaused() != nil || n.GetSuspended() != nil {
		return fmt.Errorf("it is %v: %w", n, err)
	}
	for _, state := range []string{"REGISTERED", "APPLYING"} {
		open, err := ask[*sealanev1.ListOperationsResponse](r, namespace, `{"state": %q}`, state)
		if err != nil {
			return err
		}
		if len(open.GetOperations()) > 0 {
			return fmt.Errorf("these are open: %v", open)
		}
	}
	return nil
}

// auditMessages makes the shared audit's checks of each message that is still kept. Its checks against the receiver do
// not apply here: random calls purge messages, choose webhook IDs and status rules, and give false verdicts.
func (r *run) auditMessages(namespace string) {
	for token, more := "", true; more; more = token != "" {
		page, err := ask[*sealanev1.ListMessagesResponse](r, namespace, `{"page_size": 1000, "page_token": %q}`, token)
		r.must(err)
		for _, row := range page.Messages {
			read, err := ask[*sealanev1.GetMessageResponse](r, namespace, `{"id": %q, "consistency": "linearizable"}`, row.Id)
			if status.Code(err) == codes.NotFound {
				continue // its retention has just ended
			}
			r.must(err)
			for _, problem := range audit.Message(read.Message) {
				r.t.Errorf("in %s: %s: %v", namespace, problem, read.Message)
			}
		}
		token = page.NextPageToken
	}
}

// checkCluster ends a run. It compares the replicas, stops the nodes, and checks their files as sealane verify does.
func (r *run) checkCluster() {
	r.await("the cluster is healthy", r.healthy)
	comparison, err := r.operate("default", "verify_digests", `{}`)
	r.must(err)
	for _, target := range comparison.GetTargets() {
		differs := func(d *sealanev1.ReplicaDigest) bool { return d.GetState() != "EQUAL" }
		if len(target.GetDigests()) < 3 || slices.ContainsFunc(target.GetDigests(), differs) {
			r.t.Errorf("want three equal replicas: %v", target)
		}
	}
	r.cancel()
	r.cluster.StopAll()
	for _, id := range nodeIDs[1:] {
		dir := r.t.TempDir()
		_, err := vfs.Clone(r.cluster.Machines[id].Disk, vfs.Default, testnode.DataDir, dir)
		r.t.Must(err)
		report, err := offline.Verify(r.t.Context(), dir, nil)
		if err != nil {
			r.t.Errorf("verify %s: %v: %q", id, err, report.Problems)
		}
		for _, group := range report.Groups {
			if group.StateKeys == 0 {
				r.t.Errorf("verify has seen no state of %s on %s", group.Name, id)
			}
		}
	}
}
