package query

import (
	"encoding/base64"
	"fmt"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// ExportVersion is the number in the record's "version" field. It rises when a field is removed or changes its meaning,
// but not when one is added.
const ExportVersion = 1

// ExportContentType is the content type of every exported record.
const ExportContentType = "application/json"

// An exported record shows the first ExportFirst and the last ExportLast attempts, and only counts those between.
const (
	ExportFirst = 8
	ExportLast  = 24
)

// ExportText returns the body of an export up to its payload, which withPayload adds.
func ExportText(
	m *record.Message, g *record.Generation, rec *record.DeadLetter, attempt func(uint32) (*record.Attempt, error),
) ([]byte, error) {
	w, attempts := jsonText{shard: m.ID.Shard()}, rec.Attempts
	w.deadLetter(m, rec)
	if g.HadReceiverError {
		w.flag("had_receiver_error", true)
	}
	if s := m.Source; s != nil {
		w.text("original_stream", stream.Name(stream.Of(s.Subscription)))
		w.text("original_id", s.Entry.String())
		w.text("consumer_group", stream.Name(s.Subscription))
		w.text("consumer", g.Consumer())
		w.text("event_type", s.EventType)
	}
	if e := g.LaneError; e.Class != "" { // a failure to connect is not among the attempts
		w.name("lane_error")
		w.open('{')
		w.text("error_class", e.Class)
		w.text("detail", e.Detail)
		w.close('}')
	}
	omitted := uint32(0)
	if attempts > ExportFirst+ExportLast {
		omitted = attempts - ExportFirst - ExportLast
	}
	w.number("attempts_omitted", uint64(omitted))
	w.name("attempts")
	w.open('[')
	for n := uint32(1); n <= attempts; n++ {
		if omitted > 0 && n == ExportFirst+1 {
			n += omitted
		}
		a, err := attempt(n)
		if err != nil {
			return nil, err
		}
		if a == nil {
			return nil, fmt.Errorf("%w: attempt %d of %s-%d is missing", record.ErrCorrupt, n, m.ID, g.Number)
		}
		w.attempt(a)
	}
	w.close(']')
	w.name("payload")
	return append(w.b, '"'), nil
}

// withPayload returns the whole body of an export. Of several versions it has the oldest, which its event type names.
func withPayload(text []byte, m *record.Message, payload []byte) []byte {
	payload, _ = m.Parts.Split(payload)
	body := make([]byte, 0, len(text)+base64.StdEncoding.EncodedLen(len(payload))+len(`"}`))
	body = append(body, text...)
	return append(base64.StdEncoding.AppendEncode(body, payload), '"', '}')
}

// ExportDelivery is what a send needs of an export.
type ExportDelivery struct {
	Export      *record.Export
	TraceParent string
	Body        []byte // the same bytes every time
	Originals   stream.Originals
}

func (d *ExportDelivery) load(r record.Reader, ref record.Ref) error {
	frozen, found, err := r.Get(record.ExportBodyKey(ref.ID.Local(), ref.Generation))
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%w: %s-%d is to be exported and has no body", record.ErrCorrupt, ref.ID, ref.Generation)
	}
	m, err := LoadMessage(r, ref.ID)
	if err != nil {
		return err
	}
	if m == nil {
		return fmt.Errorf("%w: message %s is to be exported and missing", record.ErrCorrupt, ref.ID)
	}
	d.TraceParent = m.TraceParent
	payload, err := PayloadOf(m, r)
	if err != nil {
		return err
	}
	d.Body = withPayload(frozen, m, payload)
	d.Originals = originalsOfExport(m)
	return nil
}

// originalsOfExport returns what the export of a message is a copy of. The attributes are among it, because the export
// has them only in its body.
func originalsOfExport(m *record.Message) stream.Originals {
	originals := m.Originals.With(m.EventID())
	for _, a := range m.Attributes {
		originals = originals.With(a.Name + "=" + a.Value)
	}
	return originals
}

// LoadExport reads an export with what it sends. ok is false when it is gone or settled, even if that happens between
// two of its reads.
func LoadExport(r record.Reader, ref record.Ref) (d ExportDelivery, ok bool, err error) {
	d.Export, err = record.GetExport(r, ref)
	if err != nil || d.Export == nil || !d.Export.State.Held() {
		return ExportDelivery{}, false, err
	}
	err = d.load(r, ref)
	if err == nil {
		return d, true, nil
	}
	// The body may be missing because the export was settled after the first read.
	x, rereadErr := record.GetExport(r, ref)
	if rereadErr == nil && (x == nil || !x.State.Held()) {
		return ExportDelivery{}, false, nil
	}
	return ExportDelivery{}, false, err
}
