package main

import (
	"fmt"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestRemoveWarnsWhenFiveReplicasBecomeThree(t *testing.T) {
	for _, c := range []struct {
		nodes, replicas uint32
		removed         string
		warns           bool
	}{
		{nodes: 5, replicas: 5, warns: true},
		{nodes: 6, replicas: 5, removed: "n2", warns: true},
		{nodes: 6, replicas: 5},
		{nodes: 4, replicas: 5},
		{nodes: 5, replicas: 3},
	} {
		cluster := &sealanev1.Cluster{ReplicationFactor: c.replicas}
		for i := range c.nodes {
			n := &sealanev1.Node{Id: fmt.Sprint("n", i+1), State: sealanev1.NodeState_ACTIVE}
			if n.Id == c.removed {
				n.State = sealanev1.NodeState_REMOVED
			}
			cluster.Nodes = append(cluster.Nodes, n)
		}
		addr := startFake(t, &fakeNode{
			cluster: cluster,
			story:   []*sealanev1.Operation{{State: sealanev1.OperationState_REGISTERED}},
			known:   map[string][]*sealanev1.Operation{},
		})
		_, errOut, code := runWithEnv([]string{"SEALANE_ADDR=" + addr}, "", "cluster", "remove", "n1", "--reason=r")
		if code != cli.ExitDone || strings.Contains(errOut, "five replicas become three") != c.warns {
			t.Errorf("%+v: exit code %d, %s", c, code, errOut)
		}
	}
}
