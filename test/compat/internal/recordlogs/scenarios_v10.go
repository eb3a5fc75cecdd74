package main

import (
	"math/rand/v2"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/test/support/shardtest"
)

// sharedPayloads runs random histories of a stream whose endpoints and groups share its payloads. Each ends with the
// deletion of the namespace.
func sharedPayloads() error {
	for seed := range uint64(24) {
		s := newSharingShard(seed)
		for range 220 {
			s.step()
		}
		if s.err != nil {
			return s.err
		}
		if err := deleteNamespace(s.Shard); err != nil {
			return err
		}
	}
	return nil
}

// detachingInPages frees entries whose messages need more than one log entry to detach: first for the bytes of their
// copies, and then for their number.
func detachingInPages() error {
	for _, c := range []struct{ entries, payloadBytes int }{{3, 200 << 10}, {210, 1}} {
		s := newSharingShard(0)
		for i := range 20 {
			s.defineEndpoint(endpointName(i), time.Second)
		}
		s.relay()
		for range c.entries {
			s.publish(c.payloadBytes)
		}
		for range 3 { // one log entry makes a bounded number of messages
			s.relay()
		}
		s.defineStream(time.Second)
		for range 12 {
			s.Advance(time.Hour)
			s.trimEntries()
		}
		if s.err != nil {
			return s.err
		}
	}
	return nil
}

// clockResets sets the clock back in shards that have run a year ahead, with messages of every kind and shared payloads.
func clockResets() error {
	for seed := range uint64(8) {
		s := newSharingShard(seed)
		truth := s.Now
		s.Advance(365 * 24 * time.Hour)
		for range 120 {
			s.step()
		}
		if s.err != nil {
			return s.err
		}
		if err := resetClock(s.Shard, truth); err != nil {
			return err
		}

		source := shardtest.NewTraffic(rand.New(rand.NewPCG(seed, 11)))
		source.RaiseAt = 1
		source.Recovers = true
		other, err := applyTraffic(source)
		if err != nil {
			return err
		}
		if err := resetClock(other, shardtest.Start.Add(-time.Hour)); err != nil {
			return err
		}
	}
	return nil
}

func resetClock(s *shardtest.Shard, to policy.Time) error {
	s.Index += 1000 // past the history's entries
	s.Now = to
	_, _, err := s.Apply(&command.ResetClock{Order: 1, To: to})
	for page := 0; page < 10 && err == nil; page++ {
		_, _, err = s.Apply(&command.ResetClock{})
	}
	return err
}
