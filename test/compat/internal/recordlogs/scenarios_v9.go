package main

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// trafficWithCleanup raises the shard in the first entry of most histories, and in the others when it already holds
// messages. Half of the histories have the commands of clean-up, and a third have recovers.
func trafficWithCleanup() error {
	for seed := range uint64(30) {
		source := shardtest.NewTraffic(rand.New(rand.NewPCG(seed, 9)))
		source.RaiseAt = 1
		if seed%5 == 0 {
			source.RaiseAt = 40
		}
		source.Cleanup = seed%2 == 0
		source.Recovers = seed%3 == 0
		if _, err := applyTraffic(source); err != nil {
			return err
		}
	}
	return nil
}

// deleteNamespace applies pages until the deletion is done, or waits for attempts that nobody will settle.
func deleteNamespace(s *shardtest.Shard) error {
	s.Index += 1000 // past the history's entries
	_, _, err := s.Apply(&command.RaiseVersion{To: 9})
	for step := uint32(1); step < 100 && err == nil; step++ {
		s.Advance(time.Hour)
		var results []command.Result
		results, _, err = s.Apply(&command.ControlStep{
			OperationID: "/delete", Action: record.ActionDeleteNamespace, Namespace: "/1", Step: step, Max: 50, Epoch: 1 << 40,
			Selection: command.Selection{Destination: "default"},
		})
		if err != nil || results[0].Rejected != nil {
			return errors.Join(err, errors.New("a page of the deletion failed"))
		}
		if results[0].Operation.Done {
			break
		}
	}
	return err
}
