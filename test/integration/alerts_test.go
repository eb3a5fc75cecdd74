package integration

import (
	"os/exec"
	"testing"

	"github.com/sealane/sealane/test/internal/programs"
)

func TestAlertRules(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), programs.Find(t, "promtool"), "test", "rules", "../../docs/monitoring/alerts_test.yaml")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
