package storage_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// commitEntries appends the entries from first to last, and notes each as committed.
func commitEntries(t *testing.T, s *storage.Store, group uint32, first, last, term, leader uint64) *storage.RaftLog {
	t.Helper()
	log, err := s.RaftLog(group)
	must(t, err)
	for index := first; index <= last; index++ {
		must(t, log.StoreLog(&raft.Log{Index: index, Term: term, Data: []byte("entry")}))
		log.NoteCommitted(index, term, leader)
	}
	return log
}

func TestCommitIndexCostsOneSyncForAllIdleGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var syncs atomic.Int64
		disk := storagetest.NewDisk(t, 1)
		disk.Change = func(o *storage.Options) { o.AfterLogSync = func() { syncs.Add(1) } }
		s := disk.MustOpen()
		syncs.Store(0)
		for index := uint64(1); index <= 20; index++ {
			commitEntries(t, s, 1, index, index, 1, 7)
			commitEntries(t, s, 2, index, index, 1, 7)
			time.Sleep(150 * time.Millisecond)
		}
		if got := syncs.Load(); got != 40 {
			t.Errorf("%d syncs for 40 appends", got)
		}
		time.Sleep(850 * time.Millisecond)
		disk.Crash(0)
		if time.Sleep(time.Hour); syncs.Load() != 41 {
			t.Errorf("%d syncs after an idle hour, want 41", syncs.Load())
		}
		log, err := disk.MustOpen().RaftLog(2)
		must(t, err)
		if got := log.CommitIndex(); got != 20 {
			t.Errorf("the commit index is %d after a loss of power, want 20", got)
		}
	})
}

// leaderHistory is what the leader of term 5 sends, whose log begins with so many entries of term 2.
func leaderHistory(t *testing.T, shared uint64) []byte {
	s := storagetest.OpenMem(t)
	commitEntries(t, s, 1, 1, shared, 2, 7)
	history, err := commitEntries(t, s, 1, shared+1, 40, 5, 8).History(5, 8)
	must(t, err)
	return history
}

func TestContradictions(t *testing.T) {
	receiveAt := func(index, term uint64) func(*testing.T, *storage.Store, *storage.RaftLog) error {
		return func(t *testing.T, s *storage.Store, _ *storage.RaftLog) error {
			other := storagetest.OpenMem(t)
			fill(t, other, 1, 3, "new", 50)
			return receive(t, s, 1, exported(t, other, 1), storage.SnapshotMarker{Index: index, Term: term})
		}
	}
	hearIn := func(term, shared uint64, following bool) func(*testing.T, *storage.Store, *storage.RaftLog) error {
		return func(t *testing.T, _ *storage.Store, log *storage.RaftLog) error {
			must(t, log.SetUint64([]byte("CurrentTerm"), term))
			return log.CheckHistory(leaderHistory(t, shared), following)
		}
	}
	removeFrom := func(index uint64) func(*testing.T, *storage.Store, *storage.RaftLog) error {
		return func(_ *testing.T, _ *storage.Store, log *storage.RaftLog) error { return log.DeleteRange(index, 11) }
	}
	// The log has committed 10 entries of term 2, and has one more.
	for name, c := range map[string]struct {
		act          func(*testing.T, *storage.Store, *storage.RaftLog) error
		contradicted bool
	}{
		"a conflict after the commit index":     {removeFrom(11), false},
		"a conflict at the commit index":        {removeFrom(10), true},
		"a later snapshot":                      {receiveAt(11, 5), false},
		"a snapshot of another term":            {receiveAt(10, 5), true},
		"a later snapshot of an earlier term":   {receiveAt(30, 1), true},
		"a leader with all entries":             {hearIn(2, 10, false), false},
		"a leader that lacks one":               {hearIn(2, 9, false), true},
		"that leader, below the replica's term": {hearIn(6, 9, false), true},
		"that leader, beside a later one":       {hearIn(6, 9, true), false},
	} {
		t.Run(name, func(t *testing.T) {
			s := storagetest.OpenMem(t)
			log := commitEntries(t, s, 1, 1, 10, 2, 7)
			must(t, log.StoreLog(&raft.Log{Index: 11, Term: 2}))
			var told error
			log.OnContradiction(func(err error) { told = err })
			err := c.act(t, s, log)
			if s.Contradicted(1) != c.contradicted {
				t.Fatalf("contradicted: %t, with error %v", s.Contradicted(1), err)
			}
			if !c.contradicted {
				must(t, err)
				return
			}
			wantErr(t, err, storage.ErrContradicted)
			wantErr(t, told, storage.ErrContradicted)
			if last, _ := log.LastIndex(); last != 11 {
				t.Errorf("the log ends at %d", last)
			}
		})
	}
}

