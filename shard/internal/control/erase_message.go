package control

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// An erased message keeps its ledger: states, times, consumers and error classes. It loses the content that came from
// its entry or its submit, and the responses of receivers and consumers, which may quote that content.

// eraseMessage erases one message, and reports false if the page had no room to finish. The message's own record
// changes last, so the next page begins with the same message and skips the records that are already erased.
func (w *entryEraser) eraseMessage(id record.MessageID) (done bool, err error) {
	m, err := w.ExistingMessage(id)
	switch {
	case err != nil:
		return false, err
	case m.Source != nil && w.given.IsZero() && m.Source.PublishedAt > w.id.AsOf &&
		(w.lost.IsZero() || m.Given != w.lost),
		!w.given.IsZero() && m.Given != w.given:
		w.p.queued++
		return true, nil
	case m.ErasedAt != 0:
		w.p.noteErasedBefore()
		return true, nil
	}
	gens, err := w.KeptGenerations(m)
	if err != nil {
		return false, err
	}
	g := gens[len(gens)-1]
	if !w.p.DryRun {
		if done, err := w.eraseRecords(m, gens); !done || err != nil {
			return false, err
		}
		if err := w.noteLateCopy(m, g); err != nil {
			return false, err
		}
	}
	it := record.OperationItem{Ref: record.Ref{ID: id, Generation: g.Number}, Lane: g.Lane, State: g.State}
	switch {
	case g.State.Terminal():
		w.p.noteEnded(it, g.TerminalReason, nil)
	case g.OpenInFlight == 0: // only in a dry run
		w.p.noteEnded(it, record.ReasonErased, nil)
	default:
		w.p.note(it, nil)
	}
	return true, nil
}

// noteLateCopy counts a message as outstanding if it may have been published into a stream since the erasure's
// search began. That search can have missed the copy, so another must follow.
func (w *entryEraser) noteLateCopy(m *record.Message, g *record.Generation) error {
	began := w.p.Erase.AsOf
	sent := g.OpenInFlight+g.OpenUnknown > 0 || g.State == record.StateDelivered && g.TerminalAt >= began
	if !w.p.ErasesMany() || began == 0 || !sent {
		return nil
	}
	d, err := w.Newest(m.Namespace, m.Destination)
	// The entry of a delayed publish with a given ID is no copy, but the event that is being erased.
	if d != nil && d.Adapter == stream.KindStream && (w.given.IsZero() || !stream.IsStream(d.Name)) {
		w.p.op.Outstanding++
	}
	return err
}

// noteLateExport is noteLateCopy for the export of a dead letter.
func (w *entryEraser) noteLateExport(x *record.Export) error {
	began := w.p.Erase.AsOf
	sent := x.Attempts > 0 && (x.State.Held() || x.SettledAt >= began)
	if !w.p.ErasesMany() || began == 0 || !sent || !w.Follows(rules.TracedCopies) {
		return nil
	}
	l, err := w.LaneIfKept(x.Lane)
	if err != nil || l == nil {
		return err
	}
	d, err := w.Newest(l.Namespace, l.Destination)
	if d != nil && d.Adapter == stream.KindStream {
		w.p.op.Outstanding++
	}
	return err
}

func (w *entryEraser) full() bool { return w.written >= w.p.maxItems()*erasePageBytes }

func (w *entryEraser) eraseRecords(m *record.Message, gens []*record.Generation) (done bool, err error) {
	if done, err := w.eraseAttempts(m); !done || err != nil {
		return false, err
	}
	for _, g := range gens {
		if g.Erased {
			continue
		}
		if w.full() {
			return false, nil
		}
		if err := w.eraseGeneration(m.ID, g); err != nil {
			return false, err
		}
	}
	if err := w.reloadAfterExports(m); err != nil {
		return false, err
	}
	if err := w.EndSharing(m); err != nil {
		return false, err
	}
	if m.PayloadBytes > record.SmallPayload && m.SharedIn == 0 {
		if err := w.State.Delete(record.PayloadKey(w.KeyBuf(), m.ID.Local())); err != nil {
			return false, err
		}
	}
	if m.KeyIndexed {
		if err := w.State.Delete(record.MessageByKey(nil, m)); err != nil {
			return false, err
		}
	}
	var hash [16]byte
	if m.OrderingKey != "" && slices.ContainsFunc(gens, mayOwnKey) {
		hash = record.OrderHash(m.OrderingKey)
	}
	was := record.ContentBytes(m)
	if err := w.HideSubmitKey(m); err != nil {
		return false, err
	}
	EraseContent(m, w.Now, hash)
	return true, w.SaveContent(m, was)
}

