package shard_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// BenchmarkFailedEvents expires 100 events of one destination. The search for their other messages must not cost more
// if many destinations get the same events.
func BenchmarkFailedEvents(b *testing.B) {
	for _, version := range []rules.Version{rules.Version(rules.CoveredFailures) - 1, rules.Newest} {
		for _, destinations := range []int{1, 200} {
			b.Run(fmt.Sprintf("version=%d/destinations=%d", version, destinations), func(b *testing.B) {
				s := openStored(b)
				s.run(b, &command.RaiseVersion{To: uint32(version)})
				for i := range destinations {
					s.run(b, &command.InstallDestination{Destination: shardtest.Destination(fmt.Sprint("e", i))})
				}
				for after := uint64(0); b.Loop(); after += 100 {
					b.StopTimer()
					expires := s.relayAndAge(b, destinations, after)
					b.StartTimer()
					noError(b, s.run(b, expires...)[0].Err())
				}
			})
		}
	}
}

// relayAndAge gives each destination 100 events, and returns the commands that expire those of the first.
func (s *stored) relayAndAge(b *testing.B, destinations int, after uint64) (expires []command.Command) {
	entries := make([]record.StreamEntry, 100)
	for i := range entries {
		entries[i] = shardtest.Publish(orders, "x").Entry
		entries[i].Offset = after + uint64(i) + 1
		entries[i].At = s.Now
	}
	for i := range destinations {
		s.run(b, &command.Relay{Part: hooks, Destination: fmt.Sprint("e", i), After: after, Entries: entries})
	}
	s.Advance(4 * 24 * time.Hour)
	noError(b, query.ScanEntryMessages(s.state, orders, after+1, after+100, func(m *record.Message) (bool, error) {
		if m.Destination == "e0" {
			expires = append(expires, &command.Expire{ID: m.ID, Generation: 1})
		}
		return true, nil
	}))
	return expires
}
