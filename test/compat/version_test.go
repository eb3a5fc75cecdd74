package compat

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/testwait"
)

// checkVersion requires every node to report the version for the cluster and for each group.
func checkVersion(c *robustness.Cluster, want rules.Version) error {
	for _, m := range c.Members() {
		if err := checkVersionAt(m.Site.HTTP, shards, want); err != nil {
			return err
		}
	}
	return nil
}

// checkVersionAt asks one node. A node of the first release reports no version, which stands for the oldest.
func checkVersionAt(address string, shards int, want rules.Version) error {
	v, err := clusterAt(address)
	if err != nil {
		return err
	}
	ok := rules.Stored(v.GetApplyVersion()) == want && len(v.GetShards()) == shards
	for _, g := range append(v.GetShards(), v.GetControlGroup()) {
		ok = ok && rules.Stored(g.GetApplyVersion()) == want
	}
	if !ok || want == rules.Newest && v.GetUpgradeStatus() != "" {
		return fmt.Errorf("%s reports %v, want version %d throughout", v.GetAnsweredBy(), v, want)
	}
	return nil
}

func clusterAt(address string) (*sealanev1.Cluster, error) {
	body, err := httpGet(address, "/v1/cluster")
	if err != nil {
		return nil, err
	}
	var c sealanev1.Cluster
	return &c, protojson.Unmarshal(body, &c)
}

// awaitVersion outlasts an election, during which a group reports no version. Versions never fall, so it also shows that
// the cluster has not gone past the one wanted.
func awaitVersion(t *testing.T, c *robustness.Cluster, want rules.Version) {
	t.Helper()
	testwait.NoError(t, "the apply version", func() error { return checkVersion(c, want) })
}
