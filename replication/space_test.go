package replication

import "testing"

func TestShrinkLog(t *testing.T) {
	c := newCluster(t)
	leader := c.leader(t, -1)
	var acked []string
	for n := range 3 * leastTrailingEntries {
		acked = append(acked, id(n))
		do(t, c.replicas[leader].group, id(n))
	}
	c.same(t, leader, acked)
	for i, r := range c.replicas {
		applied := r.group.Applied()
		for _, step := range []struct {
			through  uint64
			keepTail bool
			first    uint64
		}{{10, false, 11}, {applied, true, applied - leastTrailingEntries + 1}, {5, false, applied - leastTrailingEntries + 1}, {applied, false, applied}} {
			noError(t, r.group.ShrinkLog(t.Context(), step.through, step.keepTail))
			if first, _ := r.group.log.FirstIndex(); first != step.first {
				t.Fatalf("replica %d after %+v: the log begins at %d", i, step, first)
			}
		}
	}
	follower := (leader + 1) % 3
	c.restart(t, follower)
	leader = c.leader(t, -1)
	do(t, c.replicas[leader].group, "after")
	c.same(t, leader, append(acked, "after"))
	if n := c.replicas[follower].group.Status().Installs; n != 0 {
		t.Errorf("the follower needed %d states", n)
	}
}
