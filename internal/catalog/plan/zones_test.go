package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testscale"
)

// zonedWorld founds a cluster at the newest apply version. Its nodes have no zones yet.
func zonedWorld(t *testing.T, seed uint64, founders int, shards, factor uint32) *chaos {
	w := newWorldOf(t, seed, founders, shards, factor)
	raise := &catalog.RaiseVersion{To: uint32(rules.Newest)}
	for _, n := range w.nodes {
		raise.Confirmed = append(raise.Confirmed, n.replica)
	}
	must(t, w.propose(raise))
	return &chaos{world: w, joined: founders, directories: map[string]int{}}
}

// label gives the nodes their zones, one letter each. A dash is none.
func (w *world) label(zones string) {
	for i, zone := range zones {
		w.relabel(w.nodes[i], string(zone))
	}
}

func (w *world) relabel(n *simNode, zone string) {
	n.zone = strings.Trim(zone, "-")
	w.note("EVENT %s is in zone %q: %v", n.id, n.zone, w.propose(&catalog.RegisterNode{Node: registration(n)}))
}

// votersByZone counts the voters of a Raft configuration. A node without a label is a zone of its own.
func (w *world) votersByZone(r *simRaft) (zones map[string]int, voters int) {
	zones = map[string]int{}
	for _, m := range r.members {
		if n := w.holder(m.Replica); m.Voter && n != nil {
			voters++
			if n.zone != "" {
				zones[n.zone]++
			}
		}
	}
	return zones, voters
}

// fatalZones lists the zones whose loss stops a group.
func (w *world) fatalZones(r *simRaft) (fatal []string) {
	zones, voters := w.votersByZone(r)
	for zone, n := range zones {
		if voters-n <= voters/2 {
			fatal = append(fatal, zone)
		}
	}
	return fatal
}

// settleSafely is settle, and fails if a zone gains a majority of a group, or if a replica returns to a node.
func (w *world) settleSafely() {
	w.t.Helper()
	w.quiet = true
	left := map[string]bool{}
	for idle, round := 0, 0; idle < 80; round++ {
		before := w.majorities()
		members := w.voters()
		w.tick()
		idle++
		if w.round() > 0 {
			idle = 0
		}
		for _, m := range w.majorities() {
			if !slices.Contains(before, m) {
				w.fatalf("%s:\n%s", m, w.describe())
			}
		}
		now := w.voters()
		for _, m := range members {
			left[m] = left[m] || !slices.Contains(now, m)
		}
		if i := slices.IndexFunc(now, func(m string) bool { return left[m] }); i >= 0 || round > 4000 {
			w.fatalf("round %d: a vote has come back (%d of %v), or the plan never rests", round, i, now)
		}
	}
}

func (w *world) voters() (out []string) {
	for _, r := range w.raft {
		for _, m := range r.members {
			if m.Voter {
				out = append(out, fmt.Sprint(r.number, " ", m.Replica))
			}
		}
	}
	return out
}

func (w *world) majorities() (out []string) {
	for _, r := range w.raft {
		zones, voters := w.votersByZone(r)
		for zone, n := range zones {
			if n > voters/2 && voters > 2 {
				out = append(out, fmt.Sprintf("zone %s has a majority of group %d", zone, r.number))
			}
		}
	}
	return out
}

func (w *world) wantNoFatalZone() {
	w.t.Helper()
	for _, r := range w.raft {
		if fatal := w.fatalZones(r); len(fatal) > 0 {
			w.fatalf("group %d stops with zone %v:\n%s", r.number, fatal, w.describe())
		}
	}
}

func TestLabelsAppear(t *testing.T) {
	testscale.Check(t)
	for _, c := range []struct {
		zones  string
		factor uint32
	}{
		{"aabbcc", 3}, {"abcabc", 3}, {"aaabbbccc", 3}, {"aaaabc", 3}, {"aabc", 3}, {"aabbccdd", 3}, {"aa----", 3}, {"aaab-", 3},
		{"aaabbbccc", 5}, {"aaaabbc", 5}, {"aabc", 5}, {"aaabc", 3},
	} {
		t.Run(fmt.Sprint(c.zones, c.factor), func(t *testing.T) {
			w := zonedWorld(t, 1, len(c.zones), 16, c.factor)
			w.label(c.zones)
			before := plan.ZoneMajorities(w.view())
			if len(before) != len(w.majorities()) || slices.ContainsFunc(before, func(m plan.ZoneMajority) bool { return !m.Mendable }) {
				t.Errorf("reported %+v, want %v as mendable", before, w.majorities())
			}
			w.settleSafely()
			w.good()
			w.wantNoFatalZone()
		})
	}
}

