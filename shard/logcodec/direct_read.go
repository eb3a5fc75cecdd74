package logcodec

import (
	"bytes"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
)

// reader reads the fields of a message in rising order, as the writer makes them. Anything else ends it: ok is then false, and the general way decides.
// Texts are parts of one string that holds the whole message up to its payload, so that a command costs two or three allocations.
type reader struct {
	b    []byte // what is left
	all  string // the message as far as texts reach
	at   int    // offset of b in it
	last protowire.Number
	ok   bool
}

// next gives the next field's number and type; 0 at the end. A number may come again only where repeated says so.
func (r *reader) next(repeated protowire.Number) (protowire.Number, protowire.Type) {
	if !r.ok || len(r.b) == 0 {
		return 0, 0
	}
	field, kind, n := protowire.ConsumeTag(r.b)
	if n < 0 || field < r.last || field == r.last && field != repeated {
		r.ok = false
		return 0, 0
	}
	r.last = field
	r.skip(n)
	return field, kind
}

func (r *reader) skip(n int) { r.b, r.at = r.b[n:], r.at+n }

func (r *reader) varint(kind protowire.Type, most uint64) uint64 {
	v, n := protowire.ConsumeVarint(r.b)
	if n < 0 || kind != protowire.VarintType || v > most {
		r.ok = false
		return 0
	}
	r.skip(n)
	return v
}

func (r *reader) u32(kind protowire.Type) uint32 { return uint32(r.varint(kind, 1<<32-1)) }

func (r *reader) fixed(kind protowire.Type) int64 {
	v, n := protowire.ConsumeFixed64(r.b)
	if n < 0 || kind != protowire.Fixed64Type {
		r.ok = false
		return 0
	}
	r.skip(n)
	return int64(v)
}

// bytes gives a part of the input.
func (r *reader) bytes(kind protowire.Type) []byte {
	v, n := protowire.ConsumeBytes(r.b)
	if n < 0 || kind != protowire.BytesType {
		r.ok = false
		return nil
	}
	r.skip(n)
	return v
}

func (r *reader) text(kind protowire.Type) string {
	v := r.bytes(kind)
	if !r.ok || r.at > len(r.all) || !utf8.Valid(v) {
		r.ok = false
		return ""
	}
	return r.all[r.at-len(v) : r.at]
}

func (r *reader) id(kind protowire.Type) (id shard.MessageID) {
	id, err := shard.IDFromBytes(r.bytes(kind))
	r.ok = r.ok && err == nil
	return id
}

func (r *reader) hash(kind protowire.Type) (h [32]byte) {
	v := r.bytes(kind)
	r.ok = r.ok && len(v) == len(h)
	copy(h[:], v)
	return h
}

// within reads a message within this one.
func (r *reader) within(kind protowire.Type) reader {
	v := r.bytes(kind)
	return reader{b: v, all: r.all, at: r.at - len(v), ok: r.ok}
}

// decodeDirect reads a command if it is one of the three and nothing about it is unusual.
func decodeDirect(b []byte) (shard.Command, bool) {
	field, kind, n := protowire.ConsumeTag(b)
	if n < 0 || kind != protowire.BytesType {
		return nil, false
	}
	body, m := protowire.ConsumeBytes(b[n:])
	if m < 0 || n+m != len(b) {
		return nil, false
	}
	r := reader{b: body, ok: true}
	var c shard.Command
	switch shard.Kind(field) {
	case shard.KindSubmit:
		c = r.submit()
	case shard.KindAdmit:
		c = r.admit()
	case shard.KindRecordOutcome:
		r.all = string(body)
		c = r.recordOutcome()
	default:
		return nil, false
	}
	return c, r.ok
}

// textOfSubmit bounds the texts of a submit: names, keys, attributes and their framing. What is longer goes the general way.
const textOfSubmit = 16 << 10

