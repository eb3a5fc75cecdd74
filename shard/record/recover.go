package record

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

// RecoverCounts says what a recover found. The first five counts add up to OperationRecord.Applied.
type RecoverCounts struct {
	DeadLettered, Expired, Waiting, Uncertain, Delivered uint64

	Erased  uint64 // erased messages among those that were refused with ErrPayloadRemoved
	Enabled uint64 // lanes that were disabled
	Paused  uint64 // lanes that an operator has paused, and that stay paused
}

// Selecting reports whether a recover is still looking for its messages.
func (o *OperationRecord) Selecting() bool {
	return o.Action == ActionRecover && !o.Selected && !o.Done
}

// NextAwaitsRecover is the NextReason of a generation that waits for its turn in a recover.
const NextAwaitsRecover = "RECOVER"
