package controlops

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// VersionLatest, as Work.Version, selects the newest version of each destination.
const VersionLatest = command.NewestVersion

// Filter selects failed generations or, for resolve, UNKNOWN attempts. Every field that is set must match. The zero
// Filter matches every dead letter, or every UNKNOWN attempt, of the namespace.
type Filter struct {
	Destination string                `json:"destination,omitempty"`
	Reason      record.TerminalReason `json:"reason,omitempty"`
	ErrorClass  string                `json:"error_class,omitempty"`
	// FailedAfter (inclusive) and FailedBefore (exclusive) bound when a generation failed, or when an attempt became
	// UNKNOWN. For cancel_messages and recover they bound when a message was submitted or published.
	FailedAfter  policy.Time `json:"failed_after,omitempty"`
	FailedBefore policy.Time `json:"failed_before,omitempty"`
	// State is record.StateDeadLettered or record.StateExpired. 0 selects both states for abandon_export, and
	// record.StateDeadLettered for any other kind.
	State record.GenerationState `json:"state,omitempty"`

	// These fields mean the same as in command.Selection.
	Error        string      `json:"error,omitempty"`
	EventType    string      `json:"event_type,omitempty"`
	DeliverAfter policy.Time `json:"deliver_after,omitempty"`

	// ErrorHash and CauseHash select one row of a dead-letter count; see query.DeadLetterFilter.
	ErrorHash uint64 `json:"error_hash,omitempty"`
	CauseHash uint64 `json:"cause_hash,omitempty"`
}