// A replica that was filled by a state must know where its terms began, or the loss is missed once it leads.
func TestHistoryIsInheritedWithAState(t *testing.T) {
	source, filled, returned := storagetest.OpenMem(t), storagetest.OpenMem(t), storagetest.OpenMem(t)
	log, err := filled.RaftLog(1)
	must(t, err)
	must(t, log.CheckHistory(leaderHistory(t, 9), true))
	fill(t, source, 1, 3, "new", 30)
	must(t, receive(t, filled, 1, exported(t, source, 1), storage.SnapshotMarker{Index: 30, Term: 5}))
	_, err = filled.Install(1)
	must(t, err)
	if got := log.CommitIndex(); got != 30 {
		t.Errorf("the commit index is %d, want that of the snapshot", got)
	}
	history, err := commitEntries(t, filled, 1, 31, 31, 6, 9).History(6, 9)
	must(t, err)
	wantErr(t, commitEntries(t, returned, 1, 1, 10, 2, 7).CheckHistory(history, false), storage.ErrContradicted)
}

// contradict gives groups 1 to 3 ten entries and a state, and has the first two contradicted.
func contradict(t *testing.T, s *storage.Store) {
	must(t, s.SetNode("n1", 1))
	for group := uint32(1); group <= 3; group++ {
		log := commitEntries(t, s, group, 1, 10, 2, 7)
		must(t, log.SetUint64([]byte("CurrentTerm"), 2))
		fill(t, s, group, 20, "old", 10)
		if group < 3 {
			wantErr(t, log.DeleteRange(5, 10), storage.ErrContradicted)
		}
	}
	must(t, s.Flush(t.Context()))
}

// wantGivenUp checks a store after contradict and GiveUp.
func wantGivenUp(t *testing.T, s *storage.Store, fs vfs.FS) {
	t.Helper()
	for group, wantLost := range map[uint32]bool{1: true, 2: true, 3: false} {
		log, err := s.RaftLog(group)
		must(t, err)
		loss, lost := log.Loss()
		term, _ := log.GetUint64([]byte("CurrentTerm"))
		last, _ := log.LastIndex()
		empty := last == 0 && s.State(group).DurableApplied() == 0 && log.CommitIndex() == 0
		if lost != wantLost || empty != wantLost || term != 2 || lost && (!loss.VoteKept || loss.Index != 10) {
			t.Fatalf("group %d: lost %t, %+v, term %d, last index %d", group, lost, loss, term, last)
		}
	}
	copies := s.KeptCopies()
	if len(copies) != 1 || len(copies[0].Groups) != 2 {
		t.Fatalf("kept: %+v", copies)
	}
	report, err := storage.VerifyFS(t.Context(), fs, copies[0].Dir, nil)
	if must(t, err); !report.OK() || len(report.Groups) != 3 {
		t.Fatalf("the copy: %+v", report)
	}
	for _, g := range report.Groups {
		if g.LastIndex != 10 || g.StateKeys != 20 {
			t.Fatalf("the copy has %+v", g)
		}
	}
}

func TestGiveUpSurvivesAPowerCutAtEachSync(t *testing.T) {
	disk := vfs.NewCrashableMem()
	var watching atomic.Bool
	cuts := make(chan *vfs.MemFS, 1000)
	s := storagetest.Open(t, storagetest.Options(t, errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if watching.Load() && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
			cuts <- disk.CrashClone(vfs.CrashCloneCfg{})
		}
		return nil
	}))))
	contradict(t, s)
	giveUp := func(s *storage.Store) {
		for group := uint32(1); group <= 3; group++ {
			must(t, s.GiveUp(group))
		}
	}
	watching.Store(true)
	giveUp(s)
	watching.Store(false)
	cuts <- disk.CrashClone(vfs.CrashCloneCfg{})
	for len(cuts) > 0 {
		o := storagetest.Options(t, <-cuts)
		o.Refillable = func([]byte) bool { return false } // so that Open checks everything
		s := storagetest.Open(t, o)
		giveUp(s)
		wantGivenUp(t, s, o.FS)
		must(t, s.Close())
	}
}

func TestKeptCopyEndsAfterItsTimeOfRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := storagetest.Options(t, vfs.NewMem())
		s := storagetest.Open(t, o)
		contradict(t, s)
		must(t, s.GiveUp(1))
		dir := s.KeptCopies()[0].Dir
		time.Sleep(time.Hour + time.Minute)
		must(t, s.Close())
		time.Sleep(40 * 24 * time.Hour)
		s = storagetest.Open(t, o)
		if got := s.KeptCopies(); len(got) != 1 || got[0].Left != storage.KeepGivenUpFor-time.Hour {
			t.Fatalf("after an hour and a long stop: %+v", got)
		}
		s.AgeKept(t, storage.KeepGivenUpFor-2*time.Hour)
		time.Sleep(time.Hour + time.Minute)
		if _, err := o.FS.Stat(dir); err == nil || len(s.KeptCopies()) != 0 {
			t.Errorf("%s is still there, or listed in %+v", dir, s.KeptCopies())
		}
	})
}
