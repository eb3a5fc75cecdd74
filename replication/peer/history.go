package peer

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// historyFrom is the first apply version whose binaries know kindHistory.
const historyFrom = 11

// maxHistoryBytes is several times the longest history of package storage.
const maxHistoryBytes = 64 << 10

// historyRequest carries a leader's history, which is opaque here. It never reaches Raft. Its answer says only whether
// the replica accepts it, so it has the form of the answer to TimeoutNow.
type historyRequest struct {
	raft.RPCHeader
	history []byte
}

func appendHistory(b []byte, q *historyRequest) []byte {
	return appendString(appendRPCHeader(b, q.RPCHeader), q.history)
}

func decodeHistory(b []byte) (*historyRequest, error) {
	c := cursor{b: b}
	q := &historyRequest{RPCHeader: c.answerHeader()}
	q.history = c.bytes(maxHistoryBytes)
	if !c.done() {
		return nil, fmt.Errorf("%w: history", ErrMalformed)
	}
	return q, nil
}

// SendHistory has a replica check its leader's history, and returns nil if that replica accepts it. A replica whose
// binary is too old for that is sent nothing, and counts as accepting.
func (t *Transport) SendHistory(to raft.ServerAddress, history []byte) error {
	q := &historyRequest{RPCHeader: t.header(), history: history}
	b := appendHistory(newFrame(128+len(history)), q)
	return t.call(ClassAppend, to, b, frame{kind: kindHistory, urgent: true}, &raft.TimeoutNowResponse{})
}

// CheckHistoryWith sets the function that judges the histories of leaders. Until then they are refused.
func (t *Transport) CheckHistoryWith(check func(history []byte) error) { t.checkHistory.Store(&check) }

func (t *Transport) answerHistory(r request, q *historyRequest) {
	check := t.checkHistory.Load()
	if check == nil {
		r.in.refuse(r.frame, codeBusy, "")
		return
	}
	answer := raft.RPCResponse{Response: &raft.TimeoutNowResponse{RPCHeader: t.header()}, Error: (*check)(q.history)}
	r.in.answer(r.frame, appendAnswer(nil, answer), ClassAnswer)
}