// Work is what an operation on lanes or messages is to do: its kind and its parameters. The struct has the parameters
// of all kinds, and those that a kind does not use are zero.
//
// It is the only copy of a request's parameters: the control group stores it, Hash covers it, and responses show it. A
// field has the name of its field in the log's OperationWork and, where it can, of that in the public API, because the
// copies go by name. A new parameter that only the shards act on belongs in command.Options.
type Work struct {
	Kind      Kind   `json:"kind"`
	Namespace string `json:"namespace"`
	// Destination names the destination of a lane operation, repin_messages, cancel_messages or recover. The Kind
	// constants say what it names for the other kinds.
	Destination string `json:"destination,omitempty"`
	// Slot selects the one lane that a lane operation works on, unless AllSlots is set.
	Slot     uint32 `json:"slot,omitempty"`
	AllSlots bool   `json:"all_slots,omitempty"`
	// Filter selects the items of replay, resolve, purge and abandon_export, unless Messages names them. A resolve with
	// an Attempt names exactly one message.
	Filter Filter `json:"filter,omitzero"`
	// Messages are stored separately from the operation's record, so that a listing of operations does not read up to a
	// thousand IDs for each.
	Messages []record.MessageID `json:"-"`
	// Named is how many message IDs the request has listed. The operation's record keeps this count in place of the
	// IDs. It is not part of the request.
	Named uint32 `json:"named,omitempty"`
	// Generation (0: the current one), Attempt (0: the whole message), Verdict and Evidence are for resolve.
	Generation uint32                 `json:"generation,omitempty"`
	Attempt    uint32                 `json:"attempt,omitempty"`
	Verdict    command.ResolveVerdict `json:"verdict,omitempty"`
	Evidence   string                 `json:"evidence,omitempty"`
	// Version is the destination version that replay and repin_messages give their generations, or VersionLatest. For
	// replay, 0 keeps the pinned version.
	Version uint64 `json:"version,omitempty"`
	// Latest is the version that VersionLatest stood for when the operation was registered, if the operation is on one
	// destination. It is not part of the request.
	Latest uint64 `json:"latest,omitempty"`
	// FromVersion limits repin_messages to the messages that are pinned to this version. 0 selects every version other
	// than Version.
	FromVersion uint64 `json:"from_version,omitempty"`
	// Rate is the limit in items per second, over all shards. 0 selects the kind's default.
	Rate uint32 `json:"rate,omitempty"`
	command.Options
	// Force deletes a subscription or stream even if it has unsettled work.
	Force bool `json:"force,omitempty"`
	// SkipMissed makes resume_lane skip the stream entries that the destination has missed. Missed lists those entries
	// as they were found at the time of the request; it is not part of the request itself. For its use
	// in other kinds, see command.ControlStep.
	SkipMissed bool             `json:"skip_missed,omitempty"`
	Missed     []command.Missed `json:"missed,omitempty"`
	// IncludeHeld makes cancel_messages cancel the entries in Missed too. Unrelayed counts the held entries that stay.
	IncludeHeld bool `json:"include_held,omitempty"`
	// IncludeRestored makes cancel_messages also cancel restored messages, which the old cluster may have sent.
	IncludeRestored bool `json:"include_restored,omitempty"`
	// Part means that the operation is one destination's share of an operation on all destinations.
	Part bool `json:"part,omitempty"`
	// Confirms is the registered ID of the dry run that limits the operation. It is left out of the hash, because a
	// repeated request comes with a new dry run, and must still match the operation that the first request registered.
	Confirms string `json:"confirms,omitempty"`
	// Offset is the offset of the entry to erase.
	Offset uint64 `json:"offset,omitempty"`
	// AsOf is a time at which the entry to erase existed, so that a later entry with the same ID is left alone; see
	// command.EntryToErase. In an erasure by attribute it is when the search began. With a Filter of dead letters, it
	// leaves out those that fail later. A withdrawal begins then. In a recover it is the time of the oldest kept
	// event, if retention has removed some that the recover asks for. It is not part of the request.
	AsOf policy.Time `json:"as_of,omitempty"`
	// Entries are what an erasure without a Destination erases, beside Messages. They are stored apart like Messages.
	Entries []command.EntryToErase `json:"-"`
	// NextPage is the page token of a search by attribute that has stopped early. It is not part of the request.
	NextPage string `json:"next_page,omitempty"`
	// Urgent makes the nodes remove the erased content from their files at once.
	Urgent bool `json:"urgent,omitempty"`
	// IncludeDelivered makes a recover operation replay delivered messages too.
	IncludeDelivered bool `json:"include_delivered,omitempty"`
	// Unrelayed counts the entries that were waiting to be relayed to the destination when a recover operation was
	// requested. Dropped counts the entries that retention had removed before they were relayed. Neither is part of the
	// request.
	Unrelayed uint64 `json:"unrelayed,omitempty"`
	Dropped   uint64 `json:"dropped,omitempty"`
}

// PerSecond returns Rate, or the kind's default if Rate is 0.
func (w *Work) PerSecond() uint32 {
	switch {
	case w.Rate != 0:
		return w.Rate
	case w.Kind.CreatesMessages():
		return DefaultReplayRate
	}
	return DefaultRate
}

// Queued reports whether the operation waits in its namespace's own queue, where it does not count towards the
// cluster's limits on operations. That holds for a recover, a replay of a single message, and a part.
func (w *Work) Queued() bool {
	return w.Kind.has(queued) || w.Part || w.Kind == Replay && len(w.Messages) == 1
}

// ErasesMany reports whether the operation erases lists of entries and messages, and not one entry of one stream.
func (w *Work) ErasesMany() bool { return w.Kind == Erase && w.Destination == "" }

// EventIDs returns the event IDs of Entries.
func (w *Work) EventIDs() (ids []string) {
	for _, e := range w.Entries {
		ids = append(ids, e.EventID(w.Namespace).String())
	}
	return ids
}

// EventTypes returns the selector of the filter's event types; see stream.Selects.
func (w *Work) EventTypes() string { return w.Filter.EventType + w.OtherVersions }

// SelectsByContent reports whether the filter selects by an error, an event type or a delivery time.
func (w *Work) SelectsByContent() bool {
	return w != nil && (w.Filter.Error != "" || w.Filter.EventType != "" || w.Filter.DeliverAfter != 0)
}

