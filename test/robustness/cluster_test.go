package robustness

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
)

// A launch that follows an exit at once must not change whether that exit counts as a finding.
func TestExitIsJudgedBeforeTheNextLaunch(t *testing.T) {
	t.Parallel()
	c, err := NewCluster(ClusterOptions{Binary: programs.SealaneWithFaults(t), Dir: t.TempDir(), Nodes: 1, Shards: 1, Net: NewLoopback(nil)})
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	m := c.Member("n1")
	must(t, c.Launch(m))
	for round := range 50 {
		must(t, c.Kill(m))
		must(t, c.Launch(m))
		must(t, m.Kill()) // without the cluster's knowledge
		must(t, c.Launch(m))
		if ends := c.Ends(); len(ends) != round+1 {
			t.Fatalf("%d exits are reported, want %d:\n%s", len(ends), round+1, strings.Join(ends, "\n"))
		}
	}
}
