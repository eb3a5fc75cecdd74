package controlops

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"

	"github.com/sealane/sealane/shard/command"
)

// Hasher computes the canonical hash of an operation, by which a repeated request is told from another request with
// the same ID.
//
// A hash must stay the same in every release, because a request may be repeated through any node and after an upgrade.
// So the parameters of release 0.14 keep the encoding that they had. The methods that write one also clear it, and Sum
// adds whatever is left. A new parameter thus needs no code here, and cannot be forgotten.
type Hasher []byte

// Text moves a string into the hash.
func (h *Hasher) Text(s *string) {
	h.Number(new(uint64(len(*s))))
	*h = append(*h, *s...)
	*s = ""
}

// Number moves a number into the hash.
func (h *Hasher) Number[T ~uint8 | ~uint32 | ~uint64 | ~int64](n *T) {
	*h = binary.BigEndian.AppendUint64(*h, uint64(*n))
	*n = 0
}

// Uint32 is Number for the parameters that were encoded in four bytes.
func (h *Hasher) Uint32(n *uint32) {
	*h = binary.BigEndian.AppendUint32(*h, *n)
	*n = 0
}

// Flag moves a boolean into the hash.
func (h *Hasher) Flag(set *bool) {
	var b byte
	if *set {
		b = 1
	}
	*h = append(*h, b)
	*set = false
}

// word moves a boolean into the hash as a word if it is set, and as nothing otherwise.
func (h *Hasher) word(set *bool, word string) {
	if *set {
		h.Text(&word)
	}
	*set = false
}

// Sum returns the hash. rest has the parameters that were not moved into it, which are added in their stored form.
func (h Hasher) Sum[T any](rest T) [32]byte {
	var zero T
	left, _ := json.Marshal(rest) // parameters always encode
	if none, _ := json.Marshal(zero); !bytes.Equal(left, none) {
		h = append(h, left...)
	}
	return sha256.Sum256(h)
}

// requested returns the work without what a node or the control group has added to the request. A repeated request may
// find other values for these fields.
func (w Work) requested() Work {
	w.Named = 0
	w.Latest = 0
	w.Missed = nil
	w.Confirms = ""
	w.AsOf = 0
	w.NextPage = ""
	w.Unrelayed = 0
	w.Dropped = 0
	w.Party = 0
	w.Withdraws = false
	w.Listed = false
	w.OtherVersions = ""
	return w
}

// Hash is the canonical hash of an operation: its kind, scope, parameters and reason. The actor and the order of
// message IDs do not matter. The sequence of calls is frozen; see Hasher.
func (w *Work) Hash(reason string) [32]byte {
	rest := w.requested()
	rest.Kind = 0
	f := &rest.Filter
	h := append(Hasher("sealane control operation 1"), byte(w.Kind))
	h.Text(&rest.Namespace)
	h.Text(&rest.Destination)
	h.Number(&rest.Slot)
	h.Flag(&rest.AllSlots)
	h.Text(&f.Destination)
	h.Number(&f.Reason)
	h.Text(&f.ErrorClass)
	h.Number(&f.FailedAfter)
	h.Number(&f.FailedBefore)
	h.Number(&f.State)
	ids := SortIDs(w.Messages)
	h.Number(new(uint64(len(ids))))
	h = append(h, PackIDs(ids)...)
	h.Number(&rest.Generation)
	h.Number(&rest.Attempt)
	h.Number(&rest.Verdict)
	h.Text(&rest.Evidence)
	h.Number(&rest.Version)
	h.Number(&rest.FromVersion)
	h.Number(&rest.Rate)
	h.Flag(&rest.AllowDuplicate)
	h.Flag(&rest.DryRun)
	h.Text(&reason)
	if w.Kind.OnStreams() {
		h.Text(&rest.SeekTo)
		h.Flag(&rest.Force)
	}
	if w.SkipMissed {
		h.Flag(&rest.SkipMissed)
	}
	if w.Kind == Erase {
		h.Number(&rest.Offset)
	}
	h = append(h, command.PackEntries(w.Entries)...)
	h.word(&rest.IncludeHeld, "held")
	h.word(&rest.IncludeRestored, "restored")
	if f.ErrorHash|f.CauseHash != 0 {
		h.Text(new("row"))
		h.Number(&f.ErrorHash)
		h.Number(&f.CauseHash)
	}
	h.word(&rest.Part, "part")
	h.word(&rest.Urgent, "urgent")
	h.word(&rest.IgnoreExpireAt, "ignore_expire_at")
	if w.Kind == Recover {
		h.Flag(&rest.IncludeDelivered)
	}
	if w.SelectsByContent() {
		h.Text(&f.Error)
		h.Text(&f.EventType)
		h.Number(&f.DeliverAfter)
	}
	return h.Sum(rest)
}
