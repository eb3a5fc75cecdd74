package read

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/host/probe"
	"github.com/sealane/sealane/shard/record"
)

// MaxLaneStatuses bounds the lanes in one request for the status that a shard's leader keeps only in memory.
const MaxLaneStatuses = 1024

// runtimeWait bounds a request to another node for the status that a shard's leader keeps only in memory. Without an
// answer, a lane is shown without that status.
const runtimeWait = time.Second

// RuntimeOf returns the part of a lane's status that is not in the log, and that only the shard's leader knows. If no
// leader answers, the status is empty.
func RuntimeOf(ctx context.Context, v *View, id record.LaneID) (host.LaneStatus, error) {
	if st, known := v.runtime[id]; known {
		return st, nil
	}
	if err := v.AskRuntime(ctx, []record.LaneID{id}); err != nil {
		return host.LaneStatus{}, err
	}
	return v.runtime[id], nil
}

// AskRuntime fetches the runtime status of several lanes from the shard's leader, and caches it in the view for
// RuntimeOf. It returns an error only if the caller's context has ended.
func (v *View) AskRuntime(ctx context.Context, ids []record.LaneID) error {
	if v.runtime == nil {
		v.runtime = make(map[record.LaneID]host.LaneStatus, len(ids))
	}
	if v.prefetching {
		return nil
	}
	if v.Shard.Ref.Failure() != nil {
		for _, id := range ids {
			v.runtime[id] = host.LaneStatus{Why: host.WhyFailed}
		}
		return nil
	}
	if r := v.Shard.Replica.Load(); r != nil && r.Leading() {
		for _, id := range ids {
			st, err := r.Host.LaneStatus(ctx, id)
			switch {
			case err == nil:
			case errors.Is(err, host.ErrNotLeading) || errors.Is(err, host.ErrClosed):
				st = host.LaneStatus{Why: host.WhyNotLeading}
			default:
				st = host.LaneStatus{Why: host.WhyFailed}
			}
			v.runtime[id] = st
		}
		return ctx.Err()
	}
	for part := range slices.Chunk(ids, MaxLaneStatuses) {
		answers := v.askLeader(ctx, part)
		for i, id := range part {
			st := host.LaneStatus{Why: host.WhyNotLeading}
			if i < len(answers) && json.Unmarshal(answers[i], &st) != nil {
				st = host.LaneStatus{Why: host.WhyFailed}
			}
			v.runtime[id] = st
		}
	}
	return ctx.Err()
}

func (v *View) askLeader(ctx context.Context, ids []record.LaneID) [][]byte {
	node := v.Shard.Ref.Leader()
	if node == "" || node == v.reader.cfg.NodeID {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeWait)
	defer cancel()
	m := &peerv1.LaneStatusRequest{Group: v.Shard.Ref.Number}
	for _, id := range ids {
		m.Lanes = append(m.Lanes, uint64(id))
	}
	out, err := v.reader.peers.Client(node).LaneStatus(ctx, m)
	if err != nil {
		return nil
	}
	return out.GetStatuses()
}

// ProbesOf returns the latest probe report for each uncertain generation. Only the leader has these reports. If it does
// not answer, the reports are empty.
func (v *View) ProbesOf(ctx context.Context, refs []record.Ref) []probe.Report {
	if r := v.Shard.Replica.Load(); r != nil && r.Leading() {
		if reports, err := r.Host.Probes(ctx, refs); err == nil {
			return reports
		}
	}
	reports := make([]probe.Report, len(refs))
	node := v.Shard.Ref.Leader()
	if node == "" || node == v.reader.cfg.NodeID || v.prefetching {
		return reports
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeWait)
	defer cancel()
	m := &peerv1.ProbesRequest{Group: v.Shard.Ref.Number}
	for i := range refs {
		m.Generations = append(m.Generations, &peerv1.GenerationRef{
			MessageId:  refs[i].ID[:],
			Generation: refs[i].Generation,
		})
	}
	out, err := v.reader.peers.Client(node).Probes(ctx, m)
	if err != nil {
		return reports
	}
	for i, b := range out.GetReports() {
		if i < len(reports) && json.Unmarshal(b, &reports[i]) != nil {
			reports[i] = probe.Report{}
		}
	}
	return reports
}
