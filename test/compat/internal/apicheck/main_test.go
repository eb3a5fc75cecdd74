package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/compat/internal/breaks"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testfile"
)

// testListing requires that a break passes only if it is listed, and that a listed one must occur.
func testListing(t *testing.T, buf, released, broken, line string) {
	for _, c := range []struct {
		name, current, listed string
		want                  string // in the error; empty for none
	}{
		{"no break", released, "", ""},
		{"listed", broken, line, ""},
		{"unlisted", broken, "", "breaks.txt:\n" + line},
		{"listed, and does not occur", released, line, "do not occur:\n" + line},
	} {
		t.Run(c.name, func(t *testing.T) {
			testfile.Write(t, filepath.Join(c.current, "CHANGELOG.md"), []byte("## 0.2\n\n| Use B |\n\n## 0.1\n"))
			testfile.Write(t, filepath.Join(c.current, breaks.List), []byte("# Use B\n"+c.listed))
			err := check(buf, "0.1", released, c.current)
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestGoBreaksMustBeListed(t *testing.T) {
	released := tree{"client": "func A() {}; func B() {}"}.write(t)
	broken := tree{"client": "func A() {}"}.write(t)
	testListing(t, "", released, broken, "go: client: B: removed")
}

func TestProtoBreaksMustBeListed(t *testing.T) {
	buf := programs.Find(t, filepath.Join(programs.Root(t), "bin/tools/buf"))
	module := func(messages string) string {
		dir := t.TempDir()
		testfile.Write(t, filepath.Join(dir, "a.proto"), []byte(`syntax = "proto3"; package a; `+messages))
		return dir
	}
	released := module("message A {} message B {}")
	testListing(t, buf, released, module("message A {}"),
		`proto: a.proto: Previously present message "B" was deleted from file.`)

	if found, err := compareProtos(buf, released, module("message A {")); err == nil {
		t.Errorf("protos that do not compile gave %q and no error", found)
	}
	if found, err := compareProtos(buf, filepath.Join(released, "missing"), released); err == nil {
		t.Errorf("a missing release gave %q and no error", found)
	}
}
