package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const repinned = 40

// startTwoRepins starts a slow repin to a wrong URL (version 2), and then a fast one to the right URL (version 3).
func startTwoRepins(s *streamer) (ids []string) {
	url := newReceiver(s.t).URL
	setPath := func(path string) {
		s.putDestination("hook", fmt.Sprintf(`{"http": {"url": %q}, "lane": {"spread": 2}, "follow_newest": false}`, url+path))
	}
	repin := func(path string, rate int) string {
		setPath(path)
		parameters := fmt.Sprintf(`"repin_messages": {"destination": "hook", "rate_per_second": %d}`, rate)
		return rest(s, &sealanev1.Operation{}, "POST operations", operationBody(parameters)).OperationId
	}
	setPath("/old")
	for range repinned {
		s.submitTo("hook", "x", "Sealane-Deliver-At", time.Now().Add(time.Hour).Format(time.RFC3339))
	}
	return []string{repin("/wrong", 1), repin("/right", 1000)}
}

// wantRightURL checks the state in which the repins have ended, and that every message has the right URL.
func wantRightURL(s *streamer, ids []string, state string) {
	s.t.Helper()
	pass(time.Minute)
	for _, id := range ids {
		op := rest(s, &sealanev1.Operation{}, "GET operations/"+id, "")
		s.equal("the state of "+id, op.State, state)
		for _, target := range op.Targets {
			s.equal("the state of a target", target.State, state)
			s.equal("the note of a target", target.Note, "")
		}
	}
	versions := map[uint32]int{}
	for _, m := range s.listed("destination=hook") {
		versions[m.DestinationVersion]++
	}
	s.equal("messages by version", versions, map[uint32]int{3: repinned})
}

func TestRepinsKeepTheirOrderInAPowerCut(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := &trio{t.NewCluster(7).Crashable(), t}
		c.StartAll()
		ids := startTwoRepins(c.through())

		for _, m := range c.Machines {
			m.Sever()
		}
		for _, m := range c.Machines {
			m.LoseUnsynced(0, nil)
			m.Kill()
		}
		c.StartAll()
		wantRightURL(c.through(), ids, "COMPLETED")
	})
}

// A restore cancels the open operations, so they neither delay nor undo a new one.
func TestRepinsEndWithARestore(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		s := startCluster(t, 3).through()
		ids := startTwoRepins(s)
		s = s.backUpAndRestore()
		s.operate(`"repin_messages": {"destination": "hook"}`)
		wantRightURL(s, ids, "CANCELLED")
	})
}
