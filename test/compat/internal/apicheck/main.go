// Command apicheck compares the exported Go API of two source trees of one module and fails on incompatible changes.
package main

import (
	"log"
	"os"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: apicheck RELEASED-DIRECTORY CURRENT-DIRECTORY")
	}
	breaks, err := compare(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	if len(breaks) > 0 {
		log.Fatalf("these changes break programs written against the release:\n  %s", strings.Join(breaks, "\n  "))
	}
}
