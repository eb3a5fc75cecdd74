package main

import (
	"math/rand/v2"

	"github.com/sealane/sealane/test/support/shardtest"
)

// streamTraffic applies the histories of the released TestStreamModel, which checks that they reach every outcome that
// the model knows. Wild ones add operations by filter and commands that no node proposes.
func streamTraffic(seeds uint64, wild bool) error {
	for seed := range seeds {
		if _, err := applyStreamHistory(seed, wild); err != nil {
			return err
		}
	}
	return nil
}

func applyStreamHistory(seed uint64, wild bool) (*shardtest.Shard, error) {
	source := shardtest.NewStreamTraffic(rand.New(rand.NewPCG(seed, 1)))
	source.Wild = wild
	s := shardtest.NewShard()
	for range 60 {
		e, err := source.Next(s)
		if err != nil {
			return nil, err
		}
		results, _, err := s.Machine.ApplyEntry(s.State, e)
		if err != nil {
			return nil, err
		}
		source.Learn(e, results)
	}
	return s, nil
}
