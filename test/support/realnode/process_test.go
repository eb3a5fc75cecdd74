package realnode

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/bug"
)

func TestAwaitOutputSeesOnlyTheLatestLaunch(t *testing.T) {
	p := Background(t, exec.Command("sh", "-c", "echo first; exec sleep 600"))
	p.Await(t, "first")
	if err := p.Launch(exec.Command("true")); err == nil {
		t.Error("a running process was launched again")
	}
	check(t, p.Kill())

	check(t, p.Launch(exec.Command("sh", "-c", "echo second >&2; exit 3")))
	if err := p.AwaitOutput(t.Context(), "first"); !errors.Is(err, ErrEnded) || !strings.Contains(err.Error(), "status 3") {
		t.Errorf("waiting for the output of an earlier launch: %v", err)
	}
	p.Await(t, "second")
	if got := p.AllOutput(); got != "first\nsecond\n" {
		t.Errorf("the output of all launches is %q", got)
	}
}

// verdict is a test that only notes its failure.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Errorf(string, ...any) { v.failed = true }

func TestConfinedErrorFailsTheTest(t *testing.T) {
	for text, fails := range map[string]bool{"boom": true, "declared": false, bug.ErrPlanted.Error(): false} {
		var v verdict
		t.Run(text, func(t *testing.T) {
			v.TB = t
			p := Background(&v, exec.Command("echo", bug.Message, text))
			p.ExpectedBugs = []string{"declared"}
			<-p.Ended()
		})
		if v.failed != fails {
			t.Errorf("%s: failed is %v", text, v.failed)
		}
	}
}
