package shard_test

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

var errRemovalGrows = errors.New("a removal stores more payload bytes than it frees")

// checkRemovals is called before an entry is applied. It names the apply version by its number, so that it still checks
// if a rule is taken out of that version.
func checkRemovals(t fataler, state *shardtest.Mem, e *command.Entry) {
	t.Helper()
	version, err := record.ApplyVersion(state)
	if err == nil && version >= 11 {
		err = removalsShrink(state, e)
	}
	if err != nil {
		t.Fatalf("index %d: %v\n%s", e.Index, err, describe(e, nil))
	}
}

// removalsShrink checks that no trim, purge, erasure or deletion in an entry adds to the stored payload bytes. A
// publish in the same entry could hide the growth, so the commands are applied one by one, to a copy of the state.
func removalsShrink(state *shardtest.Mem, e *command.Entry) error {
	if !slices.ContainsFunc(e.Commands, removes) {
		return nil
	}
	identity, found, err := record.ReadIdentity(state)
	if err != nil || !found {
		return err // an empty state has nothing to remove
	}
	state = state.Clone()
	machine := shard.NewMachine(shardtest.ShardNumber, identity.Incarnation)
	for i, c := range e.Commands {
		var before, after uint64
		if removes(c) {
			if before, err = storedPayloadBytes(state); err != nil {
				return err
			}
		}
		single := command.Entry{Index: e.Index + uint64(i), Stamp: e.Stamp, Owner: e.Owner, Commands: []command.Command{c}}
		if _, _, err := machine.ApplyEntry(state, &single); err != nil {
			return err
		}
		if removes(c) {
			if after, err = storedPayloadBytes(state); err != nil {
				return err
			}
		}
		if after > before {
			return fmt.Errorf("%w: command %d, a %T, takes them from %d to %d", errRemovalGrows, i, c, before, after)
		}
	}
	return nil
}

// removes reports whether a command may trim, purge, erase or delete. It includes all control operations, since none of
// them has a reason to store a payload.
func removes(c command.Command) bool {
	switch c := c.(type) {
	case *command.Trim, *command.TrimEntries, *command.DropPayloads, *command.ControlStep, *command.EraseDefinitions:
		return true
	case *command.InstallDestination:
		return c.Destination.Deleted
	}
	return false
}

// storedPayloadBytes adds up the payloads in a state from the records that hold them, and trusts no counter.
func storedPayloadBytes(r record.Reader) (total uint64, err error) {
	err = r.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
		payload, err := payloadIn(k[0], v)
		total += uint64(len(payload))
		return true, err
	})
	return total, err
}

func payloadIn(kind byte, value []byte) ([]byte, error) {
	switch kind {
	case record.KeyPayload, record.KeyEntryPayload:
		return value, nil
	case record.KeyMessage:
		m, err := record.DecodeMessage(value)
		return m.Small, err
	case record.KeyEntry:
		e, err := record.DecodeEntry(value)
		return e.Payload, err
	case record.KeyMovedPayload:
		moved, err := record.DecodeMovedPayload(value)
		return moved.Small, err
	}
	return nil, nil
}
