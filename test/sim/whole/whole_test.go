package whole

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// kinds lists the runs by name. A kind fixes the nodes, the faults and the expectations; the seed determines the rest.
var kinds = map[string]func(seed uint64) plan{
	"calm": func(uint64) plan { return plan{nodes: 3, lasts: 8 * time.Second, planned: true} },
	"crashes": func(s uint64) plan {
		return plan{nodes: 3 + 2*int(s%2), lasts: 30 * time.Second, faults: together(crashes, stalls)}
	},
	"network": func(s uint64) plan {
		return plan{nodes: 3 + 2*int(s%2), lasts: 30 * time.Second, faults: together(networks, stalls)}
	},
	"disks": func(s uint64) plan {
		return plan{nodes: 3 + 2*int(s%2), lasts: 30 * time.Second, faults: together(disks, disks, handing)}
	},
	"transfers": func(uint64) plan { return plan{nodes: 3, lasts: 25 * time.Second, faults: handing, planned: true} },
	"restarts": func(uint64) plan {
		return plan{nodes: 3, lasts: 25 * time.Second, faults: together(restarts, handing), planned: true}
	},
	"members": func(uint64) plan {
		return plan{nodes: 4, lasts: 40 * time.Second, faults: together(members, leavers, handing), planned: true}
	},
	"losses": func(uint64) plan {
		return plan{nodes: 5, lasts: 60 * time.Second, faults: together(losers, members, crashes)}
	},
	"growth": func(s uint64) plan {
		return plan{nodes: 3 + 2*int(s%2), lasts: 30 * time.Second, faults: together(growth, growth, growth, crashes, members, leavers)}
	},
	"clocks": func(uint64) plan {
		return plan{nodes: 3, lasts: 40 * time.Second, faults: together(clocks, crashes), clocks: true}
	},
	"bugs": func(s uint64) plan {
		faults := together(slices.Repeat(bugs, 10), crashes, handing, members)
		return plan{nodes: 3 + 2*int(s%2), lasts: 30 * time.Second, faults: faults}
	},
	"notifications": func(uint64) plan {
		return plan{nodes: 3, outages: testscale.Pick(2, 8)}
	},
	"space": spacePlan,
	"archive": func(s uint64) plan {
		p := plan{nodes: 3 + int(s%3)/2*2, lasts: 45 * time.Second, backupEvery: 24 * time.Hour}
		p.faults = together(archiving, archiving, crashes, networks[:4], growth[:1], growth[:1], handing[:1], members[:1])
		if s%2 == 0 {
			p.faults = together(p.faults, clocks, clocks)
			p.clocks = true
		}
		if s%4 >= 2 {
			p.backupEvery = 20 * time.Second
		}
		return p
	},
	"all": func(s uint64) plan {
		return plan{nodes: 3 + int(s%3), lasts: 60 * time.Second, clocks: true,
			faults: together(crashes, networks, clocks, stalls, handing, cut, restarts, members, growth, leavers, losers,
				bugs, disks)}
	},
}

// TestMain gives the nodes of a run enough threads: with one each, a store that spins would hold up the others.
func TestMain(m *testing.M) {
	if runtime.GOMAXPROCS(0) < 4 {
		runtime.GOMAXPROCS(4)
	}
	os.Exit(m.Run())
}

func TestCalm(t *testing.T)      { simulate(t, "calm") }
func TestCrashes(t *testing.T)   { simulate(t, "crashes") }
func TestNetwork(t *testing.T)   { simulate(t, "network") }
func TestDisks(t *testing.T)     { simulate(t, "disks") }
func TestTransfers(t *testing.T) { simulate(t, "transfers") }
func TestRestarts(t *testing.T)  { simulate(t, "restarts") }
func TestMembers(t *testing.T)   { simulate(t, "members") }
func TestLosses(t *testing.T)    { simulate(t, "losses") }
func TestGrowth(t *testing.T)    { simulate(t, "growth") }
func TestClocks(t *testing.T)    { simulate(t, "clocks") }
func TestBugs(t *testing.T)      { simulate(t, "bugs") }
func TestAll(t *testing.T)       { simulate(t, "all") }

func TestNotifications(t *testing.T) { simulate(t, "notifications") }

// TestArchive runs fewer seeds than the other kinds, because each seed restores and audits every round.
func TestArchive(t *testing.T) {
	testscale.Check(t)
	runSeeds(t, "archive", testscale.Seeds(t, 1, 8))
}

// TestSpace runs more seeds than the other kinds, because its customers differ more than their loads do.
func TestSpace(t *testing.T) {
	testscale.Check(t)
	runSeeds(t, "space", testscale.Seeds(t, 2, 200))
}

// simulate runs seeds of one kind.
func simulate(t *testing.T, kind string) {
	switch kind {
	case "calm", "notifications":
	case "all":
		testscale.Check(t)
	default:
		testscale.Nightly(t) // TestAll has its faults too
	}
	runSeeds(t, kind, testscale.Seeds(t, 1, 50))
}

func runSeeds(t *testing.T, kind string, seeds []uint64) {
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { once(t, kind, seed) })
	}
}

func once(t *testing.T, kind string, seed uint64) {
	p := kinds[kind](seed)
	if len(p.quotas) == 0 { // with customers, the space depends on the node's own rule for shortening its logs
		p.shards, p.workers, p.registers = 4, 6, 2
		p.volumeBytes = 192 << 20 // the smallest that the manual describes
		p.snapshotEntries, p.trailingEntries = 60, 40
		p.site = sites[seed%uint64(len(sites))]
	}
	testnode.SimulateSeeded(t, seed, func(t *testnode.T) {
		r := newRun(t, seed, p)
		r.execute()
		if len(p.quotas) > 0 {
			t.Logf("%s: %s, %v", kind, r.space, r.did)
		} else {
			t.Logf("%s: faults %v, %s, %s", kind, r.did, r.reader, r.report)
		}
		for _, problem := range r.problems {
			t.Error(problem)
		}
	})
	if t.Failed() {
		t.Log(testscale.Repeat(t, seed))
	}
}
