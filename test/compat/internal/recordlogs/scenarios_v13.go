package main

import (
	"fmt"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// pauses runs random histories of a stream in which the cluster or the namespace is paused, suspended and resumed.
func pauses() error {
	for seed := range uint64(12) {
		s := newSharingShard(seed)
		for revision := range uint64(10) {
			change := record.Pause{
				Namespace: oneOf(s, "", "default", "default"),
				Stops:     oneOf(s, true, false),
				Keeps:     oneOf(s, true, false, false),
			}
			if r := s.apply(&command.SetPauses{Revision: revision, Changes: []record.Pause{change}}); r.Rejected != nil {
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