// EraseContent removes the content from a message. keyHash stands for the message's ordering key from then on. The
// idempotency key of a submitted message is left to message.Tx.HideSubmitKey.
func EraseContent(m *record.Message, at policy.Time, keyHash [16]byte) {
	m.OrderingKey = ""
	m.ContentType = ""
	m.TraceParent = ""
	m.TraceState = ""
	m.Attributes = nil
	m.Headers = nil
	m.Delayed = nil
	m.OfEvent = record.OfEvent{Given: m.Given}
	if m.Source != nil {
		m.Source.EventType = ""
		m.Source.Origin = ""
		m.IdempotencyKey = ""
	}
	m.KeyIndexed = false
	m.Small = nil
	m.SharedIn = 0
	m.PayloadHash = [32]byte{}
	m.ErasedAt = at
	m.PayloadRemovedAt = cmp.Or(m.PayloadRemovedAt, at)
	m.KeyHash = keyHash
}

// mayOwnKey reports whether the record of its ordering key may name the generation, now or later.
func mayOwnKey(g *record.Generation) bool {
	return !g.State.Terminal() || g.OpenInFlight > 0 || g.OpenUnknown > 0 || g.OrderAfterUnknown
}

// eraseAttempts erases the attempts of a message that have records of their own, and reports whether it finished.
func (w *entryEraser) eraseAttempts(m *record.Message) (done bool, err error) {
	var keys, records [][]byte
	done = true
	prefix := record.NewKey(record.KeyAttempt).Local(m.ID.Local())
	err = w.State.Scan(prefix, record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		a, err := record.DecodeAttempt(v)
		if err != nil {
			return false, err
		}
		if err := w.eraseAttempt(m.Lane, a); err != nil {
			return false, err
		}
		erased := record.EncodeAttempt(nil, a)
		if bytes.Equal(erased, v) {
			return true, nil
		}
		if w.full() {
			done = false
			return false, nil
		}
		keys = append(keys, bytes.Clone(k))
		records = append(records, erased)
		w.written += len(k) + len(erased)
		return true, nil
	})
	if err != nil {
		return false, err
	}
	for i := range keys {
		if err := w.State.Set(keys[i], records[i]); err != nil {
			return false, err
		}
	}
	return done, nil
}

// eraseAttempt erases an attempt in memory. It also clears the attempt's error text in the lane, which remembers the
// last error of each target.
func (w *entryEraser) eraseAttempt(laneID record.LaneID, a *record.Attempt) error {
	detail := a.Outcome.Evidence.Detail
	message.EraseEvidence(&a.Outcome.Evidence)
	for i := range a.Resolutions {
		message.EraseEvidence(&a.Resolutions[i].Evidence)
	}
	if a.Lease == nil { // a lease keeps the hash of its token in this field
		a.RequestHash = [32]byte{}
	}
	if detail == "" {
		return nil
	}
	l, err := w.LaneIfKept(laneID)
	if err != nil || l == nil {
		return err
	}
	for i := range l.Targets {
		if l.Targets[i].LastDetail == detail {
			l.Targets[i].LastDetail = ""
		}
	}
	return nil
}

// eraseGeneration marks a generation as erased, and cancels it if it is pending. A generation with an attempt in flight
// keeps its ordering key instead, and package message ends it when the outcome arrives.
func (w *entryEraser) eraseGeneration(id record.MessageID, g *record.Generation) (err error) {
	g.Erased = true
	if g.Newest != nil {
		if err := w.eraseAttempt(g.Lane, g.Newest); err != nil {
			return err
		}
	}
	if err := w.RelistErased(id, g); err != nil {
		return err
	}
	if record.IsFailure(g.State) && w.Follows(rules.ErasedFailuresEnd) {
		if err := w.ExamineAgain(g); err != nil {
			return err
		}
	}
	switch {
	case record.IsFailure(g.State):
		err = w.eraseExport(record.Ref{ID: id, Generation: g.Number})
	case !g.State.Terminal() && g.OpenInFlight == 0:
		err = w.CancelErased(id, g)
	}
	if err != nil {
		return err
	}
	w.written += len(record.EncodeGeneration(w.RecordBuf(), g))
	return w.SaveGeneration(id, g)
}

// eraseExport erases the attempts of a dead letter's export. It abandons an export that is held, which removes the
// export's stored body.
func (w *entryEraser) eraseExport(ref record.Ref) error {
	x, err := w.Export(ref)
	if x == nil || err != nil {
		return err
	}
	for _, a := range []*record.ExportAttempt{x.First, x.Last} {
		if a == nil {
			continue
		}
		if err := w.eraseAttempt(x.Lane, &a.Attempt); err != nil {
			return err
		}
	}
	if x.Late != nil {
		message.EraseEvidence(&x.Late.Outcome.Evidence)
	}
	if err := w.noteLateExport(x); err != nil {
		return err
	}
	if x.State.Held() {
		if err := w.giveUpExport(w.p, x); err != nil {
			return err
		}
	}
	w.written += len(record.EncodeExport(x))
	return w.SaveExport(x)
}
