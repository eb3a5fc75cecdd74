package control

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// abandonStep executes one page of abandoning exports.
func (t *Tx) abandonStep(p *Page) error { return t.failedStep(p, t.abandonExport) }

// coversExpired reports whether a filter without a state selects expired generations too. That is so for
// abandon_export, so that one operation releases all generations that are held for an export.
func (t *Tx) coversExpired(p *Page) bool {
	return p.Action == record.ActionAbandonExport && t.Follows(rules.ExpiredExports)
}

// abandonExport gives up on the export of a dead letter. The dead letter stays; it is no longer held. An attempt that
// is in flight goes on, and its outcome is recorded.
func (t *Tx) abandonExport(p *Page, id record.MessageID) (wait *record.Rejection, err error) {
	_, ref, rej, err := t.selected(p, id)
	if err != nil || rej != nil {
		p.note(record.OperationItem{Ref: ref}, rej)
		return nil, err
	}
	if p.listed != 0 { // other generations may have failed for another reason, or after the first page
		ref.Generation = p.listed
	} else if p.Selection.Generation == 0 { // every generation of the message that is held
		return nil, t.abandonAll(p, id, ref.Generation)
	}
	x, err := t.Export(ref)
	if err != nil {
		return nil, err
	}
	return nil, t.abandonOne(p, ref, x)
}

// abandonAll abandons the exports of all retained generations. If none is held, the current one supplies the rejection.
func (t *Tx) abandonAll(p *Page, id record.MessageID, current uint32) error {
	prefix := []byte(record.NewKey(record.KeyExport).Local(id.Local()))
	held, err := record.Collect(t.State, prefix, record.PrefixEnd(prefix), record.NoLimit,
		func(_, v []byte) (*record.Export, error) { return record.DecodeExport(v) })
	if err != nil {
		return err
	}
	held = slices.DeleteFunc(held, func(x *record.Export) bool { return !x.State.Held() })
	for _, x := range held {
		if err := t.abandonOne(p, record.Ref{ID: id, Generation: x.Generation}, x); err != nil {
			return err
		}
	}
	if len(held) > 0 {
		return nil
	}
	ref := record.Ref{ID: id, Generation: current}
	x, err := t.Export(ref)
	if err != nil {
		return err
	}
	return t.abandonOne(p, ref, x)
}

// abandonOne abandons the export of one generation, or counts why it cannot. x is nil if there is no export.
func (t *Tx) abandonOne(p *Page, ref record.Ref, x *record.Export) error {
	named := len(p.Selection.Messages) > 0
	if !named && (x == nil || !x.State.Held()) {
		return nil // a filter selects only held exports; NOT_HELD is reported for named messages only
	}
	if x == nil {
		p.note(record.OperationItem{Ref: ref},
			record.ErrNotHeld.With("export", "%s-%d has none", ref.ID, ref.Generation))
		return nil
	}
	g, err := t.Generation(ref)
	if err != nil {
		return err
	}
	it := record.OperationItem{Ref: ref, Lane: x.Source, State: g.State}
	if !x.State.Held() {
		p.note(it, record.ErrNotHeld.With("export", "is %s", x.State))
		return nil
	}
	rej := p.checkPreview(g.TerminalIndex)
	if rej == nil && !p.DryRun {
		if err := t.giveUpExport(p, x); err != nil {
			return err
		}
		if err := t.SaveExport(x); err != nil {
			return err
		}
	}
	p.noteEnded(it, g.TerminalReason, rej)
	return nil
}

// giveUpExport abandons a held export in the operator's name. The caller saves it.
func (t *Tx) giveUpExport(p *Page, x *record.Export) error {
	was := message.ExportLaneState(x)
	x.Actor = record.CutDetail(p.Actor)
	x.Reason = record.CutDetail(p.ControlStep.Reason)
	x.OperationID = p.OperationID
	if err := t.SettleExport(x, record.ExportAbandoned); err != nil {
		return err
	}
	return t.RecountExport(x, was)
}
