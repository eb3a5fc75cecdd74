// Command apicheck compares the promised Go packages, or the protos, of the working directory with those of a release.
// It fails unless the changelog lists exactly the incompatible changes.
package main

import (
	"flag"
	"log"

	"github.com/sealane/sealane/test/compat/internal/breaks"
)

func main() {
	log.SetFlags(0)
	buf := flag.String("buf", "", "compare the protos with this binary of buf, in place of the Go packages")
	flag.Parse()
	if flag.NArg() != 2 {
		log.Fatal("usage: apicheck [-buf PATH] RELEASE RELEASED-DIRECTORY")
	}
	if err := check(*buf, flag.Arg(0), flag.Arg(1), "."); err != nil {
		log.Fatal(err)
	}
}

func check(buf, release, releasedDir, currentDir string) (err error) {
	var found []string
	kind := breaks.Go
	if buf == "" {
		found, err = compare(releasedDir, currentDir)
	} else {
		kind = breaks.Proto
		found, err = compareProtos(buf, releasedDir, currentDir)
	}
	if err != nil {
		return err
	}
	return breaks.Check(currentDir, release, kind, found)
}
