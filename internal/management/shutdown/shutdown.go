// Package shutdown decides how long a stopping node must stay.
//
// Every node stays until the outcomes of its own attempts are in the log. A node may also be needed by others: a group
// "ends" with it if the voters that run and are not stopping are no majority. For those groups the node
//
//  1. has every replica stop admitting, and stays until the attempts of all running nodes have their outcomes;
//  2. seals the groups, so that they acknowledge nothing more, and stays until the log archive has their entries.
//
// Nodes that stop together need no agreement. Each says that it is stopping before it asks the others, so at least the
// later one knows of both. What a node asks for is kept only in memory and lapses by itself, so the node repeats its
// request until its replicas are closed.
package shutdown

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/archiver"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	pollEvery  = 50 * time.Millisecond
	renewEvery = 500 * time.Millisecond
	logEvery   = 5 * time.Second
)

// Stop is one node's orderly stop. Call AwaitOutcomes, AwaitArchive and End in this order.
type Stop struct {
	proc     *process.Process
	peers    *peers.Peers
	groups   *group.Set
	archiver *archiver.Archiver

	request  atomic.Pointer[peerv1.StopRequest] // what is renewed in the background
	reports  map[string]*peerv1.ReportResponse  // the last ones that Begin or AwaitOutcomes has got
	cancel   context.CancelFunc
	renewing sync.WaitGroup
}

// Begin stops this node's admissions, and asks for a round of the archive in case the node is killed while it waits.
func Begin(
	ctx context.Context, proc *process.Process, others *peers.Peers, groups *group.Set, a *archiver.Archiver,
) *Stop {
	s := &Stop{proc: proc, peers: others, groups: groups, archiver: a}
	first := s.ask(ctx, &peerv1.StopRequest{Round: true})
	s.request.Store(&peerv1.StopRequest{Groups: first.ending})
	s.reports = first.reports
	ctx, s.cancel = context.WithCancel(ctx)
	s.renewing.Go(func() {
		for ctx.Err() == nil {
			s.ask(ctx, s.request.Load())
			wait.Idle(ctx, nil, renewEvery)
		}
	})
	return s
}

// Ending returns the groups that lose their majority with this node, as last seen.
func (s *Stop) Ending() []uint32 { return s.request.Load().GetGroups() }

// HandOver transfers this node's leaderships. That helps even a group which loses its majority: a member that returns
// after a long absence may not know the node that stays, and would not vote for it, but it follows a leader.
func (s *Stop) HandOver(ctx context.Context) {
	stays := func(node string) bool { return s.reports[node] != nil && !s.reports[node].GetStopping() }
	s.groups.HandOver(ctx, s.Ending(), stays)
}

// AwaitOutcomes waits until no attempt needs this node any longer, at most until the deadline or the end of ctx.
func (s *Stop) AwaitOutcomes(ctx context.Context, deadline time.Time) {
	logged := time.Now()
	for {
		held := s.Ending()
		v := s.ask(ctx, s.request.Load())
		s.request.Store(&peerv1.StopRequest{Groups: v.ending})
		s.reports = v.reports
		// A group that was not in the request may still be admitting.
		if v.open == 0 && v.certain && slices.Equal(held, v.ending) {
			return
		}
		left := time.Until(deadline)
		if left <= 0 || !wait.Idle(ctx, nil, min(pollEvery, left)) {
			if v.open > 0 {
				s.proc.Log.Warn("requests were still in flight at the end; they are recovered as UNKNOWN",
					"attempts", v.open)
			}
			return
		}
		if time.Since(logged) >= logEvery {
			logged = time.Now()
			s.proc.Log.Info("stopping: waiting for requests in flight; a second signal ends the wait",
				"attempts", v.open, "groups_losing_majority", len(v.ending), "at_most", left.Round(time.Second))
		}
	}
}

// AwaitArchive seals the ending groups, and waits until the archive has their entries or ctx ends. It returns the last
// term of each group whose log is archived to its end.
func (s *Stop) AwaitArchive(ctx context.Context) map[uint32]uint64 {
	ending := s.Ending()
	if len(ending) == 0 || !s.archiver.Writable() {
		return nil
	}
	s.request.Store(&peerv1.StopRequest{Groups: ending, Seal: true})
	// The indexes are taken only once, because a leader that has missed the seal goes on committing.
	var indexes map[uint32]uint64
	for ctx.Err() == nil {
		v := s.ask(ctx, &peerv1.StopRequest{Groups: ending, Seal: true, Round: indexes != nil})
		if indexes == nil && v.certain {
			indexes = v.commitIndexes(ending)
		}
		// A leader that has just exited causes an election. This node must report the new term, or later rounds
		// would count the group as partial.
		if indexes != nil && v.certain && s.archiver.Has(indexes, v.reports) {
			return v.sealedTerms(indexes)
		}
		if v.certain && len(v.leaders) == 0 {
			return nil // another node has ended the majorities
		}
		wait.Idle(ctx, nil, pollEvery)
	}
	s.proc.Log.Warn("the log archive lacks the last entries; it gets them after the restart")
	return nil
}

