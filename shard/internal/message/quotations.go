package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/record"
)

// The response of a receiver or a consumer may quote the payload, so it is removed with the payload. The ledger keeps
// each attempt's status and error class, and the identifiers that the receiver has returned.

// dropQuotations removes the responses to all attempts of a message, and to those of its exports.
func (t *Tx) dropQuotations(m *record.Message) error {
	if !t.Follows(rules.QuotationsGoWithPayload) {
		return nil
	}
	gens, err := t.KeptGenerations(m)
	if err != nil {
		return err
	}
	for _, g := range gens {
		if err := t.dropGenerationQuotations(record.Ref{ID: m.ID, Generation: g.Number}, g); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tx) dropGenerationQuotations(ref record.Ref, g *record.Generation) error {
	numbers, err := KeptAttempts(t.State, ref.ID, g)
	if err != nil {
		return err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	changed := false
	for number := range numbers {
		a, err := t.Attempt(ref.ID, g, number)
		if err != nil {
			return err
		}
		if a == nil || !t.dropResponse(l, a) {
			continue
		}
		changed = true
		if err := t.SaveAttempt(ref, g, a); err != nil {
			return err
		}
	}
	if record.IsFailure(g.State) {
		if err := t.dropExportQuotations(ref); err != nil {
			return err
		}
	}
	if !changed {
		return nil
	}
	if err := t.RelistErased(ref.ID, g); err != nil { // the index of dead letters has a copy of the error
		return err
	}
	return t.SaveGeneration(ref.ID, g)
}

func (t *Tx) dropExportQuotations(ref record.Ref) error {
	x, err := t.Export(ref)
	if x == nil || err != nil {
		return err
	}
	for _, a := range []*record.ExportAttempt{x.First, x.Last} {
		if a != nil {
			t.dropResponse(&record.LaneRecord{}, &a.Attempt)
		}
	}
	if x.Late != nil {
		EraseEvidence(&x.Late.Outcome.Evidence)
	}
	// SaveExport would try to drop the payload again.
	return t.State.Set(record.ExportKey(x.ID.Local(), x.Generation), record.EncodeExport(x))
}

// dropResponse removes the text of an attempt's response in memory, also from the lane's copy of its last error, and
// reports whether there was one.
func (t *Tx) dropResponse(l *record.LaneRecord, a *record.Attempt) bool {
	e := &a.Outcome.Evidence
	size := len(e.Detail) + len(e.Body)
	for i := range l.Targets {
		if l.Targets[i].LastDetail == e.Detail {
			l.Targets[i].LastDetail = ""
		}
	}
	e.Detail = ""
	e.Body = ""
	t.Rewritten += size
	return size > 0
}
