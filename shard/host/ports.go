package host

import (
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Class says which part of the log's queue a proposal may use.
type Class uint8

// Classes of proposals. From ClassEngine on, a higher number allows a longer delay.
const (
	// ClassAdmission proposals may be refused when the log is busy, because nothing has been promised yet.
	ClassAdmission Class = 1
	// ClassEngine has reserved capacity, so that an admitted attempt can always be settled. Expiry, lane events and
	// trims use it too.
	ClassEngine Class = 2
	// ClassLowPriority is ClassEngine for outcomes that nothing waits for. The log may delay them by some milliseconds,
	// so that they share an entry with other commands.
	ClassLowPriority Class = 3
	// ClassDeferred is ClassLowPriority for outcomes whose loss in a crash needs no operator, because their messages
	// are then sent again. The log may delay them by tens of milliseconds.
	ClassDeferred Class = 4
)

// Log is the shard's replicated log. The Host proposes commands to it in batches, called vectors.
type Log interface {
	// Propose appends the commands, in order, without waiting. Either it returns an error and never calls done, or it
	// calls done exactly once: with one result per command after they are applied, or with an error. done is cheap and
	// may be called from any goroutine. The commands belong to the log until done is called, and the results belong to
	// the caller. The commands of one call may be split over several log entries.
	Propose(cmds []command.Command, class Class, done func(results []command.Result, err error)) error
}

// Store reads the shard's committed state. Once an effect has been passed to Host.Effects, the changes of its log entry
// must be visible.
type Store interface {
	Reader() record.Reader
}

// Carrier opens the Target of a destination version with the right adapter. It is called on the loop, so it may parse
// the definition and resolve references but must do no network I/O. An error makes the lane BLOCKED and its text is
// shown as the reason, so the text must not contain a secret.
type Carrier interface {
	// Target opens d. Unless credentials is nil, it is the target of a newer version with the same target key, whose
	// credentials replace those of d.
	Target(d *record.Destination, credentials []byte) (delivery.Target, error)
}

// Observer receives the Host's events, for metrics. Calls come from the loop and must not block. Namespace and
// destination are the only labels whose values are not from a fixed set.
type Observer interface {
	// Claimed reports that n admissions were proposed together.
	Claimed(n int)
	// ClaimDropped reports that the log rejected an admission, and which check failed.
	ClaimDropped(check string)
	// Sent reports that an admitted request was handed to its connection, lag after it was due.
	Sent(lane LaneName, lag time.Duration)
	// NotSent reports that an admitted attempt was settled without a request.
	NotSent(lane LaneName, why NotSentCause)
	// Returned reports that a request has ended, and how long it took.
	Returned(lane LaneName, took time.Duration)
	// ConnectFailed reports a failure to connect, with its error class.
	ConnectFailed(lane LaneName, class string)
	// Recovered reports that n attempts of an earlier leader are recorded as UNKNOWN.
	Recovered(n int)
}

// LaneName identifies a lane outside its shard, where the lane's ID means nothing.
type LaneName struct {
	Namespace, Destination string
	Slot                   uint32
}

// NotSentCause says why an admitted attempt was not sent.
type NotSentCause string

// The causes for which an admitted attempt is not sent.
const (
	NotSentWindow  NotSentCause = "SEND_WINDOW" // more than SendWindow has passed since the admission was applied
	NotSentDeposed NotSentCause = "NOT_LEADING" // the term that admitted the attempt is over
	NotSentNoClaim NotSentCause = "NO_CLAIM"    // the claim was given up before its admission was applied
	// NotSentWithdrawn is for an attempt that was committed early; see early.go.
	NotSentWithdrawn NotSentCause = record.ClassWithdrawn
)