// Violation describes an invalid parameter. Field is the parameter's name in the public API.
type Violation struct{ Field, Text string }

// violation returns a Violation with a formatted text.
func violation(field, format string, args ...any) *Violation {
	return &Violation{Field: field, Text: fmt.Sprintf(format, args...)}
}

// Check returns the first parameter that is invalid regardless of the cluster's state, or nil.
func (w *Work) Check() *Violation {
	switch {
	case !w.Kind.HasWork():
		return violation("kind", "is %d, which is not an operation on lanes or messages", w.Kind)
	case w.Rate > MaxRate:
		return violation("rate_per_second", "is %d, the limit is %d", w.Rate, MaxRate)
	case w.ErasesMany() && (!command.ValidEntries(w.Entries) || len(w.Messages) > MaxMessages):
		return violation("event_ids", "must be at most %d, and message_ids %d", command.MaxErasedEntries, MaxMessages)
	case w.ErasesMany():
		return nil
	case !w.Kind.selects() && (w.Destination == "" || len(w.Destination) > command.NameLimit(w.Destination)):
		return violation("destination", "must have 1 to %d bytes", record.MaxDestinationName)
	case w.Kind == RepinMessages && w.Version == 0:
		return violation("version", "must be latest or a number from 1")
	case w.Kind == RepinMessages && w.Version == w.FromVersion:
		return violation("from_version", "is the version that messages shall move to")
	case w.Kind == Recover && w.Filter.FailedBefore != 0 && w.Filter.FailedAfter >= w.Filter.FailedBefore:
		return violation("until", "must be later than since")
	case w.Kind == CancelMessages && w.Filter.FailedBefore != 0 && w.Filter.FailedAfter >= w.Filter.FailedBefore:
		return violation("accepted_before", "must be later than accepted_after")
	case len(w.Filter.Error) > record.MaxKeyBytes || !utf8.ValidString(w.Filter.Error):
		return violation("filter.error", "must be at most %d bytes of UTF-8", record.MaxKeyBytes)
	case len(w.Filter.EventType) > record.MaxKeyBytes || !utf8.ValidString(w.Filter.EventType):
		return violation("filter.event_type", "must be at most %d bytes of UTF-8", record.MaxKeyBytes)
	case w.SkipMissed && (w.Kind != ResumeLane || !w.AllSlots):
		return violation("skip_missed", "cannot be given together with a slot")
	case w.IncludeRestored && w.Kind != CancelMessages:
		return violation("include_restored", "goes only with cancel_messages")
	case w.IncludeHeld && (w.Kind != CancelMessages || len(w.Missed) > command.MaxMissed):
		return violation("include_held", "covers %d partitions of subscriptions, the limit is %d; seek them instead",
			len(w.Missed), command.MaxMissed)
	case w.Kind == Recover && len(w.Missed) > command.MaxMissed:
		return violation("destination", "is fed by %d partitions of subscriptions, the limit is %d; seek them instead",
			len(w.Missed), command.MaxMissed)
	case len(w.Missed) > command.MaxMissed,
		len(w.Missed) > 0 && !w.SkipMissed && !w.IncludeHeld && w.Kind != Recover && w.Kind != Seek:
		return violation("skip_missed", "covers %d partitions of subscriptions, the limit is %d; seek them instead",
			len(w.Missed), command.MaxMissed)
	case w.Kind == Erase && (w.Offset == 0 || w.AllSlots):
		return violation("entry_id", "must name one entry")
	case w.Kind.selects():
		if v := w.checkSelection(); v != nil {
			return v
		}
		if w.Kind == Resolve {
			return w.checkResolve()
		}
	}
	return nil
}

