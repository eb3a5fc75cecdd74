package archiver

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// gap is the reason why a chain cannot be continued.
type gap struct{ error }

// addGroup adds a group's entries up to its cut. complete says that the cut is confirmed, and was reached.
func (p *packer) addGroup(ctx context.Context, number uint32) (complete bool, err error) {
	cut := &p.cut.groups[number]
	var lost string
	if cut.leader != "" && cut.commit < p.last(number).Index {
		lost = "has given up entries that are archived"
	}
	for lost == "" && p.last(number).Index < cut.commit {
		before := p.last(number).Index
		if lost, err = p.askHolders(ctx, number); err != nil {
			return false, err
		}
		if p.last(number).Index == before {
			break
		}
	}
	// A new chain can begin only when every group has a leader. Until then, the other groups continue the old chain.
	if lost != "" && p.cut.hasLeaders() {
		return false, gap{fmt.Errorf("%s %s, after index %d", catalog.GroupName(number), lost, p.last(number).Index)}
	}
	return cut.confirmed() && p.last(number).Index == cut.commit, nil
}

func (p *packer) last(number uint32) archive.Mark { return p.round.Groups[number].Last }

// askHolders adds entries from the first replica that has the next one. If that entry is gone for good, lost says why.
func (p *packer) askHolders(ctx context.Context, number uint32) (lost string, err error) {
	cut := &p.cut.groups[number]
	last := p.last(number)
	allAnswered := true
	for _, node := range p.sourcesOf(cut) {
		got, err := p.readLog(ctx, node, number, last.Index, cut.commit)
		if err != nil {
			p.log.Debug("a replica does not give its log", "peer", node, "error", err)
			allAnswered = false
			continue
		}
		differs := last.Contradicts(archive.Mark{Index: last.Index, Term: got.GetTerm(), CRC: got.GetChecksum()})
		switch {
		case differs && node == cut.leader:
			return "has other entries than those that are archived", nil
		case !differs && len(got.GetEntries()) > 0:
			return "", p.addEntries(ctx, number, got.GetEntries())
		case got.GetRemoved() && node == cut.leader:
			lost = "has removed entries that were not archived"
		}
	}
	if !allAnswered {
		return "", ctx.Err()
	}
	return lost, nil
}

// sourcesOf lists the nodes to read a log from: this node (cheapest), then the leader (most complete), then the rest.
func (p *packer) sourcesOf(cut *groupCut) (nodes []string) {
	for _, node := range slices.Concat([]string{p.cfg.NodeID, cut.leader}, cut.holders) {
		if slices.Contains(cut.holders, node) && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (p *packer) addEntries(ctx context.Context, number uint32, entries []*peerv1.LogEntry) error {
	g := &p.round.Groups[number]
	var e archive.Entry
	for _, read := range entries {
		e = archive.Entry{Term: read.GetTerm(), Data: read.GetData()}
		p.round.Entries[number] = append(p.round.Entries[number], e)
		p.cost += e.Cost()
		g.Last.Index++
		if number == catalog.ControlGroup {
			p.noteControl(g.Last.Index, e.Data)
		}
	}
	g.Last.Term = e.Term
	g.Last.CRC = crc32.ChecksumIEEE(e.Data)
	if p.cost < archive.RoundBytes {
		return nil
	}
	if err := p.flush(ctx); err != nil {
		return err
	}
	p.succeeded() // report progress, so that a long catch-up does not count as a stall
	return nil
}

// readLog reads a batch of committed entries from a node's replica.
func (w *writer) readLog(
	ctx context.Context, node string, number uint32, after, through uint64,
) (*peerv1.ReadLogResponse, error) {
	request := &peerv1.ReadLogRequest{Group: number, After: after, Through: through}
	if node == w.cfg.NodeID {
		return w.groups.ReadLog(request)
	}
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(w.cfg, roundEvery))
	defer cancel()
	got, err := w.peers.Client(node).ReadLog(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("log of %s on node %s: %w", catalog.GroupName(number), node, apierr.PeerError(err))
	}
	return got, nil
}
