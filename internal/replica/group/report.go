package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/replica/stateversion"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// NotOpen is the failure reported for a replica that is, or may be, on the disk but is not running.
const NotOpen = "is not open"

// Report describes this node's replicas, disk and supported apply versions, for the control group's leader and for
// cluster status.
func (gs *Set) Report() *peerv1.ReportResponse {
	out := &peerv1.ReportResponse{Contacts: gs.peers.Contacts(), SubmitRefusal: gs.submitRefusal()}
	out.FreeBytes, out.Disk = gs.diskReport()
	// A hold stops an upgrade at the highest version that any node reports as marked. This node serves only from the
	// floor on, so it reports at least that, also to a leader of the previous release.
	marked := max(gs.store.Identity().FormatVersion, uint32(rules.Floor))
	out.Upgrade = &peerv1.UpgradeSupport{
		Replica:         gs.proc.Replica,
		MaxApplyVersion: uint32(rules.Newest),
		FormatVersion:   marked,
		Hold:            gs.cfg.HoldUpgrade,
	}
	for number, ref := range gs.Refs() {
		group := ref.Local.Load()
		if group == nil {
			// Keep reporting a replica that may still be on disk. Otherwise the control group would drop its record,
			// and its data would never be removed. Right after a start, any shard may have such a replica.
			if number == catalog.ControlGroup {
				continue
			}
			if sh := gs.Shards()[number-1]; sh.unsure.Load() || sh.leaving.Load() {
				out.Groups = append(out.Groups, &peerv1.GroupReport{
					Group:        number,
					Failure:      NotOpen,
					FailureCause: string(cause.Other),
				})
			}
			continue
		}
		st := group.Status()
		r := &peerv1.GroupReport{
			Group:               number,
			Term:                st.Term,
			DigestBytes:         &st.DigestBytes,
			Leader:              st.LeaderID,
			Leads:               st.Ready && st.Role == replication.RoleLeader,
			CommitIndex:         st.CommitIndex,
			AppliedIndex:        st.AppliedIndex,
			LastIndex:           st.LastIndex,
			LeaderContactMillis: uint64(SinceContact(st.LastContact, gs.proc.Started).Milliseconds()),
			FirstIndex:          st.FirstIndex,
			Outrun:              group.Outrun(),
			StateBytes:          gs.store.State(number).FlushedBytes(),
		}
		r.ReceivedBytes, r.ExpectedBytes = gs.store.Receiving(number)
		version, err := stateversion.Read(gs.store, number)
		r.ApplyVersion = uint32(version)
		var checkErr error
		r.Check, checkErr = LastCheck(group)
		if err := cmp.Or(st.Failure, gs.damage(group), err, checkErr); err != nil {
			r.Failure = err.Error()
			r.FailureCause = string(cause.Of(markCause(err)).Code)
		}
		r.FailedEntry = failedEntryOf(number, group)
		members, index := group.Members()
		r.ConfigurationIndex = index
		for _, m := range members {
			r.Members = append(r.Members, &peerv1.GroupMember{Replica: m.ID, Voter: m.Voter})
		}
		out.Groups = append(out.Groups, r)
	}
	return out
}

// ReportCounting is Report, with the counts of messages in those of the given groups that this node leads.
func (gs *Set) ReportCounting(groups []uint32) *peerv1.ReportResponse {
	out := gs.Report()
	for _, g := range out.GetGroups() {
		if !g.GetLeads() || !slices.Contains(groups, g.GetGroup()) {
			continue
		}
		if r, err := gs.ReplicaOfGroup(g.GetGroup()); err == nil {
			g.Counts, _ = r.CountMessages() // the group reports a state that cannot be read as its failure
		}
	}
	return out
}

// CountMessages counts the shard's pending generations and uncertain attempts.
func (r *Replica) CountMessages() (*peerv1.MessageCounts, error) {
	counts := &peerv1.MessageCounts{}
	// A scan of the lanes would make the replica write out its newest commits, and every client asks for the status.
	err := r.Census(func(c *Census) {
		for _, l := range c.Active {
			counts.Pending += l.Counts.Pending()
		}
	})
	if err == nil {
		counts.UncertainAttempts, err = r.CountUncertain()
	}
	if err != nil {
		return nil, err
	}
	return counts, nil
}

// submitRefusal says why this node refuses new messages, whatever their destination.
func (gs *Set) submitRefusal() string {
	if why := gs.diskRefusal(); why != "" {
		return why
	}
	switch {
	case gs.proc.Draining.Load():
		return refusedWhileStopping
	case gs.proc.Memory.RefusesSubmits():
		return refusedForMemory
	}
	return ""
}

// These reasons for refusing submits are transient. Every other reason is a lack of disk space.
const (
	refusedWhileStopping = "it is stopping"
	refusedForMemory     = "more arrive at once than its memory budgets hold"
)

// RefusesForDisk reports whether a node's reported reason for refusing submits is a lack of disk space, and not a
// shutdown or back-pressure.
func RefusesForDisk(refusal string) bool {
	return refusal != "" && refusal != refusedWhileStopping && refusal != refusedForMemory
}

