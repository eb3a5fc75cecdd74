package stamp

import (
	"testing"
	"time"
)

// The node's wall clock says noon, and the group's log is an hour older.
func TestGroupStamper(t *testing.T) {
	const h, s = time.Hour, time.Second
	for name, c := range map[string]struct {
		support   Support
		want      time.Duration // the stamp ten seconds later, from noon
		mayRemove bool
	}{
		"no majority was heard":            {Support{}, -h + 10*s, true},
		"all agree":                        {Support{Known: true}, 10 * s, true},
		"this clock is half an hour ahead": {Support{Known: true, Earliest: -h / 2, Latest: -h / 2}, -h/2 + 10*s, true},
		"the only other clock is in 1970":  {Support{Known: true, Earliest: -500_000 * h}, -h + 10*s, true},
		"the only other clock is ahead":    {Support{Known: true, Latest: 960 * h}, 10 * s, true},
		"the log is ahead of all":          {Support{Known: true, Earliest: -2 * h, Latest: -2 * h}, -h + 5*s, false},
		"compared before a step":           {Support{Known: true, Steps: 1}, -h + 10*s, true},
	} {
		clock := &handClock{wall: noon}
		group := New(clock, 0).ForGroup(noon.Add(-h))
		group.SetSupport(c.support)
		clock.mono, clock.wall = 10*s, noon.Add(10*s)
		if got := group.Stamp().Sub(noon); got != c.want || group.MayRemove() != c.mayRemove {
			t.Errorf("%s: %s from noon, may remove %t; want %s, %t", name, got, group.MayRemove(), c.want, c.mayRemove)
		}
	}
}

func TestHoldConcernsOnlySoleVoters(t *testing.T) {
	clock := &handClock{wall: noon}
	node := New(clock, 0)
	alone, supported := node.ForGroup(noon), node.ForGroup(noon)
	alone.SetSupport(Support{Known: true, Alone: true})
	supported.SetSupport(Support{Known: true})
	node.SuspendRemoval(time.Minute)
	if alone.MayRemove() || !supported.MayRemove() {
		t.Errorf("during the hold: alone %t, with other voters %t", alone.MayRemove(), supported.MayRemove())
	}
	clock.mono, clock.wall = time.Minute, noon.Add(time.Minute)
	if !alone.MayRemove() {
		t.Error("the hold has not ended")
	}
}
