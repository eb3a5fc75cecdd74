package group

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/propose"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// diskLevel returns the disk level by which this node, as the leader of a group, decides to refuse commands. It takes
// the disks of the group's other voters into account.
func (gs *Set) diskLevel(ref *propose.Ref) disk.Level {
	own := gs.space.Level()
	if own == disk.OK && !gs.peers.AnyDiskLow() {
		return disk.OK
	}
	g := ref.Local.Load()
	if g == nil {
		return own
	}
	members, _ := g.Members()
	voters, levels := 0, []disk.Level{own}
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if node := catalog.NodeOf(m.ID); node != gs.cfg.NodeID {
			if level, answers := gs.peers.Disk(node); answers {
				levels = append(levels, disk.Level(level))
			}
		}
	}
	return groupLevel(own, levels, voters)
}

// groupLevel returns the best disk level that a majority of a group's voters has, given the levels of the reachable
// voters.
//
// A leader whose own disk is only Low keeps accepting while a majority has space, and is about to hand over. From Floor
// on its own level counts, since a leader must store every entry whatever its followers do.
func groupLevel(leader disk.Level, answering []disk.Level, voters int) disk.Level {
	slices.Sort(answering)
	level := answering[min(voters/2, len(answering)-1)]
	if leader >= disk.Floor {
		return max(level, leader)
	}
	return level
}

// diskRefusal says why this node refuses new messages for lack of space, or returns "" if it does not.
func (gs *Set) diskRefusal() string {
	for r := range gs.Replicas() {
		if !r.Leading() || gs.diskLevel(r.Ref) == disk.OK {
			continue
		}
		if s := gs.space.Status(); s.Level > disk.OK {
			return fmt.Sprintf("its disk is nearly full (%s)", s.Describe())
		}
		return "the disks of the followers that it needs are nearly full"
	}
	return ""
}

// diskReport describes this node's disk for its report to other nodes. The report is nil if the disk is not monitored
// and its level is OK.
func (gs *Set) diskReport() (free uint64, report *peerv1.DiskReport) {
	s := gs.space.Status()
	if !gs.space.Watching() && s.Level == disk.OK {
		return 0, nil
	}
	report = &peerv1.DiskReport{Level: uint32(s.Level), TotalBytes: s.Total, ReserveBytes: s.Reserve}
	report.RefusedNamespaces = s.Refused
	report.NeededBytes = s.Needed
	if s.Shrinking {
		seconds := uint64(s.FullIn.Seconds())
		report.FullInSeconds = &seconds
	}
	return s.Free, report
}

// PauseReplica records that a follower has stopped storing entries to save disk space, or has resumed. From the pause
// on, its reads and watchers go to other nodes, until it has caught up again.
func (gs *Set) PauseReplica(r *Replica, pause bool) {
	if r.behind.Load() == pause {
		return
	}
	if pause {
		r.behind.Store(true)
		r.redirectWatchers()
		return
	}
	r.filled.Store(false)
	r.behind.Store(false)
	gs.proc.Background.Go(func() {
		gs.awaitFilled(r)
		r.redirectWatchers()
	})
}

// guardDisk makes a replica reserve disk space before it stores its leader's entries. A replica that opens while the
// disk is at Floor accepts no entries until package reserve has checked whether its group needs it.
func (gs *Set) guardDisk(r *Replica) {
	r.Group.AdmitEntries(gs.space.Admit)
	if gs.space.Level() < disk.Floor {
		return
	}
	r.Group.RefuseEntries(true)
	// The replica now refuses its leader's entries, and only package reserve lifts that. Signal a change of the disk
	// level so that it looks at the replica, even if space has been freed in the meantime.
	wait.Signal(gs.space.Changed)
}
