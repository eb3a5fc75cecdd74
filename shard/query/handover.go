package query

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// HandOver is a message or an export that the ledger shows as published to a stream of the cluster.
type HandOver struct {
	Ref       record.Ref
	Export    bool
	Namespace string
	Stream    string         // the stream's name
	Entry     stream.EntryID // from the evidence
	At        policy.Time    // when the evidence was recorded
}

// provedBy reports whether an attempt's outcome or later evidence names an entry, and notes that entry.
func (h *HandOver) provedBy(a *record.Attempt) bool {
	return h.names(&a.Outcome.Evidence, a.OutcomeAt) ||
		slices.ContainsFunc(a.Resolutions, func(r record.Resolution) bool { return h.names(&r.Evidence, r.At) })
}

func (h *HandOver) names(e *record.Evidence, at policy.Time) (ok bool) {
	h.At = at
	h.Entry, ok = stream.ParseEntryID(e.Details.Get(DetailEntryID))
	return ok && h.Stream != ""
}

// HandedOver is what was sent for a HandOver.
type HandedOver struct {
	// Name is the ID of the message, or its ExportName.
	Name                     string
	OrderingKey, ContentType string
	TraceParent, TraceState  string
	Attributes               []record.Attribute
	Payload                  []byte
	ExpireAt                 policy.Time
	EventID                  string // empty for an export
	record.OfEvent
	OfEntry   bool        // the message was made of an entry
	Published policy.Time // see record.Publication
}

// DetailEntryID is the detail in which the evidence of a hand-over names the entry.
const DetailEntryID = "entry_id"

// HandsOver reports whether a destination's messages or dead letters go to a stream.
func HandsOver(r record.Reader, d *record.Destination) (bool, error) {
	if d.Adapter == stream.KindStream || d.ExportTo == "" {
		return d.Adapter == stream.KindStream, nil
	}
	to, _, err := record.NewestDestination(r, d.Namespace, d.ExportTo)
	return to.Adapter == stream.KindStream, err
}

// handOvers is one search of a shard's ledger.
type handOvers struct {
	r record.Reader
	// streams has the name of the stream for each version of a destination that publishes to one.
	streams    map[[2]string]map[uint64]string
	hasSenders bool // one of those destinations can have messages
	fn         func(HandOver) error
}

func (s *handOvers) destination(d *record.Destination) error {
	if d.Adapter != stream.KindStream {
		return nil
	}
	// A stream's own definition also has the adapter KindStream. It can be the target of exports. Its messages are
	// delayed publishes, which are appended within their shard and so are no hand-overs.
	s.hasSenders = s.hasSenders || !stream.IsStream(d.Name)
	to, err := stream.Decode[stream.Stream](d.Target)
	if err != nil {
		return err
	}
	name := [2]string{d.Namespace, d.Name}
	if s.streams[name] == nil {
		s.streams[name] = map[uint64]string{}
	}
	s.streams[name][d.Version] = to.Name
	return nil
}

func (s *handOvers) message(m *record.Message) error {
	versions := s.streams[[2]string{m.Namespace, m.Destination}]
	if versions == nil || stream.IsStream(m.Destination) {
		return nil
	}
	view, err := GetMessage(s.r, m.ID, false)
	if err != nil {
		return err
	}
	for _, g := range view.Generations {
		for _, a := range g.Attempts {
			h := HandOver{
				Ref: record.Ref{ID: m.ID, Generation: g.Generation.Number}, Namespace: m.Namespace,
				Stream: versions[a.Version],
			}
			if h.provedBy(a) {
				if err := s.fn(h); err != nil {
					return err
				}
				break
			}
		}
	}
	return nil
}

func (s *handOvers) export(x *record.Export) error {
	if x.State != record.ExportPublished || x.Last == nil {
		return nil
	}
	l, _, err := record.GetLane(s.r, x.Lane)
	if err != nil {
		return err
	}
	h := HandOver{
		Ref: record.Ref{ID: x.ID, Generation: x.Generation}, Export: true, Namespace: l.Namespace,
		Stream: s.streams[[2]string{l.Namespace, l.Destination}][x.Last.Version],
	}
	if h.provedBy(&x.Last.Attempt) || x.Late != nil && h.names(&x.Late.Outcome.Evidence, x.Late.At) {
		return s.fn(h)
	}
	return nil
}

// ScanHandOvers calls fn for every hand-over in a shard's ledger.
func ScanHandOvers(r record.Reader, fn func(HandOver) error) error {
	s := handOvers{r: r, streams: map[[2]string]map[uint64]string{}, fn: fn}
	if err := scanKind(r, record.KeyDestination, record.DecodeDestination, s.destination); err != nil {
		return err
	}
	if len(s.streams) == 0 {
		return nil
	}
	if s.hasSenders {
		if err := scanKind(r, record.KeyMessage, record.DecodeMessage, s.message); err != nil {
			return err
		}
	}
	return scanKind(r, record.KeyExport, record.DecodeExport, s.export)
}

func scanKind[T any](r record.Reader, kind byte, decode func([]byte) (*T, error), fn func(*T) error) error {
	return record.ScanRecords(r, record.NewKey(kind), record.NewKey(kind+1), decode, func(v *T) (bool, error) {
		return true, fn(v)
	})
}

// LoadHandOver reads what was sent, or returns nil if the payload is gone. The body of an export is rendered anew, so
// it may have evidence that came after the first one was frozen.
func LoadHandOver(r record.Reader, h *HandOver) (*HandedOver, error) {
	d, ok, err := LoadDelivery(r, h.Ref)
	if err != nil || !ok {
		return nil, err
	}
	m := d.Message
	if !h.Export {
		return &HandedOver{
			Name: m.ID.String(), OrderingKey: m.OrderingKey, ContentType: m.ContentType, TraceParent: m.TraceParent,
			TraceState: m.TraceState, Attributes: m.Attributes, Payload: d.Payload, ExpireAt: d.Generation.ExpireAt,
			EventID: m.EventID(), OfEvent: m.OfEvent, OfEntry: m.Source != nil, Published: m.Publication().At,
		}, nil
	}
	ledger, _, err := GetLedger(r, h.Ref)
	if err != nil {
		return nil, err
	}
	letter, err := GetDeadLetter(r, h.Ref)
	if err != nil {
		return nil, err
	}
	if letter == nil {
		return nil, fmt.Errorf("%w: %s is exported and has no record", record.ErrCorrupt, record.ExportID(h.Ref))
	}
	text, err := ExportText(m, d.Generation, letter, func(number uint32) (*record.Attempt, error) {
		if i := slices.IndexFunc(ledger.Attempts, func(a *record.Attempt) bool { return a.Number == number }); i >= 0 {
			return ledger.Attempts[i], nil
		}
		return nil, nil
	})
	if err != nil {
		return nil, err
	}
	return &HandedOver{
		Name: record.ExportName(m.ID), ContentType: ExportContentType, TraceParent: m.TraceParent,
		Payload: withPayload(text, m, d.Payload), Originals: originalsOfExport(m),
	}, nil
}
