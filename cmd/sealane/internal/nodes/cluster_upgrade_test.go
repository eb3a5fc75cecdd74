package nodes

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestUpgradeNamesOlderBinaries(t *testing.T) {
	nodes := []*sealanev1.Node{{Id: "n1", MaxApplyVersion: 8}, {Id: "n2", MaxApplyVersion: 9}, {Id: "gone"}}
	e, _ := client.AsError(checkSameBinaries(nodes))
	if e == nil || e.Reason != "UPGRADE_REQUIRED" || !strings.HasSuffix(e.Message, "on n1") {
		t.Errorf("%v, want UPGRADE_REQUIRED for n1", e)
	}
	nodes[0].MaxApplyVersion = 9
	if err := checkSameBinaries(nodes); err != nil {
		t.Error(err)
	}
}
