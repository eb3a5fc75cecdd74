// Package examplenode runs `sealane dev` for the examples of package client.
//
// The node is a process because the client's tests must not import the server: every program that uses the client
// would download the server's modules.
package examplenode

import (
	"flag"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/client/clienttest"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/test/support/testbuild"
)

// binary is the path of the sealane command. It is written only before the first example.
var binary string

// Prepare builds the node, or skips the examples under -short. TestMain calls it.
func Prepare() {
	flag.Parse()
	if testing.Short() {
		skipExamples()
		return
	}
	built, err := testbuild.Build(testbuild.Node)
	if err != nil {
		log.Fatal(err)
	}
	binary = built
}

// skipExamples adds the examples to the -skip pattern, because an example cannot skip itself.
func skipExamples() {
	pattern := "^Example"
	if given := flag.Lookup("test.skip").Value.String(); given != "" {
		pattern += "|" + given
	}
	if err := flag.Set("test.skip", pattern); err != nil {
		log.Fatal(err)
	}
}

// Start runs an empty node on free ports until stop is called.
func Start() (node *clienttest.Node, stop func()) {
	root, err := testbuild.Root()
	if err != nil {
		log.Fatal(err)
	}
	testbuild.DependOnSources(root)
	e := new(example)
	node = clienttest.Start(e, clienttest.Options{Binary: binary})
	return node, e.stop
}

// example stands in for the testing.TB that an example lacks. It has only the methods that Start needs.
type example struct {
	testing.TB
	cleanups []func()
	output   strings.Builder // read only after the node has ended
}

func (*example) Helper()             {}
func (e *example) Output() io.Writer { return io.MultiWriter(os.Stderr, &e.output) }
func (e *example) Cleanup(f func())  { e.cleanups = append(e.cleanups, f) }

func (e *example) Fatalf(format string, args ...any) {
	e.stop()
	log.Fatalf(format, args...)
}

func (e *example) stop() {
	for _, cleanup := range slices.Backward(e.cleanups) {
		cleanup()
	}
	if err := bug.CheckLog(e.output.String()); err != nil {
		log.Fatal(err)
	}
}