func TestTooFewZones(t *testing.T) {
	for zones, reported := range map[string]int{"aaabbb": 9, "aaaaab": 9, "aab": 9, "aa-": 9, "aaaa": 0, "ab": 0} {
		w := zonedWorld(t, 1, len(zones), 8, 3)
		w.label(zones)
		w.settle()
		w.good()
		got := plan.ZoneMajorities(w.view())
		if len(got) != reported || slices.ContainsFunc(got, func(m plan.ZoneMajority) bool { return m.Mendable }) {
			t.Errorf("%s: %+v, want %d that cannot be mended", zones, got, reported)
		}
		for _, r := range w.raft {
			if in, _ := w.votersByZone(r); len(zones) == 6 && len(in) != 2 {
				t.Errorf("%s: group %d is in %v, want a copy in each zone", zones, r.number, in)
			}
		}
	}
}

// spreadWorld has six nodes in three zones, and is at rest.
func spreadWorld(t *testing.T) *chaos {
	w := zonedWorld(t, 1, 6, 16, 3)
	w.label("aabbcc")
	w.settle()
	w.zones = "abc"
	return w
}

func TestZonesSurviveOperations(t *testing.T) {
	testscale.Check(t)
	for name, do := range map[string]func(w *chaos){
		"join":   func(w *chaos) { w.join() },
		"drain":  func(w *chaos) { w.operate(controlops.DrainNode, catalog.OperationParams{Node: "n1"}) },
		"remove": func(w *chaos) { w.operate(controlops.RemoveNode, catalog.OperationParams{Node: "n1"}) },
		"remove a lost node": func(w *chaos) {
			w.kill(w.node("n3"))
			w.operate(controlops.RemoveNode, catalog.OperationParams{Node: "n3", Gone: true})
		},
		"remove while the zone's other node restarts": func(w *chaos) {
			w.kill(w.node("n2"))
			w.operate(controlops.RemoveNode, catalog.OperationParams{Node: "n1"})
			for range 20 {
				w.tick()
				w.round()
			}
			w.wantNoFatalZone()
			w.reviveAll()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := spreadWorld(t)
			do(w)
			w.settleSafely()
			w.good()
			w.wantNoFatalZone()
		})
	}
}

func TestRemovingAWholeZoneFinishes(t *testing.T) {
	w := spreadWorld(t)
	w.operate(controlops.RemoveNode, catalog.OperationParams{Node: "n5"})
	w.operate(controlops.RemoveNode, catalog.OperationParams{Node: "n6"})
	w.settle()
	w.good()
}

func TestMoveBetweenZones(t *testing.T) {
	w := spreadWorld(t)
	// move asks for shard 0's replica in zone a to go to the node of a zone that has none of the shard.
	move := func(zone string) catalog.Operation {
		p := catalog.OperationParams{Group: 1}
		for _, n := range w.nodes {
			if _, holds := n.open[1]; holds && n.zone == "a" {
				p.From = n.id
			} else if !holds && n.zone == zone {
				p.To = n.id
			}
		}
		w.operate(controlops.MoveReplica, p)
		w.settle()
		o, _, err := catalog.GetOperation(w.st, fmt.Sprint("op-", w.operations))
		must(t, err)
		return o
	}
	if o := move("b"); o.State != catalog.OperationRejected || !strings.Contains(o.Detail, "zone b would have too many") {
		t.Errorf("into another replica's zone: %s: %s", o.State, o.Detail)
	}
	if o := move("a"); o.State != catalog.OperationCompleted {
		t.Errorf("within the zone: %s: %s", o.State, o.Detail)
	}
	w.wantNoFatalZone()
}

// TestSimulationWithZones is TestSimulation with labels that appear, change and vanish, at every replication factor.
func TestSimulationWithZones(t *testing.T) {
	for _, seed := range simulationSeeds(t) {
		t.Run(fmt.Sprintf("seed-%d", seed), func(t *testing.T) {
			t.Parallel()
			c := zonedWorld(t, uint64(seed), 1+seed%7, uint32(1+seed%9), []uint32{3, 5, 3, 1, 3}[seed%5])
			c.zones = []string{"abc", "ab", "aabc-", "abcd"}[seed%4]
			for _, n := range c.nodes {
				c.relabel(n, c.anyZone())
			}
			for range 60 {
				if c.rand.IntN(6) == 0 {
					c.relabel(c.nodes[c.rand.IntN(len(c.nodes))], c.anyZone())
				}
				c.event()
				for range 1 + c.rand.IntN(6) {
					c.tick()
					c.round()
				}
			}
			if seed%2 == 0 {
				c.settle()
			}
			c.reviveAll()
			c.settle()
			c.good()
		})
	}
}

// anyZone draws the zone of a node. It draws nothing in a world without zones.
func (c *chaos) anyZone() string {
	if c.zones == "" {
		return ""
	}
	return strings.Trim(string(c.zones[c.rand.IntN(len(c.zones))]), "-")
}
