package robustness

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/test/support/programs"
)

// TestReleaseHasNoFaults inspects both builds: the fault injection code is in the fault build, and none of it is in the
// release build.
func TestReleaseHasNoFaults(t *testing.T) {
	t.Parallel()
	words := []string{fault.Variable, fault.SnapshotVariable, "fault endpoint", "disk.slow_sync"}
	for bin, want := range map[string]bool{programs.Sealane(t): false, programs.SealaneWithFaults(t): true} {
		b, err := os.ReadFile(bin)
		must(t, err)
		for _, w := range words {
			if got := bytes.Contains(b, []byte(w)); got != want {
				t.Errorf("%s contains %q: %v, want %v", bin, w, got, want)
			}
		}
		out, err := exec.Command("go", "tool", "nm", bin).Output()
		must(t, err)
		symbols := 0
		for line := range strings.Lines(string(out)) {
			if strings.Contains(line, "/internal/base/fault.") {
				symbols++
			}
		}
		if (symbols > 0) != want {
			t.Errorf("%s has %d symbols of internal/base/fault, want some: %v", bin, symbols, want)
		}
	}
}
