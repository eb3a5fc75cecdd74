package replication

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// termCounter counts distinct terms.
type termCounter struct{ last, count atomic.Uint64 }

// electionWatcher counts elections that are not caused by a leadership transfer. Raft shows the difference only in its
// vote requests.
type electionWatcher struct {
	Transport
	unplanned *termCounter
}

func (w electionWatcher) RequestVote(id raft.ServerID, to raft.ServerAddress, in *raft.RequestVoteRequest, out *raft.RequestVoteResponse) error {
	if !in.LeadershipTransfer && w.unplanned.last.Swap(in.Term) < in.Term {
		w.unplanned.count.Add(1)
	}
	return w.Transport.RequestVote(id, to, in, out)
}
