package peer

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// entryAt returns an append from n1 with one entry.
func entryAt(index, term uint64) *raft.AppendEntriesRequest {
	q := entries("n1", term, 10)
	q.PrevLogEntry = index - 1
	q.PrevLogTerm = term
	q.Entries[0].Index = index
	return q
}

func TestWhichAppendsGoAhead(t *testing.T) {
	for name, c := range map[string]struct {
		next          *raft.AppendEntriesRequest
		full, restart bool
		want          bool
	}{
		"the next entry":         {next: entryAt(2, 1), want: true},
		"after a gap":            {next: entryAt(3, 1)},
		"the same entry":         {next: entryAt(1, 1)},
		"in another term":        {next: entryAt(2, 2)},
		"to a full replica":      {next: entryAt(2, 1), full: true},
		"to a restarted replica": {next: entryAt(2, 1), restart: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, "n1")
				startFollower := func() {
					follower := r.start("n2", nil).Transport(1)
					follower.RefuseEntries(c.full)
					answer(follower, nil)
				}
				startFollower()
				leader := r.nodes["n1"].Transport(1)
				mustSend(t, leader, "n2", entryAt(1, 1))
				if c.restart {
					r.stop("n2")
					startFollower()
					synctest.Wait()
				}
				wait := leader.StartAppend(raft.ServerAddress(rid("n2")), c.next, &raft.AppendEntriesResponse{})
				if sent := wait != nil; sent != c.want {
					t.Errorf("sent is %v, want %v", sent, c.want)
				}
			})
		})
	}
}

// Entries 3 to 5 arrive while Raft is busy with entry 2. Raft gets them as one append, and each sender gets its answer.
func TestWaitingAppendsAreJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n1")
		r.start("n2", nil)
		leader := r.nodes["n1"].Transport(1)
		proceed := make(chan struct{}, 1)
		follower := answer(r.nodes["n2"].Transport(1), proceed)
		proceed <- struct{}{}
		mustSend(t, leader, "n2", entryAt(1, 1))

		var waits []func() error
		answers := make([]raft.AppendEntriesResponse, 4)
		for i := range answers {
			q := entryAt(uint64(i+2), 1)
			waits = append(waits, leader.StartAppend(raft.ServerAddress(rid("n2")), q, &answers[i]))
			synctest.Wait()
		}
		close(proceed)
		for i, wait := range waits {
			if err := wait(); err != nil || !answers[i].Success {
				t.Errorf("entry %d: error %v, success %v", i+2, err, answers[i].Success)
			}
		}
		var sizes []int
		for _, q := range follower.seen() {
			sizes = append(sizes, len(q.(*raft.AppendEntriesRequest).Entries))
		}
		if want := []int{1, 1, 3}; !slices.Equal(sizes, want) {
			t.Errorf("Raft got appends of %v entries, want %v", sizes, want)
		}
	})
}

func TestHeartbeatOvertakesWaitingAppends(t *testing.T) {
	q := newInbox()
	first, second, beat := entryAt(1, 1), entryAt(2, 1), heartbeat("n1", 1)
	for _, command := range []any{first, second, beat} {
		q.push(request{command: command})
	}
	for i, want := range []any{beat, first, second} {
		if got, _ := q.pop(); got.command != want {
			t.Errorf("request %d is %+v, want %+v", i, got.command, want)
		}
	}
}
