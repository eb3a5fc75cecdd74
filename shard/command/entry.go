package command

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Entry is one log entry: commands that apply in vector order, each seeing the earlier ones, all at one stamped time.
type Entry struct {
	Index    uint64
	Stamp    policy.Time // stamped by the proposer; clamped to the shard clock at apply
	Owner    record.Epoch
	Commands []Command
}

// Command is one item of an entry's vector. The set is closed: the machine stops at a kind it does not know.
type Command interface{ Kind() record.Kind }

// Result is the outcome of one command. Rejected is nil if the command took effect, now or earlier.
type Result struct {
	Rejected     *record.Rejection
	Ref          record.Ref // the generation that the command concerned, if any
	Attempt      uint32
	Index        uint64 // of the log entry; for a deduplicated Submit or Publish, that of the first one
	Deduplicated bool   // the command had taken effect before, and this is its answer again
	State        record.GenerationState

	// Removed counts the generations that a Trim removed, or the payloads, versions or definitions that DropPayloads,
	// RemoveVersions or EraseDefinitions removed.
	Removed uint32
	// More is where a Trim continues, if more generations are old enough.
	More []byte
	// Pinned is the end time of the oldest generation that a Trim had to leave, other than for its idempotency key, or
	// 0.
	Pinned policy.Time

	Operation *record.OperationRecord // ControlStep: the operation's record after the step
	Page      []record.OperationItem  // ControlStep: what this page looked at
	At        policy.Time             // the shard clock when the command was applied
	Stream    *StreamResult           // of the commands of streams and subscriptions
}

// Err returns Rejected as an error, or nil if there is none.
func (r Result) Err() error {
	if r.Rejected == nil {
		return nil
	}
	return r.Rejected
}

// Tick moves the shard clock. In a restored shard it also says that the cluster is resumed.
type Tick struct{}

// RaiseVersion makes the shard apply every later command, also those of the same entry, by the rules of version To. If
// the shard is at that version or a higher one, nothing changes and the result is Deduplicated. Propose it only once
// every replica supports To: one that does not stops.
type RaiseVersion struct{ To uint32 }

// ResetClock sets the shard clock back to To, if it is more than policy.ResetAbove ahead. Without To it applies the
// next page of a reset that is under way. Stamps are ignored until the first page, so propose pages only while the
// proposer's stamps follow the new clock.
type ResetClock struct {
	Order uint64 // names the operation, so that a repetition changes nothing; not 0
	To    policy.Time
}

func (*ResetClock) Kind() record.Kind   { return record.KindResetClock }
func (*Tick) Kind() record.Kind         { return record.KindTick }
func (*RaiseVersion) Kind() record.Kind { return record.KindRaiseVersion }
