package command

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// MaxErasedEntries bounds the entries that one erasure names, since each of its pages carries them all.
const MaxErasedEntries = 1000

// EntryToErase names an entry of a stream.
//
// Every shard runs the same pages of an erasure, since push subscriptions make messages in any shard. The first page
// stops the entry from spreading: its partition hides it from readers, and each shard stores a mark that keeps a late
// Relay from delivering it. From then on no message with its content is made, so one walk finds them all. The entry
// keeps its payload until the end of that walk, because messages of groups that are not yet erased share it.
type EntryToErase struct {
	Stream    string // its key; empty if the stream is the step's Selection.Destination
	Partition uint32
	Offset    uint64
	// AsOf is a time of the partition's shard at which the entry existed. A restore, or a new stream of the same name,
	// may give its ID to a later entry, which is left alone.
	AsOf policy.Time
}

// EntryToEraseOf names the entry of an event. Partition and Offset are those of the ID, even if it is a given one.
func EntryToEraseOf(key string, id stream.EventID) EntryToErase {
	return EntryToErase{Stream: key, Partition: id.Entry().Partition, Offset: id.Entry().Offset, AsOf: id.PublishedAt()}
}

// EventID is the inverse of EntryToEraseOf.
func (e EntryToErase) EventID(namespace string) stream.EventID {
	return stream.NewEventID(namespace, e.Stream, stream.EntryID{Partition: e.Partition, Offset: e.Offset}, e.AsOf)
}

// ErasesMany reports whether the step belongs to an erasure of lists of entries and messages.
func (c *ControlStep) ErasesMany() bool {
	return c.Action == record.ActionErase && c.Selection.Destination == ""
}

// ValidEntries reports whether one erasure may name these entries.
func ValidEntries(entries []EntryToErase) bool {
	malformed := func(e EntryToErase) bool { return !stream.IsStream(e.Stream) || len(e.Stream) > stream.MaxKeyBytes }
	return len(entries) <= MaxErasedEntries && !slices.ContainsFunc(entries, malformed)
}

// SortEntries sorts entries by stream, partition and offset, and removes duplicates.
func SortEntries(entries []EntryToErase) []EntryToErase {
	slices.SortFunc(entries, func(a, b EntryToErase) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.AsOf, b.AsOf))
	})
	return slices.Compact(entries)
}

// PackEntries encodes entries for the log and for the control group's state.
func PackEntries(entries []EntryToErase) []byte {
	var e record.Encoder
	for _, entry := range entries {
		e.Text(entry.Stream)
		e.Uints(uint64(entry.Partition), entry.Offset)
		e.Time(entry.AsOf)
	}
	return e.B
}

// UnpackEntries reads what PackEntries wrote.
func UnpackEntries(b []byte) (entries []EntryToErase, err error) {
	d := record.Decoder{B: b, What: "entries to erase"}
	for len(d.B) > 0 {
		entries = append(entries, EntryToErase{Stream: d.Text(), Partition: d.U32(), Offset: d.Uint(), AsOf: d.Time()})
	}
	return entries, d.Finish()
}
