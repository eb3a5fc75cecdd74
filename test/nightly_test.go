package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testscale"
)

// nightlyWith copies the script into a new repository with another table, and returns a function that runs it there.
func nightlyWith(t *testing.T, table string) (root string, run func(args ...string) (string, error)) {
	script, err := os.ReadFile("nightly")
	if err != nil {
		t.Fatal(err)
	}
	root = t.TempDir()
	setUp := exec.Command("bash", "-euc", `mkdir test
		printf %s "$1" > test/nightly
		printf %s "$2" > test/nightly.txt
		echo bin > .gitignore
		git init -q
		git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m start`, "bash", string(script), table)
	setUp.Dir = root
	if out, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return root, func(args ...string) (string, error) {
		out, err := exec.Command("bash", append([]string{filepath.Join(root, "test/nightly")}, args...)...).CombinedOutput()
		return string(out), err
	}
}

func TestNightlyResumes(t *testing.T) {
	testscale.Check(t)
	root, run := nightlyWith(t, `first   echo -n "first " >> bin/ran
flaky   echo -n "flaky " >> bin/ran; test -e bin/mended
last    echo -n "last " >> bin/ran; test $SEALANE_TEST_LEVEL/$SEALANE_TEST_SCALE = nightly/normal
`)
	for _, step := range []struct {
		name, touch, part, ran, summary string
		fails                           bool
	}{
		{name: "a failure stops nothing", ran: "first flaky last ", summary: `flaky +FAILED .*\nlast +passed`, fails: true},
		{name: "what has passed is skipped", touch: "bin/mended", ran: "flaky ", summary: `first +passed .*\nflaky +passed`},
		{name: "a named part runs again", part: "last", ran: "last ", summary: `last +passed`},
		{name: "an unknown part is refused", part: "lost", summary: "no part lost", fails: true},
		{name: "a whole run is repeated", ran: "first flaky last ", summary: `last +passed`},
		{name: "a new file is noticed", touch: "other.go", part: "--list", summary: `last +not-run`},
		{name: "a new file outdates all", touch: "new.go", ran: "first flaky last ", summary: `last +passed`},
	} {
		if step.touch != "" {
			testfile.Write(t, filepath.Join(root, step.touch), "")
		}
		out, err := run(strings.Fields(step.part)...)
		record := filepath.Join(root, "bin/ran")
		ran, _ := os.ReadFile(record) // it is missing if no part ran
		_ = os.Remove(record)
		if string(ran) != step.ran || (err != nil) != step.fails || !regexp.MustCompile(step.summary).MatchString(out) {
			t.Fatalf("%s: ran %q, ended with %v, and printed:\n%s", step.name, ran, err, out)
		}
	}
}

func TestReleaseCheckHasItsOwnPartsAtFullScale(t *testing.T) {
	testscale.Check(t)
	root, _ := nightlyWith(t, "other false\n")
	cmd := exec.Command("bash", "-ec", `ln -s nightly test/release-check
		echo 'own test $SEALANE_TEST_SCALE = full' > test/release-check.txt
		bash test/release-check
		test -f bin/release-check/own.result`)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("ended with %v, and printed:\n%s", err, out)
	}
}

func TestNightlyPartWithoutTestsFails(t *testing.T) {
	testscale.Check(t)
	// true and echo stand in for the go command.
	_, run := nightlyWith(t, `renamed   GO=true suite -run TestGone
no-seed   GO=echo suite $'\n--- PASS: TestThere\nok  sim 0.1s [no tests to run]'
found     GO=echo suite $'\n--- PASS: TestThere\nok  sim 0.1s'
`)
	want := regexp.MustCompile(`renamed +FAILED .*\nno-seed +FAILED .*\nfound +passed`)
	if out, err := run(); err == nil || !want.MatchString(out) {
		t.Errorf("ended with %v, and printed:\n%s", err, out)
	}
}

func TestNightlyEndsWhatAPartLeaves(t *testing.T) {
	testscale.Check(t)
	// The lock is held for as long as the process lives that inherited it.
	_, run := nightlyWith(t, `leaves    exec 9>bin/lock; flock 9; sleep 60 &
next      flock --wait 30 bin/lock true
`)
	if out, err := run(); err != nil {
		t.Errorf("ended with %v, and printed:\n%s", err, out)
	}
}

func TestNightlyKeepsTheFilesOfAFailure(t *testing.T) {
	testscale.Check(t)
	root, run := nightlyWith(t, `passes   touch "$ARTIFACTS/n1.log"
fails    touch "$ARTIFACTS/n1.log"; false
`)
	out, _ := run() // the second part fails
	kept, err := filepath.Glob(filepath.Join(root, "bin/nightly/*.files/n1.log"))
	if err != nil || len(kept) != 1 || !strings.Contains(kept[0], "fails.files") {
		t.Errorf("kept %v (%v), and printed:\n%s", kept, err, out)
	}
}
