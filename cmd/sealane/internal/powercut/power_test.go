package powercut

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"
)

// writeKind says which writes count towards a cut. Syncs of the logs are far more frequent than changes of files, so a
// cut that counted both would rarely fall between two files.
type writeKind int

const (
	syncs writeKind = iota
	files
)

// fuse cuts the power just before a certain write. A cut by the clock would not do: fake time stands still between the
// writes of one step, and so the clock never stops there.
type fuse struct {
	kind  writeKind
	left  int  // writes until the cut; 0 if none is planned
	all   bool // every host loses power, and not only the one that writes
	again bool // the power fails once more while the nodes start
}

var errNoPower = errors.New("the host has no power")

// arm plans a cut at one of the next writes, given about how many there will be.
func (s *site) arm(expected writes) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plan(expected)
}

// plan is arm for a caller that holds the site's lock.
func (s *site) plan(expected writes) {
	kind := writeKind(s.random.IntN(2))
	if expected[kind] == 0 {
		kind = syncs
	}
	s.fuse = fuse{
		kind:  kind,
		left:  1 + s.random.IntN(expected[kind]),
		all:   s.random.IntN(3) > 0,
		again: s.random.IntN(3) == 0,
	}
	s.t.Note("power", "planned: %+v", s.fuse)
}

// ofRestart is about what three nodes write when they start again.
var ofRestart = writes{300, 60}

// writes has a number for each writeKind.
type writes [2]int

// beforeWrite counts a write to a host's disk. cuts tells the writes of a process that has lost power from the others.
func (s *site) beforeWrite(h *host, cuts int, kind writeKind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.cuts == cuts {
		s.count(h, kind)
	}
}

// beforeRealWrite counts a change of a host's settings or credentials, and refuses it while the host has no power.
func beforeRealWrite(path string) error {
	for dir := path; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		found, ok := hostsByDir.Load(dir)
		if !ok {
			continue
		}
		s, h := found.(hostAtSite).site, found.(hostAtSite).host
		s.mu.Lock()
		defer s.mu.Unlock()
		if !h.dark {
			s.count(h, files)
		}
		if h.dark {
			return errNoPower
		}
		return nil
	}
	return nil
}

// count burns the fuse. The caller holds the site's lock.
func (s *site) count(writer *host, kind writeKind) {
	if !slices.Contains(s.hosts, writer) {
		return
	}
	if s.fuse.left == 0 || s.fuse.kind != kind {
		return
	}
	s.fuse.left--
	if s.fuse.left > 0 {
		return
	}
	if s.fuse.all {
		s.cut(s.hosts...)
	} else {
		s.cut(writer)
	}
	if s.fuse.again {
		s.plan(ofRestart)
	}
}

// cutWithinAMinute cuts the power of one host or of all. The first seconds get half of the cuts, because the most is
// unwritten then.
func (s *site) cutWithinAMinute() {
	s.mu.Lock()
	s.fuse = fuse{}
	span := []time.Duration{3 * time.Second, time.Minute}[s.random.IntN(2)]
	wait := time.Duration(s.random.Int64N(int64(span)))
	victims := slices.Clone(s.hosts)
	if s.random.IntN(3) == 0 {
		victims = []*host{victims[s.random.IntN(len(victims))]}
	}
	s.mu.Unlock()
	s.t.Pause(wait)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut(victims...)
}

// cut takes the power from hosts, and gives it back to each after its own delay. The caller holds the site's lock.
func (s *site) cut(victims ...*host) {
	// All networks end before any disk does, so that nothing is acknowledged that a disk lacks.
	for _, h := range victims {
		h.kill()
	}
	for _, h := range victims {
		kept := 50 * s.random.IntN(3)
		outage := time.Second + time.Duration(s.random.Int64N(int64(5*time.Second)))
		s.t.Note("power", "%s loses power for %s, and keeps %d%% of what was not synced", h.node, outage, kept)
		h.cloning.Lock()
		h.machine.LoseUnsynced(kept, rand.New(rand.NewPCG(s.random.Uint64(), 0)))
		h.cloning.Unlock()
		h.dark = true
		h.cuts++
		cuts := h.cuts
		s.deadline = later(s.deadline, time.Now().Add(outage+recoverWithin))
		s.outages.Go(func() {
			s.t.Pause(outage)
			s.mu.Lock()
			defer s.mu.Unlock()
			if h.cuts == cuts { // otherwise a later outage has begun
				h.dark = false
				s.start(h)
			}
		})
	}
	s.cuts++
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (s *site) awaitPower(h *host) {
	for {
		s.mu.Lock()
		dark := h.dark
		s.mu.Unlock()
		if !dark {
			return
		}
		s.t.Pause(100 * time.Millisecond)
	}
}
