package record

import "time"

// A recover has two phases. It first puts everything that it will send into its queue, and holds back the waiting
// messages, so that none overtakes an earlier one that has failed. Then it opens the lanes and sends the queue from the
// front, at the operation's rate. Each message is judged by its state at that moment.
//
// The queue is stored like a replay's, under ReplayQueuePrefix, and sorted by part, ordering key and original place. A
// waiting message is held back by moving its next attempt far ahead. Its item in the queue remembers the former time,
// so that a cancelled recover leaves the message as it was.

// RecoverMark names the recover operation that is running on a destination.
type RecoverMark struct{ Namespace, Destination, Operation string }

func DecodeRecoverMark(b []byte) (*RecoverMark, error) {
	d := OpenRecord("recover mark", b)
	m := &RecoverMark{Namespace: d.Text(), Destination: d.Text(), Operation: d.Text()}
	return m, d.Finish()
}

// RecoverCounts says what a recover found. The counts of the first two lines add up to OperationRecord.Applied.
type RecoverCounts struct {
	DeadLettered, Expired, Waiting, Uncertain, Delivered uint64
	Skipped, NotKnown                                    uint64 // from apply version 15, like LeftUnknown and AtLeast

	LeftUnknown uint64 // events that include_skipped has left out, because the destination may have had them
	AtLeast     bool   // a dry run has stopped counting

	Erased  uint64 // erased messages among those that were refused with ErrPayloadRemoved
	Enabled uint64 // lanes that were disabled
	Paused  uint64 // lanes that an operator has paused, and that stay paused
}

// DryRunTime is how long the dry run of a recover looks for messages and events. It needs as long again to count them.
const DryRunTime = 700 * time.Millisecond

// Walk is how far a recover has come through the streams of its destination; see command.EventPage.
type Walk struct {
	Leg, Offset uint64
	Done        bool
}

// Selecting reports whether a recover is still looking for its messages.
func (o *OperationRecord) Selecting() bool {
	return o.Action == ActionRecover && !o.Selected && !o.Done
}

// NextAwaitsRecover is the NextReason of a generation that waits for its turn in a recover.
const NextAwaitsRecover = "RECOVER"
