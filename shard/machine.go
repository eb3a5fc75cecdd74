package shard

import (
	"cmp"
	"fmt"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// Machine applies log entries for one shard. Everything that affects the result of a command is in the State; the
// Machine itself only caches facts that never change once they are written. A Machine is not safe for concurrent use.
type Machine struct {
	workspace txn.Workspace
	running   int // 1 + the position in its entry of the command that is being applied; 0: none
}

// NewMachine returns the machine of one shard of one cluster incarnation.
func NewMachine(shard uint16, incarnation uint64) *Machine {
	m := &Machine{workspace: txn.Workspace{Shard: shard, Incarnation: incarnation}}
	m.Reset()
	return m
}

// Reset empties the Machine's caches. Call it after the state was replaced, for example by a snapshot.
func (m *Machine) Reset() { m.workspace.Reset() }

// ApplyEntry runs the entry's commands in order and writes their changes to st, which the caller commits together with
// the entry's index. It returns one result for each command. An error means that the shard must stop at this index,
// because the state is corrupt or the entry holds something that this build does not know. After an error the caller
// must not commit st.
func (m *Machine) ApplyEntry(
	st record.State, e *command.Entry,
) (results []command.Result, effects []command.Effect, err error) {
	w := &m.workspace
	w.Created = w.Created[:0]
	w.Changed = w.Changed[:0]
	w.UncertainChange = 0
	m.running = 0
	defer func() {
		w.Scratch.Reset()
		if err != nil {
			m.Reset() // the caches may hold records of the failed entry, which will not be committed
		}
	}()
	t, err := m.begin(st, e)
	if err != nil {
		return nil, nil, err
	}
	if len(e.Commands) == 0 && t.Meta.Reset.Index != 0 {
		// A new leader stamps its first, empty entry before it has applied the log. If the log holds a reset of the
		// clock, that stamp may still carry the wrong time. So after a reset, empty entries do not move the clock.
		return nil, nil, nil
	}
	results = w.NewResults(len(e.Commands))
	for i, c := range e.Commands {
		m.running = i + 1
		r, err := t.command(i, c)
		if err != nil {
			return nil, nil, fmt.Errorf("index %d, command %d: %w", e.Index, i, err)
		}
		r.Index = cmp.Or(r.Index, e.Index)
		r.At = t.Now
		results[i] = r
	}
	m.running = 0
	if err := t.finish(); err != nil {
		return nil, nil, fmt.Errorf("index %d: %w", e.Index, err)
	}
	return results, t.Effects, nil
}

// FailedCommand returns the position in the last log entry of the command that has failed or panicked, or -1 if none
// has.
func (m *Machine) FailedCommand() int { return m.running - 1 }

// Created returns the lane of each generation that the last log entry created. The slice is valid until the next entry
// is applied.
func (m *Machine) Created() []record.LaneID { return m.workspace.Created }

// ChangedLanes returns the lanes whose records the last log entry wrote or deleted. The slice is valid until the next
// entry is applied.
func (m *Machine) ChangedLanes() []record.LaneID { return m.workspace.Changed }

// UncertainChange returns by how much the last log entry changed the number of attempts that ScanUncertain lists.
func (m *Machine) UncertainChange() int64 { return m.workspace.UncertainChange }

// DiscardLeases tells the Machine whether it may leave the leased messages out of the results of Lease commands, and
// Effect.Submit out of the effects. Pass true if nobody waits for the results of the next log entries. The stored state
// is the same either way.
func (m *Machine) DiscardLeases(discard bool) { m.workspace.Unheard = discard }

// Recycle hands back the slices that ApplyEntry returned, so that the next entry can reuse their memory. Pass nil for a
// slice that is still in use.
func (m *Machine) Recycle(results []command.Result, effects []command.Effect) {
	m.workspace.Recycle(results, effects)
}

func (m *Machine) begin(st record.State, e *command.Entry) (*tx, error) {
	t := new(tx)
	if err := t.Begin(&m.workspace, st, e); err != nil {
		return nil, err
	}
	return t, nil
}
