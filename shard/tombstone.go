package shard

import (
	"crypto/sha256"
	"fmt"

	"github.com/sealane/sealane/policy"
)

// Why a message was removed.
const (
	TombstoneRetention = "RETENTION"
	TombstonePurge     = "PURGE"
)

// Tombstone is what stays of a removed message that needs an explanation.
type Tombstone struct {
	ID              MessageID
	Namespace       string
	Reason          string // RETENTION, PURGE
	Actor           string
	Note            string // the reason that the operator gave
	OperationID     string
	At              policy.Time
	KeptSince       policy.Time // when its retention starts; until then it answers for an idempotency key
	UnknownAttempts uint32      // attempts that were still UNKNOWN

	// of a purged message, so that a repeated submit still gets its first answer
	State         GenerationState
	AcceptedIndex uint64
	Content       [32]byte
	Key           []byte // of the record that remembers its idempotency key; empty: none
}

func encodeTombstone(s *Tombstone) []byte {
	e := newRecord(128)
	e.raw(s.ID[:])
	e.text(s.Namespace)
	e.text(s.Reason)
	e.text(s.Actor)
	e.text(s.Note)
	e.text(s.OperationID)
	e.time(s.At)
	e.time(s.KeptSince)
	e.u32(s.UnknownAttempts)
	e.byte(byte(s.State))
	e.uint(s.AcceptedIndex)
	e.raw(s.Content[:])
	e.bytes(s.Key)
	return e.b
}

func decodeTombstone(b []byte) (*Tombstone, error) {
	d := openRecord("tombstone", b)
	s := &Tombstone{}
	d.fixed(s.ID[:])
	s.Namespace, s.Reason, s.Actor, s.Note, s.OperationID = d.text(), d.text(), d.text(), d.text(), d.text()
	s.At, s.KeptSince, s.UnknownAttempts = d.time(), d.time(), d.u32()
	s.State, s.AcceptedIndex = GenerationState(d.byte()), d.uint()
	d.fixed(s.Content[:])
	s.Key = d.bytes()
	return s, d.finish()
}

// bury writes a tombstone, replacing the earlier one if the ID was used again after a removal.
func (t *tx) bury(s *Tombstone) error {
	key := tombstoneKey(s.ID.Local())
	b, ok, err := t.st.Get(key)
	if err != nil {
		return err
	}
	if ok {
		old, err := decodeTombstone(b)
		if err != nil {
			return err
		}
		if err := t.st.Delete(leftoverKey(old.KeptSince, key)); err != nil {
			return err
		}
	}
	if err := t.st.Set(leftoverKey(s.KeptSince, key), []byte{recordVersion}); err != nil {
		return err
	}
	return t.st.Set(key, encodeTombstone(s))
}

// exhume prepares the removal of a tombstone: it deletes the idempotency record, if that still names this message.
func (t *tx) exhume(key []byte) error {
	b, ok, err := t.st.Get(key)
	if err != nil {
		return err
	}
	if !ok {
		return fmt.Errorf("%w: a tombstone to be removed is missing", ErrCorrupt)
	}
	s, err := decodeTombstone(b)
	if err != nil || len(s.Key) == 0 {
		return err
	}
	if b, ok, err = t.st.Get(s.Key); err != nil || !ok {
		return err
	}
	id, _, err := decodeDedup(b)
	if err != nil || id != s.ID {
		return err
	}
	return t.st.Delete(s.Key)
}

// repeatPurged answers a submit whose idempotency key belongs to a message that was purged. Only whether the content was the same is still known.
func (t *tx) repeatPurged(c *Submit, id MessageID) (Result, error) {
	s, err := GetTombstone(t.st, id)
	if err != nil {
		return Result{}, err
	}
	if s == nil {
		return Result{}, fmt.Errorf("%w: dedup record of %s without its message", ErrCorrupt, id)
	}
	if s.Content != contentOfSubmit(c) {
		return Result{Rejected: ErrIdempotencyConflict.with("payload", "the key was first used for %s, which was purged, with other content", id)}, nil
	}
	return Result{Ref: Ref{id, 1}, Index: s.AcceptedIndex, Deduplicated: true, State: s.State}, nil
}

// contentOfMessage and contentOfSubmit hash what difference compares.
func contentOfMessage(m *Message) [32]byte {
	return contentHash(m.PayloadHash, m.ContentType, m.Attributes, m.DeliverAt, m.ExpireAt, m.OrderingKey)
}

func contentOfSubmit(c *Submit) [32]byte {
	return contentHash(c.PayloadHash, c.ContentType, c.Attributes, c.DeliverAt, c.ExpireAt, c.OrderingKey)
}

func contentHash(payload [32]byte, contentType string, attributes []Attribute, deliverAt, expireAt policy.Time, orderingKey string) [32]byte {
	e := newRecord(256)
	e.raw(payload[:])
	e.text(contentType)
	for _, a := range attributes {
		e.text(a.Name)
		e.text(a.Value)
	}
	e.time(deliverAt)
	e.time(expireAt)
	e.text(orderingKey)
	return sha256.Sum256(e.b)
}
