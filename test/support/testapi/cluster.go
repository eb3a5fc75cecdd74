package testapi

import (
	"cmp"
	"crypto/rand"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Status reads the status of the cluster.
func (c Caller) Status() *sealanev1.Cluster {
	c.t.Helper()
	return call(c, c.Cluster().GetCluster, &sealanev1.GetClusterRequest{}).GetCluster()
}

// AwaitStatus waits until the status meets a condition, such as Healthy.
func (c Caller) AwaitStatus(what string, holds func(*sealanev1.Cluster) bool) *sealanev1.Cluster {
	c.t.Helper()
	return await(c.t, what, c.Status, holds)
}

// Healthy reports whether a status has no problem. It may have warnings.
func Healthy(status *sealanev1.Cluster) bool {
	return status.GetHealth() == sealanev1.ClusterHealth_HEALTHY
}

// Replicated returns the condition that every shard and the control group is available, and has so many voters that
// lead or follow.
func Replicated(voters int) func(*sealanev1.Cluster) bool {
	return func(status *sealanev1.Cluster) bool {
		for _, group := range append(status.GetShards(), status.GetControlGroup()) {
			count := 0
			for _, r := range group.GetReplicas() {
				active := r.GetRole() == sealanev1.ReplicaRole_LEADER || r.GetRole() == sealanev1.ReplicaRole_FOLLOWER
				if r.GetPlacement() == "VOTER" && active {
					count++
				}
			}
			if !group.GetAvailable() || count != voters {
				return false
			}
		}
		return true
	}
}

// Voters returns the nodes that are placed as voters of a shard or the control group.
func Voters(group *sealanev1.Shard) (ids []string) {
	for _, r := range group.GetReplicas() {
		if r.GetPlacement() == "VOTER" {
			ids = append(ids, r.GetNodeId())
		}
	}
	return ids
}

// Findings returns each finding of a status as its kind, followed by its node if it has one.
func Findings(status *sealanev1.Cluster) (names []string) {
	for _, f := range status.GetFindings() {
		names = append(names, strings.TrimSpace(f.GetKind()+" "+f.GetNodeId()))
	}
	return names
}

// Operation reads a control operation.
func (c Caller) Operation(id string) *sealanev1.Operation {
	c.t.Helper()
	return call(c, c.Control().GetOperation, &sealanev1.GetOperationRequest{Id: id}).GetOperation()
}

// AwaitEnd waits until an operation has ended, in whichever state.
func (c Caller) AwaitEnd(id string) *sealanev1.Operation {
	c.t.Helper()
	read := func() *sealanev1.Operation { return c.Operation(id) }
	return await(c.t, "the end of "+id, read, func(o *sealanev1.Operation) bool { return o.GetCompletedAt() != nil })
}

// Request returns the request for an operation. The parameters are its further members in JSON, such as
// `"verify_digests": {}`. See Parse.
func Request(id, parameters string, args ...any) *sealanev1.CreateOperationRequest {
	request := Parse(&sealanev1.CreateOperationRequest{}, "{"+parameters+"}", args...)
	request.OperationId = id
	request.Reason = cmp.Or(request.Reason, "test")
	return request
}

// Begin creates an operation, and does not wait for its end. See Request.
func (c Caller) Begin(id, parameters string, args ...any) *sealanev1.Operation {
	c.t.Helper()
	return call(c, c.Control().CreateOperation, Request(id, parameters, args...)).GetOperation()
}

// Try runs an operation under a new ID to its end, in whichever state.
func (c Caller) Try(parameters string, args ...any) *sealanev1.Operation {
	c.t.Helper()
	return c.AwaitEnd(c.Begin("op-"+rand.Text(), parameters, args...).GetOperationId())
}

// Operate is Try for an operation that must complete.
func (c Caller) Operate(parameters string, args ...any) *sealanev1.Operation {
	c.t.Helper()
	operation := c.Try(parameters, args...)
	if operation.GetState() != sealanev1.OperationState_COMPLETED {
		c.t.Fatalf("the operation has not completed: %v", operation)
	}
	return operation
}

// VerifyDigests fails the test unless the replicas of every shard have the same state.
func (c Caller) VerifyDigests() *sealanev1.Operation {
	c.t.Helper()
	return c.Operate(`"verify_digests": {}`)
}
