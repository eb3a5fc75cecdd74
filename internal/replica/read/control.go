package read

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// controlStepWait bounds each round trip of a remote read of the control group, whose callers have no context.
const controlStepWait = 2 * time.Second

var errControlQuarantined = fmt.Errorf("%w: this node's replica of the control group is quarantined",
	apierr.ErrNoReplica)

// remoteControl reads the control group's state on other nodes. As with the local state, consecutive calls do not share
// a snapshot.
type remoteControl struct {
	reader *Reader
	index  uint64
}

// ControlState returns a reader of the control state on another node that has applied index. It implements
// group.Remote.
func (rd *Reader) ControlState(index uint64) catalog.Reader { return remoteControl{rd, index} }

// Get reads one key.
func (c remoteControl) Get(key []byte) (value []byte, ok bool, err error) {
	err = c.view(func(s *remoteState, _ *time.Timer) (err error) {
		value, ok, err = s.Get(key)
		return err
	})
	return value, ok, err
}

// Scan reads a range.
func (c remoteControl) Scan(lower, upper []byte, reverse bool, fn func(key, value []byte) (bool, error)) error {
	var callerErr error
	err := c.view(func(s *remoteState, timeout *time.Timer) error {
		return s.Scan(lower, upper, reverse, func(key, value []byte) (more bool, _ error) {
			timeout.Stop()
			defer timeout.Reset(controlStepWait)
			more, callerErr = fn(key, value)
			return more && callerErr == nil, nil
		})
	})
	return errors.Join(callerErr, err)
}

// view calls read with a view on the first node that opens one. read also gets the timer that cancels the view, so that
// it can extend the timeout.
func (c remoteControl) view(read func(*remoteState, *time.Timer) error) error {
	failed := errControlQuarantined
	for _, node := range c.reader.holders(c.reader.groups.Control.Ref) {
		opened, err := c.viewOn(node, read)
		if err == nil {
			return nil
		}
		failed = fmt.Errorf("%w; node %s: %s", failed, node, err.Error())
		if opened {
			break // do not retry elsewhere, or a scan would repeat its keys
		}
	}
	return failed
}

func (c remoteControl) viewOn(node string, read func(*remoteState, *time.Timer) error) (opened bool, err error) {
	ctx, cancel := context.WithCancel(c.reader.proc.Running)
	defer cancel()
	timeout := time.AfterFunc(controlStepWait, cancel)
	defer timeout.Stop()
	open := &peerv1.OpenView{Group: catalog.ControlGroup, Index: c.index}
	state, _, err := openRemote(ctx, c.reader.peers.Client(node), open)
	if err != nil {
		return false, err
	}
	timeout.Reset(controlStepWait)
	return true, read(state, timeout)
}
