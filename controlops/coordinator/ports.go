package coordinator

import (
	"context"
	"errors"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// ErrNotLeading is wrapped by the errors of Control's methods when this node does not lead the control group, or
// stopped leading during the call. The coordinator then stops, and Run returns the error.
var ErrNotLeading = errors.New("coordinator: this node does not lead the control group")

// Control is the control group as its leader sees it. Its methods are called from several goroutines.
type Control interface {
	// Read calls fn with one consistent view of the control state that this node has applied. The view includes every
	// command for which Propose has returned a result, and everything that earlier leaders committed.
	Read(ctx context.Context, fn func(catalog.Reader) error) error
	// Propose puts a command into the log and returns its result. A refusal by the state machine is in Result.Err.
	// After an error the command may or may not be in the log.
	Propose(ctx context.Context, c catalog.Command) (catalog.Result, error)
}

// Shards sends steps to the leaders of shards, on whichever nodes they are. Its methods are called from several
// goroutines.
type Shards interface {
	// Step proposes a step to a shard and returns its result. After an error the step may or may not be in the shard's
	// log; proposing it again is harmless.
	Step(ctx context.Context, number uint16, c *command.ControlStep) (command.Result, error)
	// Feed completes a step of a recover: it limits the page to what the shard's lanes can send soon, and adds the
	// events from their streams. slots are the destination's in that shard. fed has the generations of earlier steps
	// that may not have been sent yet, and unsent those that have not. If the step must wait, ready is false.
	Feed(
		ctx context.Context, number uint16, slots []uint32, c *command.ControlStep, fed []record.Ref,
	) (unsent []record.Ref, ready bool, err error)
}
