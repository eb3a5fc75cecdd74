// Command recordlogs records simulated traffic, and scenarios that the released tests lack, into a directory. It is run
// by the script test/compat/record inside the released source.
package main

import (
	"log"
	"os"
	"path/filepath"

	"github.com/sealane/sealane/test/compat/internal/tap"
)

var scenarios = []struct {
	name string
	run  func() error
}{
	{"traffic", traffic},
	{"replay-by-ids", replayByIDs},
	{"order-mark-holder-ends", orderMarkHolderEnds},
	{"former-targets", formerTargets},
	{"rare-shard-branches", rareShardBranches},
	{"export-lane-operations", exportLaneOperations},
	{"cancellations-evict", cancellationsEvict},
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: recordlogs DIRECTORY")
	}
	for _, s := range scenarios {
		log.Print("recording ", s.name)
		err := s.run()
		if err == nil {
			err = tap.Flush(filepath.Join(os.Args[1], "scenario-"+s.name))
		}
		if err != nil {
			log.Fatalf("%s: %v", s.name, err)
		}
	}
}
