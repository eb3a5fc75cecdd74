package replication

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/test/support/testwait"
)

// passes lets fake time go by.
func passes(d time.Duration) { <-time.After(d) }

func TestHangingApplyGivesUpLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		old := c.leader(t, -1)
		hanging := c.replicas[old]
		hanging.machine.gate = make(chan struct{})
		hold := func() { // a full entry, so that it shares none
			commands := slices.Repeat([][]byte{[]byte("filler")}, MaxEntryCommands)
			commands[0] = []byte("hold")
			noError(t, hanging.group.ProposeVector(t.Context(), Client, commands, func([]any, uint64, error) {}))
			passes(10 * time.Millisecond)
		}
		for range 5 {
			hold()
		}
		for range 5 { // slow, but advancing
			passes(hangLimit - 2*time.Second)
			if st := hanging.group.Status(); !st.Ready || st.Failure != nil {
				t.Fatalf("a slow leader: %+v", st)
			}
			hanging.machine.gate <- struct{}{}
		}
		hold()
		passes(25 * time.Second)
		if st := hanging.group.Status(); st.Ready || !errors.Is(st.Failure, errApplyHangs) {
			t.Fatalf("a hanging leader: %+v", st)
		}
		do(t, c.replicas[c.leader(t, old)].group, "meanwhile")
		close(hanging.machine.gate)
		testwait.Until(t, "health", func() bool { return hanging.group.Status().Failure == nil })
		c.same(t, c.leader(t, -1), []string{"meanwhile"})
	})
}

func TestPausedProcessIsNoHang(t *testing.T) {
	g := &Group{fsm: &fsm{}, epoch: time.Now(), logger: slog.New(slog.DiscardHandler)}
	g.fsm.progress.busy.Store(true)
	g.watchApply()
	g.epoch = g.epoch.Add(-time.Hour)
	g.watchApply()
	if g.fsm.progress.hangs.Load() {
		t.Fatal("one long gap counts as a hang")
	}
}