// End stops repeating the request. Call it when the node's replicas are closed.
func (s *Stop) End() {
	s.cancel()
	s.renewing.Wait()
}

// view is what the answers to one request show.
type view struct {
	reports map[string]*peerv1.ReportResponse
	ending  []uint32                       // the groups that lose their majority with this node, or have lost it
	leaders map[uint32]*peerv1.GroupReport // the leaders' reports, for the ending groups that still have a majority
	open    int                            // the attempts that need this node
	// certain is false if the view may lack attempts or entries of an ending group, because a node was too slow to
	// answer or the group is electing a leader.
	certain bool
}

// ask sends a request to the nodes that may be running, and evaluates their reports.
func (s *Stop) ask(ctx context.Context, m *peerv1.StopRequest) *view {
	var nodes []string
	for node, heard := range s.peers.Heard() {
		if time.Since(heard.At) < s.peers.HeardWithin() && !heard.Vitals.GetExiting() {
			nodes = append(nodes, node)
		}
	}
	reports, timedOut := s.groups.ReportsForStop(ctx, nodes, m)
	v := &view{reports: reports, leaders: map[uint32]*peerv1.GroupReport{}, certain: true}
	for _, own := range reports[s.proc.Config.NodeID].GetGroups() {
		v.addGroup(own, s.proc.Replica)
	}
	if timedOut && len(v.ending) > 0 {
		v.certain = false
	}
	for _, report := range reports {
		for node, count := range report.GetOpenAttempts() {
			if reports[node] != nil { // a node that is down will report no outcome
				v.open += int(count)
			}
		}
	}
	return v
}

// addGroup notes a group if it ends with this node. own is the report of this node's replica, whose ID is self.
func (v *view) addGroup(own *peerv1.GroupReport, self string) {
	var voters, running, staying int
	var votes bool
	var leader *peerv1.GroupReport
	for _, member := range own.GetMembers() {
		if !member.GetVoter() {
			continue
		}
		voters++
		report := v.reports[catalog.NodeOf(member.GetReplica())]
		replica := workingReplica(report, member.GetReplica(), own.GetGroup())
		if replica == nil {
			continue
		}
		running++
		votes = votes || member.GetReplica() == self
		if !report.GetStopping() {
			staying++
		}
		if replica.GetLeads() && replica.GetTerm() >= leader.GetTerm() {
			leader = replica
		}
	}
	if !votes || 2*staying > voters {
		return
	}
	v.ending = append(v.ending, own.GetGroup())
	switch {
	case 2*running <= voters:
	case leader == nil:
		v.certain = false
	default:
		v.leaders[own.GetGroup()] = leader
	}
}

// workingReplica returns a node's report on a group, or nil unless the node has that replica and it has not failed.
func workingReplica(report *peerv1.ReportResponse, replica string, number uint32) *peerv1.GroupReport {
	for _, g := range report.GetGroups() {
		if g.GetGroup() == number && g.GetFailure() == "" && report.GetUpgrade().GetReplica() == replica {
			return g
		}
	}
	return nil
}

// commitIndexes returns the commit index of each of the given groups that has a leader.
func (v *view) commitIndexes(groups []uint32) map[uint32]uint64 {
	indexes := map[uint32]uint64{}
	for _, number := range groups {
		if leader := v.leaders[number]; leader != nil {
			indexes[number] = leader.GetCommitIndex()
		}
	}
	return indexes
}

// sealedTerms returns the term of each group of indexes whose leader has sealed it.
func (v *view) sealedTerms(indexes map[uint32]uint64) map[uint32]uint64 {
	terms := map[uint32]uint64{}
	for number := range indexes {
		leader := v.leaders[number]
		if v.reports[catalog.NodeOf(leader.GetLeader())].GetSealed() {
			terms[number] = leader.GetTerm()
		}
	}
	return terms
}
