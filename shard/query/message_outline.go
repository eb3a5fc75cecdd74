package query

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// GetOutline is GetMessage without the attempts and the payload. Listings use it, because a message may have any number
// of attempts.
func GetOutline(r record.Reader, id record.MessageID) (*MessageView, error) {
	m, err := LoadMessage(r, id)
	if err != nil || m == nil {
		return nil, err
	}
	generations, err := generationsOf(r, m)
	if err != nil {
		return nil, err
	}
	out := &MessageView{Message: m}
	for _, g := range generations {
		v := GenerationView{Generation: g}
		if ref := (record.Ref{ID: id, Generation: g.Number}); record.IsFailure(g.State) {
			if v.DeadLetter, err = GetDeadLetter(r, ref); err != nil {
				return nil, err
			}
			if v.Export, err = record.GetExport(r, ref); err != nil {
				return nil, err
			}
		}
		out.Generations = append(out.Generations, v)
	}
	return out, nil
}

func generationsOf(r record.Reader, m *record.Message) ([]*record.Generation, error) {
	if m.Current == 1 { // the message may be a row, whose generation a scan would not find
		g, err := GetGeneration(r, record.Ref{ID: m.ID, Generation: 1})
		if err != nil || g == nil {
			return nil, err
		}
		return []*record.Generation{g}, nil
	}
	return StoredGenerations(r, m.ID)
}

// StoredGenerations returns the records of a message's generations, oldest first.
func StoredGenerations(r record.Reader, id record.MessageID) ([]*record.Generation, error) {
	prefix := record.GenerationPrefix(id.Local())
	decode := func(_, v []byte) (*record.Generation, error) { return record.DecodeGeneration(v) }
	return record.Collect(r, prefix, record.PrefixEnd(prefix), record.NoLimit, decode)
}

// UncertainOf returns the items of ScanUncertain that belong to one message, without reading the index.
func UncertainOf(r record.Reader, id record.MessageID) (items []UncertainItem, err error) {
	m, err := LoadMessage(r, id)
	if err != nil || m == nil {
		return nil, err
	}
	ref := record.Ref{ID: id, Generation: m.Current}
	v, ok, err := GetLedger(r, ref)
	if err != nil || !ok || v.Generation.State.Terminal() {
		return nil, err
	}
	for _, a := range v.Attempts {
		if !a.Settled || a.SideEffect != policy.Unknown {
			continue
		}
		items = append(items, UncertainItem{
			Ref:     ref,
			Attempt: a.Number,
			Since:   a.OutcomeAt,
			Lane:    v.Generation.Lane,
			Cause:   a.Cause(),
			Cursor:  record.UncertainKey(a.OutcomeAt, id.Local(), ref.Generation, a.Number),
		})
	}
	slices.SortFunc(items, func(a, b UncertainItem) int { return bytes.Compare(a.Cursor, b.Cursor) })
	return items, nil
}
