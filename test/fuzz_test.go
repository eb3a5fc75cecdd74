package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testscale"
)

func TestFuzzGoesOnAfterAFailure(t *testing.T) {
	testscale.Check(t)
	// This stands in for the go command. It fails once.
	const failsOnce = "#!/bin/sh\necho ran\nif mkdir \"$0.ran\"; then exit 1; fi\n"
	root := t.TempDir()
	setUp := exec.Command("bash", "-euc", `git init -q "$1"
		mkdir "$1/test"
		cp fuzz "$1/test"
		printf 'func Fuzz%s\n' First Second > "$1/test/targets_test.go"`, "bash", root)
	if out, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	fake := filepath.Join(root, "go")
	if err := os.WriteFile(fake, []byte(failsOnce), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(root, "test/fuzz"))
	cmd.Env = append(os.Environ(), "GO="+fake)
	if out, err := cmd.Output(); strings.Count(string(out), "ran\n") != 2 || err == nil {
		t.Errorf("want two runs and a failure; it ended with %v, and printed:\n%s", err, out)
	}
}
