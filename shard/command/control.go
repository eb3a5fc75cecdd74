package command

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// ControlStep is one page of a control operation in this shard's log. Page n is executed once, provided that n-1 pages
// were, the operation is not done, and the entry has capacity left. Any other step with the same hash changes nothing
// and returns the current record. So a step may be repeated, and a new coordinator continues from the record's Steps. A
// different hash gives ErrOperationConflict. All pages of an operation have the same fields except Step, Max, End and
// Events.
type ControlStep struct {
	OperationID string   // 1 to MaxOperationIDBytes; unique in its namespace
	Hash        [32]byte // canonical hash of the whole operation
	Actor       string
	Reason      string
	Action      record.ControlAction
	Namespace   string
	Step        uint32 // the page's number in this shard, from 1
	Max         uint32 // most items in this page, up to MaxControlPage; 0: MaxControlPage
	// End says that the operation was cancelled, and closes its record whatever Step is. Repeat the step until the
	// record is Done.
	End       bool
	Selection Selection
	Options

	// Version is the destination version that Repin moves to, or that Replay gives the new generations. Replay also
	// takes NewestVersion, and 0 for the version that they had.
	Version uint64

	// Verdict is the decision of Resolve. CloseLane with ResolveDeadLetter also ends what is in flight or UNCERTAIN.
	Verdict  ResolveVerdict
	Evidence string // what the operator offers as proof, recorded as an override unless something verifies it

	// Epoch is the control group's erasure epoch, in the steps of a removal; see EraseDefinitions.
	Epoch uint64

	// Erase is the one entry that an erasure names. An erasure of many has Entries and Selection.Messages instead, and
	// Erase.AsOf is then the time at which a search for them or their copies began, or 0.
	Erase   EntryToErase
	Entries []EntryToErase // in the order of SortEntries

	// Missed has the entries that the lanes drop for ResumeLane and Cancel, those that the lanes have not taken for
	// Seek, and those that a Recover walks through.
	Missed []Missed
	Events *EventPage // Recover

	IncludeDelivered bool // Recover: also replay delivered messages.

	Confirms    string // the ID of the dry run that limits the operation.
	IncludeHeld bool   // Cancel: the lanes drop the cancelled entries when they are relayed.
	// IncludeRestored makes Cancel take the messages that were restored from a backup.
	IncludeRestored bool
}

// Options are what an operation hands to each of its steps unchanged. The control group stores them too, as a part of
// controlops.Work, so each needs a JSON tag with omitempty.
//
// A new option needs only a field here, one of the same name in the log's ControlOptions, and one in the public API.
// It is then read from the request, stored, hashed, shown and given to the shards.
type Options struct {
	// AllowDuplicate makes Replay and Recover also send what may have been delivered.
	AllowDuplicate bool `json:"allow_duplicate,omitempty"`
	// DryRun only counts.
	DryRun bool `json:"dry_run,omitempty"`
	// IgnoreExpireAt gives the new generations of a Replay or Recover no expire_at.
	IgnoreExpireAt bool `json:"ignore_expire_at,omitempty"`
	// SeekTo is the next entry to read after a Seek: "beginning", "end", a time or an entry ID.
	SeekTo string `json:"seek_to,omitempty"`
	// Party is that of the actor. Like the actor, it is not part of the request.
	Party record.Party `json:"party,omitempty"`
	// Withdraws makes a Cancel end the uncertain messages too, and those in flight once their attempts fail. It follows
	// from the request and from the apply version.
	Withdraws bool `json:"withdraws,omitempty"`
	// Undo makes a sweep take a withdrawal back.
	Undo bool `json:"undo,omitempty"`
	// OtherVersions completes the selector of event types; see stream.Selects. It follows from the platform's catalog.
	OtherVersions string `json:"other_versions,omitempty"`
	// Listed says that the caller has named the messages of an Erase, although it has searched for their copies.
	Listed bool `json:"listed,omitempty"`
	// IncludeSkipped makes a Recover also send the events that the destination selects now and has never had.
	IncludeSkipped bool `json:"include_skipped,omitempty"`
}

