package query

import (
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// jsonText builds JSON text. It decides from the last byte whether a comma is needed.
type jsonText struct {
	b     []byte
	shard uint16
}

func (w *jsonText) comma() {
	if len(w.b) == 0 {
		return
	}
	switch w.b[len(w.b)-1] {
	case '{', '[', ':':
	default:
		w.b = append(w.b, ',')
	}
}

func (w *jsonText) open(c byte) {
	w.comma()
	w.b = append(w.b, c)
}

func (w *jsonText) close(c byte) { w.b = append(w.b, c) }

func (w *jsonText) name(name string) {
	w.comma()
	w.b = append(w.b, '"')
	w.b = append(w.b, name...)
	w.b = append(w.b, '"', ':')
}

func (w *jsonText) number(name string, v uint64) {
	w.name(name)
	w.b = strconv.AppendUint(w.b, v, 10)
}

func (w *jsonText) flag(name string, v bool) {
	w.name(name)
	w.b = strconv.AppendBool(w.b, v)
}

func (w *jsonText) position(name string, index uint64) {
	w.text(name, record.Position{Shard: w.shard, Index: index}.String())
}

func (w *jsonText) time(name string, at policy.Time) {
	w.name(name)
	w.b = append(w.b, '"')
	w.b = time.Unix(0, int64(at)).UTC().AppendFormat(w.b, time.RFC3339Nano)
	w.b = append(w.b, '"')
}

// text writes a name and a string. What is not UTF-8 becomes the replacement character.
func (w *jsonText) text(name, v string) {
	w.name(name)
	w.b = append(w.b, '"')
	for _, r := range v {
		switch {
		case r == '"' || r == '\\':
			w.b = append(w.b, '\\', byte(r))
		case r < ' ':
			w.b = append(w.b, '\\', 'u', '0', '0', '0'+byte(r>>4), "0123456789abcdef"[r&15])
		default:
			w.b = utf8.AppendRune(w.b, r)
		}
	}
	w.b = append(w.b, '"')
}

func (w *jsonText) pairs(name string, list []record.Attribute) {
	w.name(name)
	w.open('[')
	for _, a := range list {
		w.open('{')
		w.text("name", a.Name)
		w.text("value", a.Value)
		w.close('}')
	}
	w.close(']')
}

func (w *jsonText) deadLetter(m *record.Message, l *record.DeadLetter) {
	w.open('{')
	w.number("version", ExportVersion)
	w.text("export_id", record.ExportID(record.Ref{ID: l.ID, Generation: l.Generation}))
	w.text("message_id", l.ID.String())
	w.number("generation", uint64(l.Generation))
	w.text("namespace", m.Namespace)
	w.text("destination", m.Destination)
	w.number("destination_version", l.DestinationVersion)
	w.number("slot", uint64(m.Slot))
	w.number("shard", uint64(w.shard))
	w.text("state", l.State.String())
	w.text("reason", l.Reason.String())
	w.text("first_error_class", l.FirstErrorClass)
	w.text("last_error_class", l.LastErrorClass)
	w.time("accepted_at", m.AcceptedAt)
	w.time("failed_at", l.FailedAt)
	w.position("failed_position", l.FailedIndex)
	w.number("attempt_count", uint64(l.Attempts))
	w.number("retry_count", uint64(l.RetryCount))
	w.number("attempts_unknown", uint64(l.OpenUnknown))
	w.flag("possible_duplicate", l.PossibleDuplicate)
	w.text("ordering_key", m.OrderingKey)
	w.text("idempotency_key", m.IdempotencyKey)
	w.text("content_type", m.ContentType)
	w.pairs("attributes", m.Attributes)
	if len(m.Headers) > 0 {
		w.pairs("headers", m.Headers)
	}
	size := m.PayloadBytes
	if len(m.Parts) > 0 {
		size = uint64(m.Parts[0].Bytes)
	}
	w.number("payload_size", size)
}

func (w *jsonText) attempt(a *record.Attempt) {
	w.open('{')
	w.number("number", uint64(a.Number))
	w.time("admitted_at", a.AdmittedAt)
	w.position("admitted_position", a.AdmittedIndex)
	if a.Settled {
		w.text("side_effect", a.CurrentSideEffect())
		w.name("outcome")
		w.open('{')
		w.text("side_effect", a.ShownSideEffect(a.Outcome.SideEffect, &a.Outcome.Evidence))
		w.text("disposition", a.Outcome.Disposition.String())
		w.evidence(&a.Outcome.Evidence)
		w.time("recorded_at", a.OutcomeAt)
		w.position("position", a.OutcomeIndex)
		w.close('}')
	}
	w.name("resolutions")
	w.open('[')
	for i := range a.Resolutions {
		r := &a.Resolutions[i]
		w.open('{')
		w.text("side_effect", a.ShownSideEffect(r.SideEffect, &r.Evidence))
		w.evidence(&r.Evidence)
		w.flag("override", r.Override)
		w.text("actor", r.Actor)
		w.text("reason", r.Reason)
		w.time("recorded_at", r.At)
		w.position("position", r.Index)
		w.text("effect", r.Effect)
		w.close('}')
	}
	w.close(']')
	w.close('}')
}

// evidence leaves out Details: one entry may freeze many attempts of many dead letters, and must fit one storage batch.
func (w *jsonText) evidence(e *record.Evidence) {
	w.name("evidence")
	w.open('{')
	w.text("rule", e.Rule)
	w.text("statement", e.Statement)
	w.number("status", uint64(e.Status))
	w.text("error_class", e.ErrorClass)
	w.text("detail", e.Detail)
	w.text("remote_address", e.RemoteAddr)
	w.number("bytes_written", e.BytesWritten)
	w.close('}')
}
