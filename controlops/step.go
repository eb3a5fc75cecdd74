package controlops

import "github.com/sealane/sealane/shard/command"

// Order is an operation in the form that its shards receive.
type Order struct {
	ID            string
	Hash          [32]byte
	Actor, Reason string
	Work          *Work
}

// Step builds the command for the operation's next page in the shard with the given number. executed is how many pages
// that shard has executed, and most bounds the items of the new page. slots are the slots of Work.OnDestination that
// the shard holds. end tells the shard that the operation was cancelled.
func (o *Order) Step(number uint16, slots []uint32, executed, most uint32, end bool) *command.ControlStep {
	w := o.Work
	c := &command.ControlStep{
		OperationID:      o.ID,
		Hash:             o.Hash,
		Actor:            o.Actor,
		Reason:           o.Reason,
		Action:           w.Kind.traits().action,
		Namespace:        w.Namespace,
		Step:             executed + 1,
		Missed:           w.Missed,
		Max:              most,
		End:              end,
		Options:          w.Options,
		Version:          w.Version,
		Verdict:          w.Verdict,
		Evidence:         w.Evidence,
		Confirms:         w.Confirms,
		IncludeHeld:      w.IncludeHeld,
		IncludeRestored:  w.IncludeRestored,
		IncludeDelivered: w.IncludeDelivered,
		Selection: command.Selection{
			Generation:   w.Generation,
			Attempt:      w.Attempt,
			Destination:  w.OnDestination(),
			State:        w.Filter.State,
			Reason:       w.Filter.Reason,
			ErrorClass:   w.Filter.ErrorClass,
			FailedAfter:  w.Filter.FailedAfter,
			FailedBefore: w.Filter.FailedBefore,
			FromVersion:  w.FromVersion,
			Error:        w.Filter.Error,
			EventType:    w.Filter.EventType,
			ErrorHash:    w.Filter.ErrorHash,
			CauseHash:    w.Filter.CauseHash,
			DeliverAfter: w.Filter.DeliverAfter,
		},
	}
	if w.RemovesDestination() {
		c.Verdict = command.ResolveDeadLetter
	}
	if w.Kind == DeleteNamespace {
		c.Selection.Destination = w.Destination
	}
	if w.Kind == Erase {
		c.Erase = command.EntryToErase{Partition: w.Slot, Offset: w.Offset, AsOf: w.AsOf}
		c.Entries = w.Entries
	}
	if w.Kind.selects() && w.AsOf != 0 && (w.Filter.FailedBefore == 0 || w.AsOf < w.Filter.FailedBefore) {
		c.Selection.FailedBefore = w.AsOf.Add(1)
	}
	if w.Version == VersionLatest && w.Latest != 0 {
		c.Version = w.Latest
	}
	// A circuit reset of all slots lists no slots in its command, so that it covers only the lanes that exist. A lane
	// that has never had a message has no circuit to reset.
	resetsAll := w.Kind == ResetCircuit && w.AllSlots
	if w.Kind.OnLanes() && !resetsAll || w.IncludeHeld {
		c.Selection.Slots = slots
	}
	for _, id := range w.Messages {
		if id.Shard() == number {
			c.Selection.Messages = append(c.Selection.Messages, id)
		}
	}
	return c
}