func (*ControlStep) Kind() record.Kind { return record.KindControlStep }

// MaxSelectorBytes bounds a selector of event types.
const MaxSelectorBytes = 32 << 10

// EventTypes returns the selector of the step's event types; see stream.Selects.
func (c *ControlStep) EventTypes() string { return c.Selection.EventType + c.OtherVersions }

// Withdraw stores a withdrawal. A repetition changes nothing.
type Withdraw struct{ record.Withdrawal }

func (*Withdraw) Kind() record.Kind { return record.KindWithdraw }

// Removes reports whether the step belongs to the removal of a destination, stream, subscription or namespace.
func (c *ControlStep) Removes() bool {
	return c.Action == record.ActionDeleteNamespace ||
		c.Action == record.ActionCloseLane && c.Verdict == ResolveDeadLetter && !c.DryRun
}

// ResolveVerdict is an operator's decision about an UNKNOWN attempt.
type ResolveVerdict uint8

// Verdicts of Resolve.
const (
	ResolvePublished    ResolveVerdict = 1
	ResolveNotPublished ResolveVerdict = 2
	ResolveRetry        ResolveVerdict = 3
	ResolveDeadLetter   ResolveVerdict = 4
)

// Selection says what a step is about: messages by id, or else what matches every field that is set. What a filter
// selects is frozen at the position of the first page: what failed later is left alone.
type Selection struct {
	Messages   []record.MessageID // of this shard, at most MaxControlMessages, the same in every page
	Generation uint32             // with one message; 0: its current one
	Attempt    uint32             // Resolve, with one message; 0: each attempt that is UNKNOWN

	Destination string
	// Slots are the destination's slots in this shard, for the actions on lanes. Without any, every existing lane
	// is selected.
	Slots        []uint32
	State        record.GenerationState // DEAD_LETTERED or EXPIRED; StateUnspecified: DEAD_LETTERED
	Reason       record.TerminalReason
	ErrorClass   string      // the last one
	FailedAfter  policy.Time // at or after; Resolve: when the outcome became UNKNOWN; Recover: when it was published
	FailedBefore policy.Time // before; 0: no bound
	FromVersion  uint64      // Repin: only what is pinned to this version; 0: every other one

	// For Cancel, FailedAfter and FailedBefore bound the time at which a message was submitted or published.
	Error        string      // see errortext.Matches
	EventType    string      // exact, or a prefix followed by *
	DeliverAfter policy.Time // Cancel: only what is scheduled for this time or a later one

	ErrorHash, CauseHash uint64 // see query.DeadLetterFilter
}

// NewestVersion in a ControlStep's Version asks a Replay for the newest version of each message's destination.
const NewestVersion = ^uint64(0)

// MaxMissed bounds the cursors whose entries one resume skips.
const MaxMissed = 1024

// Missed describes the entries of one partition that a stopped push subscription has not relayed. A push subscription
// stops while its destination is disabled, and its entries wait in the stream until it is resumed.
type Missed struct {
	Subscription string `json:"subscription"` // its key
	Partition    uint32 `json:"partition,omitempty"`
	Seeks        uint32 `json:"seeks,omitempty"` // Cursor.Seeks
	Through      uint64 `json:"through"`         // the partition's head
	Entries      uint64 `json:"entries"`         // those that the subscription selects
	After        uint64 `json:"after,omitempty"` // the last offset that was relayed
}

// Has reports whether an entry is in the range, whichever subscription of its stream has made a message of it.
func (m Missed) Has(s *record.Source) bool {
	inPartition := stream.Of(m.Subscription) == stream.Of(s.Subscription) && m.Partition == s.Entry.Partition
	return inPartition && s.Entry.Offset > m.After && s.Entry.Offset <= m.Through
}
