package txn

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Tx is the transaction of one log entry.
//
// The commands of an entry mostly change the same few lanes, partitions, cursors and lease records. Decoding and
// encoding such a record for every command would repeat the same work, so Tx holds one decoded copy, which commands
// change in place, and writes it back later. Until then the State has the old bytes: code that reads those records from
// the State must first write them back. Messages, generations and attempts are not cached. Each load decodes a new
// copy, and a change is lost unless the caller saves it.
type Tx struct {
	Workspace *Workspace
	State     record.State // points to gated
	gated     gatedState
	Entry     *command.Entry
	Ordinal   uint32      // the position of the current command in the entry
	Now       policy.Time // the shard clock, which only ResetClock sets back
	Meta      record.ShardMeta
	Effects   []command.Effect

	// Records that are cached until they are written back.
	Lanes     map[record.LaneID]*record.LaneRecord
	LaneOrder []record.LaneID // the keys of Lanes in the order of first use, which is the order of writing
	Records   CachedRecords
	Streams   *streamState // nil until a command uses a stream

	// Work that the current command leaves for its end.
	BegunExports  []record.Ref         // dead letters whose export has begun
	usesChanged   []*record.LaneRecord // lanes with several targets whose use counts have changed
	HealthChanged []*record.LaneRecord // lanes whose health or notifications have changed

	// What a command passes on to later commands of the entry.
	Claimed      Claimed
	Trims        Trims
	ControlItems int                      // items that control operations have processed
	Rewritten    int                      // bytes of message records that were rewritten to drop their payloads
	NextRank     map[record.LaneID]uint32 // the rank of each lane's next replay; see replayRank in package control
}

// Begin prepares an empty transaction for an entry, and moves the shard clock to the entry's stamp.
func (t *Tx) Begin(w *Workspace, st record.State, e *command.Entry) error {
	t.Workspace = w
	t.Entry = e
	t.Lanes = emptied(&w.Scratch.cachedLanes)
	t.Effects = reuse(&w.effects, usualEffects(e.Commands))
	t.gated = gatedState{State: st, meta: &t.Meta, changed: &w.Changed, uncertain: &w.UncertainChange}
	t.State = &t.gated
	if err := w.bind(st); err != nil {
		return err
	}
	b, ok, err := st.Get(record.MetaKey(t.KeyBuf()))
	if err != nil {
		return err
	}
	if ok {
		if t.Meta, err = record.DecodeMeta(b); err != nil {
			return err
		}
	} else {
		t.Meta.NextLane = 1
	}
	if !t.Meta.Reset.Fenced {
		t.Meta.Clock = max(t.Meta.Clock, e.Stamp)
	}
	t.Now = t.Meta.Clock
	return nil
}

// usualEffects estimates how many effects the commands will emit. That slice is the largest allocation of apply.
func usualEffects(commands []command.Command) (n int) {
	for _, c := range commands {
		switch c.(type) {
		case *command.Publish: // one for the whole entry
		case *command.Admit:
			n++
		default:
			n += 2
		}
	}
	return n
}

// KeyBuf returns an empty buffer for one key. Every call returns the same memory, so the key is valid for one call of
// the State, which copies it.
func (t *Tx) KeyBuf() record.KeyBuilder { return t.Workspace.keySpace[:0] }

// RecordBuf is like KeyBuf, for one encoded record.
func (t *Tx) RecordBuf() []byte { return t.Workspace.recordSpace[:0] }

// WriteLanes writes back every lane that the entry holds, changed or not.
func (t *Tx) WriteLanes() error {
	for _, id := range t.LaneOrder {
		key := record.LaneKey(t.KeyBuf(), id)
		if err := t.State.Set(key, record.EncodeLane(t.RecordBuf(), t.Lanes[id])); err != nil {
			return err
		}
	}
	return nil
}

// WriteCached writes back the lease records, partitions, cursors and lanes that the entry holds. Call it before a query
// of the state, which would otherwise miss what earlier commands of the entry have changed.
func (t *Tx) WriteCached() error {
	if err := t.WriteParts(); err != nil {
		return err
	}
	return t.WriteLanes()
}

// Emit appends an effect, stamped with the entry's owner and index.
func (t *Tx) Emit(e command.Effect) {
	e.Owner = t.Entry.Owner
	t.Effects = append(t.Effects, e)
}

// absenceNoter is a State that can save work if it is told that a key does not exist yet.
type absenceNoter interface {
	NoteAbsent(key []byte) error
}

// SetIndex writes an index entry. isNew promises that the key does not exist; the State of the tests checks that.
func (t *Tx) SetIndex(key, value []byte, isNew bool) error {
	if st, ok := t.gated.State.(absenceNoter); ok && isNew {
		if err := st.NoteAbsent(key); err != nil {
			return err
		}
	}
	return t.State.Set(key, value)
}

// Claimed is the first generation of a new message that the entry's next command will admit. Until then it exists only
// in memory: its record is written together with its attempt, and its entries in the due and deadline indexes only if
// the admission is refused.
type Claimed struct {
	ID record.MessageID
	G  *record.Generation
}

// Trims is a run of consecutive Trim commands in one entry. The leader trims many lanes at once, because messages of
// the same age are adjacent in the store, and everything that the run will read is fetched together.
type Trims struct {
	End      int                                  // the position of the first command after the run
	Messages map[record.MessageID]*record.Message // as earlier Trims of the run left them
	First    map[int]TerminalRange                // the first stretch of each Trim, by its position in the entry
}

// TerminalRange is a range of entries read from the terminal index.
type TerminalRange struct {
	Refs []record.Ref
	Last []byte // the position of the last entry
}
