package host

import (
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Exports of dead letters take the same path as messages: windows, fair schedule, claims, send gate and settlements.
// This file has the differences: where their work is read, that they use the newest version of their target, and the
// commands that admit and settle them.

// exports reports whether the lane is an export lane, which carries dead letters to its destination instead of
// messages.
func (l *laneState) exports() bool {
	_, ok := record.ExportShard(l.name.Slot)
	return ok
}

// exportShare says which part of its target's limits an export lane has; see Options.ExportLanes.
type exportShare struct {
	lanes   uint32
	rank    uint16
	expires time.Duration // in mono time
}

// exportShareLife is how long an exportShare is used. Nothing in this shard's log says that another shard has begun to
// export, so a lane that sends must ask again.
const exportShareLife = time.Second

// updateExportShare renews an export lane's share if it has expired, and reports whether the share has changed.
func (h *Host) updateExportShare(l *laneState) (changed bool) {
	s, was := &l.exportShare, l.exportShare
	if s.lanes == 0 || h.mono >= s.expires {
		s.lanes, s.rank = h.opt.ExportLanes(l.name.Namespace, l.name.Destination)
		s.expires = h.mono + exportShareLife
	}
	return s.lanes != was.lanes || s.rank != was.rank
}

// admission returns the command that admits a claim: an Admit, or an ExportAdmit for an export.
func (c *claim) admission() command.Command {
	if !c.export {
		return &c.admit
	}
	return &command.ExportAdmit{
		ID:          c.admit.ID,
		Generation:  c.admit.Generation,
		Attempt:     c.admit.Attempt,
		Version:     c.opened.version,
		RequestHash: c.admit.RequestHash,
	}
}

// resolveExport is resolveItem for an export. If the export cannot be sent now, it removes the item from memory and
// returns false.
func (h *Host) resolveExport(it *item) bool {
	x, err := record.GetExport(h.opt.Store.Reader(), it.ref)
	if h.fails(err) {
		return false
	}
	if x == nil || !x.Waiting || x.NextAt > h.stamp {
		h.windows.forget(it)
		if x != nil && x.Waiting {
			it.target.win.miss(x.NextAt)
		}
		h.poke(it.target)
		return false
	}
	it.version = it.target.lane.newest
	it.attempt = x.Attempts + 1
	return true
}

// sentUnder returns the destination version for an item's next attempt: the pinned version for a message, and the
// newest version for an export.
func (it *item) sentUnder() uint64 {
	if it.export {
		return it.target.lane.newest
	}
	return it.version
}

// loadExport builds the request of a claimed export. It returns false if the export no longer waits, or the read
// fails.
func (h *Host) loadExport(c *claim) bool {
	it := c.item
	if l := it.target.lane; h.updateExportShare(l) {
		h.reloadLane(l.id)
	}
	d, ok, err := query.LoadExport(h.opt.Store.Reader(), it.ref)
	if h.fails(err) {
		return false
	}
	if !ok || !d.Export.Waiting {
		h.windows.forget(it)
		return false
	}
	it.attempt = d.Export.Attempts + 1
	c.delivery = delivery.Request{
		MessageID:   record.ExportName(it.ref.ID),
		Generation:  it.ref.Generation,
		Attempt:     it.attempt,
		Payload:     d.Body,
		ContentType: query.ExportContentType,
		TraceParent: d.TraceParent,
		Event:       delivery.Event{Originals: d.Originals},
	}
	c.prepareAdmission(it)
	return true
}

// rereadExport looks up what became of an export whose admission the log refused.
func (h *Host) rereadExport(it *item) {
	x, err := record.GetExport(h.opt.Store.Reader(), it.ref)
	if h.fails(err) {
		return
	}
	if x == nil || !x.Waiting {
		// If the export is tried again later, applying the log reports it as new work.
		return
	}
	it.target.win.miss(x.NextAt)
	h.poke(it.target)
}