func (r *reader) submit() *shard.Submit {
	c := &shard.Submit{}
	r.all = string(r.b[:min(len(r.b), textOfSubmit, r.payload())])
	hashed := false
	for {
		field, kind := r.next(9)
		switch field {
		case 0:
			r.ok = r.ok && hashed && c.ID[0] != 0
			return c
		case 1:
			c.ID = r.id(kind)
		case 2:
			c.Namespace = r.text(kind)
		case 3:
			c.Destination = r.text(kind)
		case 4:
			c.Slot = r.u32(kind)
		case 5:
			c.OrderingKey = r.text(kind)
		case 6:
			c.IdempotencyKey = r.text(kind)
		case 7:
			c.ContentType = r.text(kind)
		case 8:
			c.TraceParent = r.text(kind)
		case 9:
			c.Attributes = append(c.Attributes, r.attribute(kind))
		case 10:
			c.Payload = bytes.Clone(r.bytes(kind))
		case 11:
			c.PayloadHash, hashed = r.hash(kind), true
		case 12:
			c.DeliverAt = stamp(r.fixed(kind))
		case 13:
			c.ExpireAt = stamp(r.fixed(kind))
		case 14:
			c.SubmitBy = stamp(r.fixed(kind))
		default:
			r.ok = false
		}
	}
}

// payload finds where the payload of a submit begins: no text comes after it.
func (r *reader) payload() int {
	at := 0
	for at < len(r.b) {
		field, kind, n := protowire.ConsumeTag(r.b[at:])
		if n < 0 || field >= 10 {
			break
		}
		m := protowire.ConsumeFieldValue(field, kind, r.b[at+n:])
		if m < 0 {
			break
		}
		at += n + m
	}
	return at
}

func (r *reader) attribute(kind protowire.Type) (a shard.Attribute) {
	in := r.within(kind)
	for {
		field, kind := in.next(0)
		switch field {
		case 0:
			r.ok = r.ok && in.ok
			return a
		case 1:
			a.Name = in.text(kind)
		case 2:
			a.Value = in.text(kind)
		default:
			in.ok = false
		}
	}
}

func (r *reader) admit() *shard.Admit {
	c, hashed := &shard.Admit{}, false
	for {
		field, kind := r.next(0)
		switch field {
		case 0:
			r.ok = r.ok && hashed && c.ID[0] != 0
			return c
		case 1:
			c.ID = r.id(kind)
		case 2:
			c.Generation = r.u32(kind)
		case 3:
			c.Attempt = r.u32(kind)
		case 4:
			c.RequestHash, hashed = r.hash(kind), true
		case 5:
			c.Version = r.varint(kind, 1<<64-1)
		case 6:
			c.CredentialsVersion = r.varint(kind, 1<<64-1)
		case 7:
			c.Checkpoint = r.text(kind)
		default:
			r.ok = false
		}
	}
}

func (r *reader) recordOutcome() *shard.RecordOutcome {
	c := &shard.RecordOutcome{}
	for {
		field, kind := r.next(0)
		switch field {
		case 0:
			r.ok = r.ok && c.ID[0] != 0
			return c
		case 1:
			c.ID = r.id(kind)
		case 2:
			c.Generation = r.u32(kind)
		case 3:
			c.Attempt = r.u32(kind)
		case 4:
			in := r.within(kind)
			c.Outcome = in.outcome()
			r.ok = r.ok && in.ok
		default:
			r.ok = false
		}
	}
}

func (r *reader) outcome() (o shard.Outcome) {
	for {
		field, kind := r.next(0)
		switch field {
		case 0:
			return o
		case 1:
			o.SideEffect = policy.SideEffect(r.varint(kind, uint64(policy.Unknown)))
		case 2:
			o.Disposition = policy.Disposition(r.varint(kind, uint64(policy.AdapterBug)))
		case 3:
			o.RetryAfter = time.Duration(r.varint(kind, 1<<64-1))
		case 4:
			o.HasRetryAfter = r.varint(kind, 1) == 1
		case 5:
			in := r.within(kind)
			o.Evidence = in.evidence()
			r.ok = r.ok && in.ok
		default:
			r.ok = false
		}
	}
}

func (r *reader) evidence() (e shard.Evidence) {
	for {
		field, kind := r.next(0)
		switch field {
		case 0:
			return e
		case 1:
			e.Rule = r.text(kind)
		case 2:
			e.Statement = r.text(kind)
		case 3:
			e.ErrorClass = r.text(kind)
		case 4:
			e.Detail = r.text(kind)
		case 5:
			e.Status = r.u32(kind)
		case 6:
			e.RemoteAddr = r.text(kind)
		case 7:
			e.BytesWritten = r.varint(kind, 1<<64-1)
		case 8:
			e.At = stamp(r.fixed(kind))
		case 9:
			details, err := shard.ParseDetails(r.text(kind))
			e.Details, r.ok = details, r.ok && err == nil
		case 10:
			e.Body = r.text(kind)
		case 11:
			e.DurationMicros = r.varint(kind, 1<<64-1)
		default:
			r.ok = false
		}
	}
}
