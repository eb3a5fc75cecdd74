package peer

import (
	"context"
	"fmt"
	"time"
)

// Class says what a frame or call is, for Options.Intercept.
type Class uint8

// The classes.
const (
	ClassHeartbeat Class = iota + 1
	ClassVote            // votes and pre-votes
	ClassTransfer        // TimeoutNow
	ClassAppend
	ClassPing     // a link's check that its connection is alive
	ClassAnswer   // an answer to any of the above
	ClassSnapshot // one chunk of a snapshot
	ClassCall     // a unary call, or the opening of a stream, of a registered service
)

func (c Class) String() string {
	names := [...]string{"", "heartbeat", "vote", "transfer", "append", "ping", "answer", "snapshot", "call"}
	if int(c) < len(names) && c != 0 {
		return names[c]
	}
	return fmt.Sprintf("class(%d)", uint8(c))
}

// Verdict is the fault that a simulation injects into one frame or call. A byte stream cannot lose or reorder data, so
// such faults are injected here, above the stream.
type Verdict struct {
	// Drop discards a frame silently. A dropped chunk fails its snapshot, and a dropped call fails as if the node were
	// unreachable.
	Drop bool
	// Delay holds the frame back; later frames overtake it.
	Delay time.Duration
	// Copies is how many duplicates of the frame are sent. Snapshot chunks and calls are never duplicated.
	Copies int
}

// Intercept returns the Verdict for a frame or call that one node sends to another. It is called on hot paths, and is
// not called again for the duplicates that it asks for.
type Intercept func(from, to string, class Class) Verdict

// stall applies the verdict to a snapshot chunk or a call: it returns an error for Drop, and sleeps for Delay.
func (i Intercept) stall(ctx context.Context, from, to string, class Class) error {
	if i == nil {
		return nil
	}
	v := i(from, to, class)
	if v.Drop {
		return fmt.Errorf("%w: %s from %s to %s", ErrIntercepted, class, from, to)
	}
	if v.Delay <= 0 {
		return nil
	}
	select {
	case <-time.After(v.Delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
