package upgrade

import (
	"errors"
	"strings"
	"testing"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

func TestAssess(t *testing.T) {
	report := func(replica string, format uint32, hold bool) *peerv1.ReportResponse {
		return &peerv1.ReportResponse{
			Upgrade: &peerv1.UpgradeSupport{Replica: replica, MaxApplyVersion: 8, FormatVersion: format, Hold: hold},
		}
	}
	// n2 has registered with a new binary before, which must not count for anything.
	nodes := []catalog.Node{
		{ID: "n1", Replica: "n1@a"}, {ID: "n2", Replica: "n2@a", LogVersion: 4},
		{ID: "n3", Replica: "n3@a", State: catalog.NodeRemoved},
	}
	ready, marked, old := report("n1@a", 7, false), report("n1@a", 8, false), &peerv1.ReportResponse{}
	for name, c := range map[string]struct {
		cluster catalog.Cluster
		n1, n2  *peerv1.ReportResponse
		want    string
	}{
		"all ready":                {n1: ready, n2: report("n2@a", 7, false), want: "is in progress"},
		"rolled back":              {n1: ready, n2: old, want: "waits for a newer binary on n2"},
		"rolled back after a mark": {n1: marked, n2: old, want: "waits for a newer binary on n2"},
		"down":                     {n1: ready, want: "waits for a response from n2"},
		"wiped":                    {n1: ready, n2: report("n2@b", 7, false), want: "waits for a response from n2"},
		"held":                     {n1: ready, n2: report("n2@a", 7, true), want: "(--hold-upgrade is set on n2)"},
		"held too late":            {n1: marked, n2: report("n2@a", 7, true), want: "is in progress"},
		"down after the raise":     {cluster: catalog.Cluster{ApplyVersion: 8}, n1: marked, want: "is in progress"},
	} {
		s := Assess(&c.cluster, nodes, map[string]*peerv1.ReportResponse{"n1": c.n1, "n2": c.n2})
		err := s.Require(rules.AdapterTargets, "the call")
		if !errors.Is(err, catalog.ErrUpgradeRequired) || !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	s := Assess(&catalog.Cluster{ApplyVersion: 8, FeatureVersion: 8}, nodes, nil)
	if err := s.Require(rules.AdapterTargets, "the call"); err != nil || s.String() != "" {
		t.Errorf("an upgraded cluster: %q, %v", s, err)
	}
}
