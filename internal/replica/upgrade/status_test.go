package upgrade

import (
	"errors"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// report returns the report of a node whose binary supports up to newest and whose directory is marked with format.
func report(replica string, newest, format rules.Version, hold bool) *peerv1.ReportResponse {
	return &peerv1.ReportResponse{Upgrade: &peerv1.UpgradeSupport{
		Replica: replica, MaxApplyVersion: uint32(newest), FormatVersion: uint32(format), Hold: hold,
	}}
}

func TestAssess(t *testing.T) {
	const newest = rules.Newest
	// n2 has registered with a new binary before, which must not count for anything.
	nodes := []catalog.Node{
		{ID: "n1", Replica: "n1@a"}, {ID: "n2", Replica: "n2@a", LogVersion: newest.LogVersion()},
		{ID: "n3", Replica: "n3@a", State: catalog.NodeRemoved},
	}
	n1 := func(format rules.Version) *peerv1.ReportResponse { return report("n1@a", newest, format, false) }
	n2 := func(format rules.Version) *peerv1.ReportResponse { return report("n2@a", newest, format, false) }
	held := func(format rules.Version) *peerv1.ReportResponse { return report("n2@a", newest, format, true) }
	const floor = rules.Floor
	previous := report("n2@a", floor, floor, false)
	const (
		toNewest   = "version 15 is in progress"
		toFloor    = "version 14 is in progress"
		forBinary  = "version 15 waits for a newer binary on n2"
		forAnswer  = "version 15 waits for a response from n2"
		forCommand = "version 15 waits for `sealane cluster upgrade` (--hold-upgrade is set on n2)"
	)
	for name, c := range map[string]struct {
		control, features rules.Version
		n1, n2            *peerv1.ReportResponse
		tooOld            []string
		want              string
	}{
		"old data":                           {0, 0, n1(floor), n2(floor), nil, toNewest},
		"old data, held":                     {0, 0, n1(floor), held(floor), nil, toFloor},
		"old data, beside the last release":  {12, 12, n1(floor), report("n2@a", floor, 12, true), nil, toFloor},
		"old data, beside an older release":  {12, 12, n1(floor), nil, []string{"n2"}, forBinary},
		"old data, down":                     {0, 0, n1(floor), nil, nil, forAnswer},
		"old data, wiped":                    {0, 0, n1(floor), report("n2@b", newest, floor, false), nil, forAnswer},
		"down during the raise to the floor": {floor, 0, n1(floor), nil, nil, toFloor},
		"down after the raise":               {newest, 0, n1(newest), nil, nil, toNewest},

		"all ready":                {floor, floor, n1(floor), n2(floor), nil, toNewest},
		"rolled back":              {floor, floor, n1(floor), previous, nil, forBinary},
		"rolled back after a mark": {floor, floor, n1(newest), previous, nil, forBinary},
		"down":                     {floor, floor, n1(floor), nil, nil, forAnswer},
		"held":                     {floor, floor, n1(floor), held(floor), nil, forCommand},
		"held too late":            {floor, floor, n1(newest), held(floor), nil, toNewest},
	} {
		cluster := &catalog.Cluster{ApplyVersion: uint32(c.control), FeatureVersion: uint32(c.features)}
		s := Assess(cluster, nodes, map[string]*peerv1.ReportResponse{"n1": c.n1, "n2": c.n2}, c.tooOld, false)
		err := s.Require(rules.Rule(newest), "the call")
		if !errors.Is(err, catalog.ErrUpgradeRequired) || !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if why := s.BelowFloor(); strings.HasSuffix(why, c.want) != (c.features < floor) {
			t.Errorf("%s: below the floor: %q", name, why)
		}
		if why := s.BelowFloor(); strings.Contains(why, "n2 is too old for a rolling upgrade") != (c.tooOld != nil) {
			t.Errorf("%s: with the old nodes %v: %q", name, c.tooOld, why)
		}
	}
	s := Assess(&catalog.Cluster{ApplyVersion: uint32(newest), FeatureVersion: uint32(newest)}, nodes, nil, nil, false)
	if err := s.Require(rules.Rule(newest), "the call"); err != nil || s.String() != "" {
		t.Errorf("an upgraded cluster: %q, %v", s, err)
	}
}
