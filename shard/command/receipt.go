package command

import (
	"encoding/base64"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Receipt names a lease and proves that its holder was given it.
type Receipt struct {
	record.Ref
	Attempt uint32
	Token   record.Token
}

const receiptBytes = record.IDBytes + 4 + 4 + len(record.Token{})

// Bytes returns the form that the log holds.
func (r Receipt) Bytes() []byte {
	b := append(make(record.KeyBuilder, 0, receiptBytes), r.ID[:]...)
	b = b.U32(r.Generation).U32(r.Attempt)
	return append(b, r.Token[:]...)
}

// String returns the form that consumers get.
func (r Receipt) String() string { return base64.RawURLEncoding.EncodeToString(r.Bytes()) }

// ReceiptFromBytes is the inverse of Receipt.Bytes. It fails with ErrInvalidReceipt.
func ReceiptFromBytes(b []byte) (Receipt, error) {
	if len(b) != receiptBytes || record.ValidateID(b[:record.IDBytes]) != nil {
		return Receipt{}, record.ErrInvalidReceipt.With("receipt", "is damaged, or is something else")
	}
	return Receipt{
		Ref:     record.Ref{ID: record.MessageID(b), Generation: record.Uint32At(b[record.IDBytes:])},
		Attempt: record.Uint32At(b[record.IDBytes+4:]),
		Token:   record.Token(b[record.IDBytes+8:]),
	}, nil
}

var receiptText = base64.RawURLEncoding.Strict()

// ParseReceipt is the inverse of Receipt.String.
func ParseReceipt(text string) (Receipt, error) {
	if len(text) == receiptText.EncodedLen(receiptBytes) {
		if b, err := receiptText.DecodeString(text); err == nil {
			return ReceiptFromBytes(b)
		}
	}
	return ReceiptFromBytes(nil)
}

// Leased is one message that a Lease handed out.
type Leased struct {
	Receipt     Receipt
	Redelivered bool
	Deadline    policy.Time
	Entry       record.StreamEntry
}

// LeaseResult builds the result of a Lease. Each lease is encoded at once, because the state's memory is valid only
// during apply, and the result may travel to another node.
type LeaseResult struct {
	record.Encoder
	Size     int  // of the whole encoded result; it decides what fits, so every replica counts it
	SizeOnly bool // no caller waits for the result, so only Size is kept; see Machine.DiscardLeases
}

// Leased adds the generation's open lease to the result.
func (r *LeaseResult) Leased(id record.MessageID, g *record.Generation, entry *record.StreamEntry) {
	failed := record.BudgetUsed(g) > 0 || g.Failures != record.GroupFailures{}
	entry.ExpireAt = g.ExpireAt // a replay or a reschedule may have changed it
	redelivered := g.Number > 1 || g.PossibleDuplicate || failed
	r.add(record.Ref{ID: id, Generation: g.Number}, g.Attempts, redelivered, g.Newest.Deadline, entry)
}

// LeasedRow is Leased for a first delivery that is a row.
func (r *LeaseResult) LeasedRow(id record.MessageID, row *record.LeaseRow, entry *record.StreamEntry) {
	r.add(record.Ref{ID: id, Generation: 1}, 1, row.Has(record.RowRepeated|record.RowRestored), row.Deadline, entry)
}

// The flags of an encoded lease.
const (
	leaseRedelivered = 1 << iota
	leaseExpires     // the message's expire_at follows
	leaseGiven       // the event's given ID follows
)

func (r *LeaseResult) add(
	ref record.Ref, attempt uint32, redelivered bool, deadline policy.Time, entry *record.StreamEntry,
) {
	begin := len(r.B)
	r.Raw(ref.ID[:])
	r.Uints(uint64(ref.Generation), uint64(attempt))
	var flags uint64
	if redelivered {
		flags |= leaseRedelivered
	}
	if entry.ExpireAt != 0 {
		flags |= leaseExpires
	}
	if !entry.Given.IsZero() {
		flags |= leaseGiven
	}
	r.Uint(flags)
	if flags&leaseExpires != 0 {
		r.Time(entry.ExpireAt)
	}
	if flags&leaseGiven != 0 {
		r.Raw(entry.Given[:])
	}
	r.Time(deadline)
	r.Labels(entry)
	r.Uint(entry.PayloadBytes)
	r.Size += len(r.B) - begin + int(entry.PayloadBytes)
	if r.SizeOnly {
		r.B = r.B[:0]
	} else {
		r.Raw(entry.Payload)
	}
}

// DecodeLeases reads the result of the Lease with this token. Payloads are not copied.
func DecodeLeases(b []byte, token record.Token) (out []Leased, err error) {
	d := record.Decoder{B: b, What: "lease"}
	for len(d.B) > 0 {
		var id record.MessageID
		d.Fixed(id[:])
		ref := record.Ref{ID: id, Generation: d.U32()}
		l := Leased{Receipt: Receipt{Ref: ref, Attempt: d.U32(), Token: token}}
		flags := d.Uint()
		var expireAt policy.Time
		if flags&leaseExpires != 0 {
			expireAt = d.Time()
		}
		var given stream.EventID
		if flags&leaseGiven != 0 {
			d.Fixed(given[:])
		}
		l.Redelivered = flags&leaseRedelivered != 0
		l.Deadline = d.Time()
		l.Entry = d.Entry()
		l.Entry.ExpireAt = expireAt
		l.Entry.Given = given
		out = append(out, l)
		if len(out) == 1 { // the others are probably of a similar size
			firstSize := len(b) - len(d.B)
			out = slices.Grow(out, min(len(d.B)/firstSize+1, stream.MaxCount))
		}
	}
	return out, d.Finish()
}
