package relay

import (
	"errors"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func TestFanOutEndsWithItsPartition(t *testing.T) {
	// withStreams returns a state whose partitions got their IDs in the order of the keys.
	withStreams := func(keys ...string) record.Reader {
		commands := []command.Command{&command.RaiseVersion{To: uint32(rules.Newest)}}
		for _, key := range keys {
			commands = append(commands, &command.InstallDestination{Destination: shardtest.Stream(key, stream.Stream{})})
		}
		s := shardtest.NewShard()
		for _, c := range commands {
			if results, _, err := s.Apply(c); err != nil || results[0].Rejected != nil {
				t.Fatalf("%T: %v, %v", c, results, err)
			}
		}
		return s.State
	}
	f := newFanOut(&worker{part: shardtest.Part("jobs:", 0)})
	for range 2 {
		if err := f.load(withStreams("jobs:"), nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.load(withStreams("earlier:", "jobs:"), nil); !errors.Is(err, errConcurrentChange) {
		t.Errorf("got %v for another partition of the same name, want a new start", err)
	}
}
