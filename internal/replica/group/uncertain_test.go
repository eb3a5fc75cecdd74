package group

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/shardtest"
)

// The first request may come at any step of an entry's apply, and that entry must be counted once.
func TestUncertainCounterBeginsAtAnyStep(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := storage.Open(storage.Options{Dir: "data", FS: vfs.NewMem()})
	must(err)
	defer store.Close()
	state, s := store.State(1), shardtest.NewShard()
	var counter uncertainCounter
	for i, askAt := range []string{"applied", "visible", "committed"} {
		index := uint64(i + 1)
		reach := func(step string) {
			if step == askAt {
				_, err := counter.count(state)
				must(err)
			}
		}
		counter.reset()
		submit := s.Submit("d", "x")
		unknown := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable}
		entry := &command.Entry{Index: index, Stamp: s.Now, Owner: s.Owner, Commands: []command.Command{
			&command.InstallDestination{Destination: shardtest.Destination("d")},
			submit,
			&command.Admit{ID: submit.ID, Generation: 1, Attempt: 1},
			&command.RecordOutcome{ID: submit.ID, Generation: 1, Attempt: 1, Outcome: unknown},
		}}
		batch := state.NewBatch()
		_, _, err := s.Machine.ApplyEntry(batch, entry)
		must(err)
		counter.note(index, s.Machine.UncertainChange())
		reach("applied")
		batch.SetApplied(index)
		must(batch.Commit())
		batch.Close()
		reach("visible")
		counter.commit()
		reach("committed")
		got, err := counter.count(state)
		must(err)
		if got != index {
			t.Errorf("first asked when the entry was %s: %d uncertain attempts, want %d", askAt, got, index)
		}
	}
}