func (w *Work) checkResolve() *Violation {
	switch {
	case len(w.Messages) != 1 && w.Attempt != 0:
		return &Violation{Field: "attempt", Text: "needs exactly one message id"}
	case len(w.Messages) != 1 && w.Generation != 0:
		return &Violation{Field: "generation", Text: "needs exactly one message id"}
	case w.Verdict < command.ResolvePublished || w.Verdict > command.ResolveDeadLetter:
		return &Violation{Field: "verdict", Text: "must be PUBLISHED, NOT_PUBLISHED, RETRY or DEAD_LETTER"}
	case !utf8.ValidString(w.Evidence):
		return &Violation{Field: "evidence", Text: "is not UTF-8"}
	}
	return nil
}

func (w *Work) checkSelection() *Violation {
	f := &w.Filter
	switch {
	case len(w.Messages) > MaxMessages:
		return violation("message_ids", "has %d ids, the limit is %d", len(w.Messages), MaxMessages)
	case len(w.Messages) > 0 && *f != Filter{}:
		return violation("filter", "cannot be given together with message ids")
	case len(f.Destination) > command.NameLimit(f.Destination):
		return violation("filter.destination", "has %d bytes, the limit is %d",
			len(f.Destination), record.MaxDestinationName)
	case len(f.ErrorClass) > MaxErrorClassBytes || !utf8.ValidString(f.ErrorClass):
		return violation("filter.error_class", "must be at most %d bytes of UTF-8", MaxErrorClassBytes)
	case f.State != 0 && f.State != record.StateDeadLettered && f.State != record.StateExpired:
		return violation("filter.state", "must be DEAD_LETTERED or EXPIRED")
	case w.Kind == Resolve && (f.State != 0 || f.Reason != 0):
		return violation("filter", "of attempts has no state and no reason")
	case f.FailedBefore != 0 && f.FailedAfter >= f.FailedBefore:
		return violation("filter.failed_before", "must be later than failed_after")
	case w.Version != 0 && w.Version != VersionLatest && f.Destination == "" && len(w.Messages) == 0:
		return violation("version", "can be a number only with filter.destination or message_ids")
	}
	return nil
}

// CoversExports reports whether an operation on all lanes of a destination also applies to its export lanes, which
// carry other destinations' dead letters to it. Export lanes are paused, resumed and reset with the destination, but
// never closed.
func (w *Work) CoversExports() bool {
	return w.AllSlots && w.Kind.has(exports)
}

// ExportSlot is the slot number of the lane that carries a shard's dead letters to another destination.
func ExportSlot(number uint16) uint32 { return record.ExportSlot(number) }

// OnDestination returns the destination whose lanes determine the operation's shards. It is empty if the operation is
// not limited to one destination, for example because it names messages or covers a whole namespace.
func (w *Work) OnDestination() string {
	if w.Kind == DeleteNamespace {
		return ""
	}
	if w.Kind.selects() && len(w.Messages) == 0 {
		return w.Filter.Destination
	}
	return w.Destination
}

// Targets returns the numbers of the shards that an operation works on, in ascending order. slots holds the shard of
// each slot of OnDestination, and shards is the number of shards in the cluster.
func (w *Work) Targets(slots []uint16, shards uint32) []uint16 {
	var out []uint16
	switch {
	case len(w.Messages) > 0 && w.Kind != Erase:
		for _, id := range w.Messages {
			out = append(out, id.Shard())
		}
	case w.OnDestination() == "" || w.Kind == Erase:
		for i := range shards {
			out = append(out, uint16(i))
		}
	case (w.Kind.OnLanes() || w.Kind == Seek) && !w.AllSlots:
		if int(w.Slot) < len(slots) {
			out = append(out, slots[w.Slot])
		}
	default:
		out = slices.Clone(slots)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// RemovesDestination reports whether the operation deletes its destination and leaves nothing pending. That is a
// CloseLane of all slots whose verdict gives up what is UNCERTAIN, or the deletion of a stream or subscription.
func (w *Work) RemovesDestination() bool {
	if w != nil && (w.Kind == DeleteSubscription || w.Kind == DeleteStream) {
		return true
	}
	return w != nil && w.Kind == CloseLane && w.AllSlots && w.Verdict == command.ResolveDeadLetter && !w.DryRun
}
