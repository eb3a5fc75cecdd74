// Command recordlogs records simulated traffic, and scenarios that the released tests lack, into a directory. It is run
// by the script test/compat/record inside the released source.
package main

import (
	"log"
	"os"
	"path/filepath"

	"github.com/sealane/sealane/test/compat/internal/tap"
)

type scenario struct {
	name string
	run  func() error
}

// scenarios holds the scenarios by apply version. Those of version N are added by scenarios_vN.go. The releases before
// 0.14 have a recorder of their own, which the script record names.
var scenarios = map[string][]scenario{}

func main() {
	if len(os.Args) != 3 || scenarios[os.Args[1]] == nil {
		log.Fatal("usage: recordlogs VERSION DIRECTORY")
	}
	for _, s := range scenarios[os.Args[1]] {
		log.Print("recording ", s.name)
		err := s.run()
		if err == nil {
			err = tap.Flush(filepath.Join(os.Args[2], "scenario-"+s.name))
		}
		if err != nil {
			log.Fatalf("%s: %v", s.name, err)
		}
	}
}
