package driver

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/test/model"
)

// restorer has what an operator keeps for a restore, as far as a story needs it.
type restorer struct {
	story   story
	backup  string
	archive string      // the location of the log archive
	point   backup.Goal // in that archive
	keys    []string    // every cluster key that the nodes have had, newest first
}

func newRestorer(t testing.TB, s story) restorer {
	r := restorer{story: s}
	if s.restores(true) {
		r.archive = t.TempDir()
	}
	return r
}

// backUp makes the step Backup. take makes a plain backup, and returns its location.
func (r *restorer) backUp(p *play, take func() string) {
	if r.archive != "" && !p.world().Restored {
		r.point = p.awaitArchive()
	}
	if r.story.restores(false) {
		r.backup = take()
	}
}

// pointOf returns what a step restores.
func (r *restorer) pointOf(p *play, s model.Restore) (location string, goal backup.Goal) {
	p.restoredIn = p.steps
	if !s.Archive {
		return r.backup, backup.Goal{}
	}
	p.awaitArchive()
	return r.archive, r.point
}

// keepKeys adds the keys of a file to those that a rotation has replaced, and returns a file with all of them.
func (r *restorer) keepKeys(file []byte) string {
	known := func(line string) bool { return slices.Contains(r.keys, line) }
	r.keys = append(slices.DeleteFunc(slices.Collect(strings.Lines(string(file))), known), r.keys...)
	return strings.Join(r.keys, "")
}

// awaitArchive waits until the log archive has all that the model was told, and returns that point.
func (p *play) awaitArchive() backup.Goal {
	const told = 1500 * time.Millisecond // the nodes tell each other their lag once a second
	quiet := now()
	for deadline := now().Add(operationPatience); now().Before(deadline); {
		seen := p.seen
		p.pause(2 * time.Second)
		cluster := must[*sealanev1.GetClusterResponse](p.platform(p.steps, ""), obj{}).Cluster
		p.tell(append(p.arrivals(), advance(now()))...)
		if p.seen > seen {
			quiet = now()
		}
		if point := cluster.RecoveryPoint; point.GetContinuous() && point.Age.AsDuration()+told < now().Sub(quiet) {
			return backup.Goal{Until: now(), Cluster: cluster.Incarnation}
		}
	}
	p.fail("the log archive does not catch up")
	return backup.Goal{}
}

// repeatChanges leaves out the mistake, and then each change at which the repeat stops. Only a mistake, or a step since
// the restore, may make it stop.
func (c caller) repeatChanges(s model.RepeatChanges) model.Answer {
	undisturbed := s.Mistake == "" && c.steps == c.restoredIn+1
	var leaveOut []string
	for _, change := range c.waitingChanges() {
		if s.Mistake != "" && c.isMistake(change, s.Mistake) {
			leaveOut = append(leaveOut, fmt.Sprint(change.Number))
		}
	}
	for {
		answer := c.operate("repeat_changes", obj{"leave_out": strings.Join(leaveOut, ",")})
		waiting := c.waitingChanges()
		if len(waiting) == 0 {
			return answer
		}
		next := fmt.Sprint(waiting[0].Number)
		if undisturbed || slices.Contains(leaveOut, next) {
			c.fail("the repeat has the answer %s, and stops at %v", answer, waiting[0])
		}
		leaveOut = []string{next}
	}
}

func (c caller) waitingChanges() []*sealanev1.UndoneChange {
	changes := must[*sealanev1.ListUndoneChangesResponse](c, obj{"page_size": 1000}).Changes
	for _, change := range changes {
		c.note("step %d: %v", c.steps, change)
	}
	return slices.DeleteFunc(changes, func(change *sealanev1.UndoneChange) bool {
		return change.State != sealanev1.UndoneState_WAITING
	})
}

// isMistake reports whether a listed change is part of the first undone step of a kind. One step may be several changes.
func (c caller) isMistake(listed *sealanev1.UndoneChange, kind string) bool {
	undone := c.world().Undone
	mistake := undone[slices.IndexFunc(undone, func(change model.Change) bool { return change.Kind == kind })]
	at := listed.At.AsTime()
	if _, byItself := mistake.Step.(model.EndGrace); byItself {
		return listed.Namespace == mistake.Was.Name && listed.Actor == "" && at.Sub(mistake.At).Abs() < time.Minute
	}
	return slices.ContainsFunc(c.spans, func(span [2]time.Time) bool {
		within := func(t time.Time) bool { return !t.Before(span[0]) && !t.After(span[1]) }
		return within(mistake.At) && within(at)
	})
}
