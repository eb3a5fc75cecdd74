package main

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/shard"
)

func init() {
	// At version 13 the same traffic also expires unread entries, wakes retries after an outage and tallies attempts.
	scenarios["13"] = slices.Concat(scenarios["10"], []scenario{{"pauses", pauses}})
}

// pauses runs random histories of a stream in which the cluster or the namespace is paused, suspended and resumed.
func pauses() error {
	for seed := range uint64(12) {
		s := newSharingShard(seed)
		for revision := range uint64(10) {
			change := shard.Pause{
				Namespace: oneOf(s, "", "default", "default"),
				Stops:     oneOf(s, true, false),
				Keeps:     oneOf(s, true, false, false),
			}
			if r := s.apply(&shard.SetPauses{Revision: revision, Changes: []shard.Pause{change}}); r.Rejected != nil {
				return fmt.Errorf("%+v: %v", change, r.Rejected)
			}
			for range 22 {
				s.step()
			}
		}
		if s.err != nil {
			return s.err
		}
	}
	return nil
}
