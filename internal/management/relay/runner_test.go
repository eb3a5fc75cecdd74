package relay

import (
	"slices"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func TestTermBeginsWithPartitionsThatHaveEntriesToRelay(t *testing.T) {
	commands := []command.Command{&command.RaiseVersion{To: uint32(rules.Newest)}}
	for _, d := range []record.Destination{
		shardtest.Destination("hook"),
		shardtest.Stream("a:", stream.Stream{}),
		shardtest.Stream("b:", stream.Stream{}),
		shardtest.Stream("c:", stream.Stream{}),
		shardtest.Subscription("c:hook", stream.Subscription{Type: stream.Push, Destination: "hook"}, 0),
	} {
		commands = append(commands, &command.InstallDestination{Destination: d})
	}
	for _, key := range []string{"a:", "c:"} {
		commands = append(commands, shardtest.Publish(shardtest.Part(key, 0), "x"))
	}
	s := shardtest.NewShard()
	for _, c := range commands {
		if results, _, err := s.Apply(c); err != nil || results[0].Rejected != nil {
			t.Fatalf("%T: %v, %v", c, results, err)
		}
	}
	parts, err := usedPartitions(s.State)
	var got []string
	for _, p := range parts {
		got = append(got, p.Key)
	}
	if want := []string{"c:", "a:"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v and error %v, want %v", got, err, want)
	}
}
