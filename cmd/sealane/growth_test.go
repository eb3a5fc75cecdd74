package main

import (
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestDryRunOfAddShards(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	says("cluster add-shards --dry-run --to 201", "100.0 MiB of memory and 10.00%", true)
	says("cluster add-shards --dry-run --to 201 -o json", "added_replicas_per_node", true)
	says("cluster add-shards --dry-run --to 1", "already has 1 shard.", true)
	says("operation list", "add_shards", false)
	for _, to := range []string{"0", "257"} {
		_, errOut, code := command(addr, "", "cluster", "add-shards", "--dry-run", "--to", to)
		if code != cli.ExitUsage {
			t.Errorf("--to %s: exit %d, %s", to, code, errOut)
		}
	}
}
