package logcodec

import (
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sealane/sealane/shard"
)

// The three commands that every message goes through are written and read without reflection (direct_write.go, direct_read.go): the bytes are those of
// the general way, at a fraction of its cost. Whatever is unusual is left to the general way, which knows what to say about it.

// writer makes the fields of a message, or, with count, only adds up their size: a message within another is preceded by its length.
type writer struct {
	b     []byte
	count bool
	size  int
	bad   bool // a text that protobuf refuses
}

func (w *writer) varint(field protowire.Number, v uint64) {
	switch {
	case v == 0:
	case w.count:
		w.size += protowire.SizeTag(field) + protowire.SizeVarint(v)
	default:
		w.b = protowire.AppendVarint(protowire.AppendTag(w.b, field, protowire.VarintType), v)
	}
}

func (w *writer) flag(field protowire.Number, v bool) {
	if v {
		w.varint(field, 1)
	}
}

func (w *writer) fixed(field protowire.Number, v int64) {
	switch {
	case v == 0:
	case w.count:
		w.size += protowire.SizeTag(field) + 8
	default:
		w.b = protowire.AppendFixed64(protowire.AppendTag(w.b, field, protowire.Fixed64Type), uint64(v))
	}
}

func (w *writer) bytes(field protowire.Number, v []byte) {
	switch {
	case len(v) == 0:
	case w.count:
		w.size += protowire.SizeTag(field) + protowire.SizeBytes(len(v))
	default:
		w.b = protowire.AppendBytes(protowire.AppendTag(w.b, field, protowire.BytesType), v)
	}
}

func (w *writer) text(field protowire.Number, v string) {
	switch {
	case v == "":
	case w.count:
		w.bad = w.bad || !utf8.ValidString(v)
		w.size += protowire.SizeTag(field) + protowire.SizeBytes(len(v))
	default:
		w.b = protowire.AppendString(protowire.AppendTag(w.b, field, protowire.BytesType), v)
	}
}

// head begins a message of size bytes within this one; its fields follow. When counting it counts them too.
func (w *writer) head(field protowire.Number, size int) {
	if w.count {
		w.size += protowire.SizeTag(field) + protowire.SizeBytes(size)
		return
	}
	w.b = protowire.AppendVarint(protowire.AppendTag(w.b, field, protowire.BytesType), uint64(size))
}

// appendDirect writes a command if it is one of the three and nothing about it is unusual.
func appendDirect(dst []byte, c shard.Command) ([]byte, bool) {
	var fields func(*writer)
	switch c := c.(type) {
	case *shard.Submit:
		fields = func(w *writer) { w.submit(c) }
	case *shard.Admit:
		fields = func(w *writer) { w.admit(c) }
	case *shard.RecordOutcome:
		fields = func(w *writer) { w.recordOutcome(c) }
	default:
		return dst, false
	}
	sum := writer{count: true}
	fields(&sum)
	if sum.bad {
		return dst, false
	}
	w := writer{b: dst}
	if dst == nil {
		w.b = make([]byte, 0, sum.size+2*protowire.SizeVarint(uint64(sum.size)))
	}
	w.head(protowire.Number(c.Kind()), sum.size)
	fields(&w)
	return w.b, true
}

func (w *writer) submit(c *shard.Submit) {
	w.bytes(1, c.ID[:])
	w.text(2, c.Namespace)
	w.text(3, c.Destination)
	w.varint(4, uint64(c.Slot))
	w.text(5, c.OrderingKey)
	w.text(6, c.IdempotencyKey)
	w.text(7, c.ContentType)
	w.text(8, c.TraceParent)
	for i := range c.Attributes {
		a := &c.Attributes[i]
		one := writer{count: true}
		one.attribute(a)
		w.bad = w.bad || one.bad
		w.head(9, one.size)
		if !w.count {
			w.attribute(a)
		}
	}
	w.bytes(10, c.Payload)
	w.bytes(11, c.PayloadHash[:])
	w.fixed(12, int64(c.DeliverAt))
	w.fixed(13, int64(c.ExpireAt))
	w.fixed(14, int64(c.SubmitBy))
	w.bad = w.bad || len(c.Headers) > 0 || c.TraceState != "" // left to the general codec
}

func (w *writer) attribute(a *shard.Attribute) {
	w.text(1, a.Name)
	w.text(2, a.Value)
}

func (w *writer) admit(c *shard.Admit) {
	w.bytes(1, c.ID[:])
	w.varint(2, uint64(c.Generation))
	w.varint(3, uint64(c.Attempt))
	w.bytes(4, c.RequestHash[:])
	w.varint(5, c.Version)
	w.varint(6, c.CredentialsVersion)
	w.text(7, c.Checkpoint)
}

func (w *writer) recordOutcome(c *shard.RecordOutcome) {
	w.bytes(1, c.ID[:])
	w.varint(2, uint64(c.Generation))
	w.varint(3, uint64(c.Attempt))
	one := writer{count: true}
	one.outcome(&c.Outcome)
	w.bad = w.bad || one.bad
	w.head(4, one.size)
	if !w.count {
		w.outcome(&c.Outcome)
	}
}

func (w *writer) outcome(o *shard.Outcome) {
	w.varint(1, uint64(o.SideEffect))
	w.varint(2, uint64(o.Disposition))
	w.varint(3, uint64(o.RetryAfter))
	w.flag(4, o.HasRetryAfter)
	one := writer{count: true}
	one.evidence(&o.Evidence)
	w.bad = w.bad || one.bad
	w.head(5, one.size)
	if !w.count {
		w.evidence(&o.Evidence)
	}
}

func (w *writer) evidence(e *shard.Evidence) {
	w.text(1, e.Rule)
	w.text(2, e.Statement)
	w.text(3, e.ErrorClass)
	w.text(4, e.Detail)
	w.varint(5, uint64(e.Status))
	w.text(6, e.RemoteAddr)
	w.varint(7, e.BytesWritten)
	w.fixed(8, int64(e.At))
	w.text(9, e.Details.Encoded())
	w.text(10, e.Body)
	w.varint(11, e.DurationMicros)
}