// ChangeGroup carries out the membership driver's request on the local replica of a group.
func (gs *Set) ChangeGroup(ctx context.Context, m *peerv1.ChangeGroupRequest) (*peerv1.ChangeGroupResponse, error) {
	group, err := gs.Group(m.GetGroup())
	if err != nil {
		return nil, err
	}
	out := &peerv1.ChangeGroupResponse{}
	switch m.GetKind() {
	case peerv1.ChangeGroupRequest_KIND_ADD_LEARNER:
		err = group.AddLearner(ctx, m.GetReplica(), m.GetMembersAt())
	case peerv1.ChangeGroupRequest_KIND_PROMOTE:
		err = group.Promote(ctx, m.GetReplica(), m.GetMembersAt())
	case peerv1.ChangeGroupRequest_KIND_DEMOTE:
		err = group.Demote(ctx, m.GetReplica(), m.GetMembersAt())
	case peerv1.ChangeGroupRequest_KIND_REMOVE:
		err = group.Remove(ctx, m.GetReplica(), m.GetMembersAt())
	case peerv1.ChangeGroupRequest_KIND_TRANSFER:
		err = group.TransferLeadershipTo(ctx, m.GetReplica())
	case peerv1.ChangeGroupRequest_KIND_SNAPSHOT:
		err = group.Snapshot(ctx)
		out.Index = group.Status().SnapshotIndex
	case peerv1.ChangeGroupRequest_KIND_DIGEST:
		out.Index, err = group.Digest(ctx)
	case peerv1.ChangeGroupRequest_KIND_DIGEST_AT:
		var sum [32]byte
		var state replication.DigestState
		digestAt := group.DigestAt
		if m.GetBackground() {
			digestAt = group.BackgroundDigestAt
		}
		sum, state, err = digestAt(ctx, m.GetIndex())
		out.Digest = sum[:]
		out.DigestState = state.String()
	case peerv1.ChangeGroupRequest_KIND_RECORD_CHECK:
		err = gs.recordCheck(m.GetGroup(), group, m.GetCheck())
	case peerv1.ChangeGroupRequest_KIND_RESET_CLOCK:
		out.ClockReset, err = gs.resetClock(ctx, m.GetGroup(), m.GetIndex())
	case peerv1.ChangeGroupRequest_KIND_REFILL:
		err = gs.refill(ctx, m.GetGroup(), group, m.GetSourceNode())
	default:
		err = fmt.Errorf("server: unknown change %s", m.GetKind())
	}
	return out, markCause(err)
}

// ContactOf returns how long ago a replica heard from its leader, according to its report.
func ContactOf(g *peerv1.GroupReport) time.Duration {
	return time.Duration(g.GetLeaderContactMillis()) * time.Millisecond
}

// SinceContact returns how long ago a replica heard from a leader, or the age of the process if it never did.
func SinceContact(last, started time.Time) time.Duration {
	if last.IsZero() {
		last = started
	}
	return max(time.Since(last), 0)
}

// reportWait bounds the request to the other nodes. A node that does not answer is shown as unreachable.
const reportWait = time.Second

// Reports returns the report of every reachable node on its replicas and its disk, by node ID. It includes this node.
func (gs *Set) Reports(ctx context.Context) map[string]*peerv1.ReportResponse {
	return gs.ReportsOf(ctx, gs.peers.Others())
}

// ReportsOf is like Reports, but asks only the given nodes. This node's own report is always included.
func (gs *Set) ReportsOf(ctx context.Context, nodes []string) map[string]*peerv1.ReportResponse {
	return gs.reports(ctx, nodes, nil)
}

// CountingReports is like ReportsOf, and has the leaders count the messages of the shards that this node cannot read.
func (gs *Set) CountingReports(ctx context.Context, nodes []string) map[string]*peerv1.ReportResponse {
	var elsewhere []uint32
	for _, sh := range gs.Shards() {
		if sh.Here() == nil {
			elsewhere = append(elsewhere, sh.Ref.Number)
		}
	}
	return gs.reports(ctx, nodes, elsewhere)
}

func (gs *Set) reports(ctx context.Context, nodes []string, count []uint32) map[string]*peerv1.ReportResponse {
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(gs.cfg, reportWait))
	defer cancel()
	return gs.gatherReports(ctx, nodes, &peerv1.ReportRequest{Count: count}, gs.Report)
}

// gatherReports sends a request to the other nodes, and meanwhile calls own for this node's report.
func (gs *Set) gatherReports(
	ctx context.Context, nodes []string, m *peerv1.ReportRequest, own func() *peerv1.ReportResponse,
) map[string]*peerv1.ReportResponse {
	out := map[string]*peerv1.ReportResponse{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, node := range nodes {
		if node == gs.cfg.NodeID {
			continue
		}
		wg.Go(func() {
			report, err := gs.peers.Client(node).Report(ctx, m)
			if err != nil {
				return
			}
			mu.Lock()
			out[node] = report
			mu.Unlock()
		})
	}
	report := own()
	wg.Wait()
	out[gs.cfg.NodeID] = report
	return out
}
