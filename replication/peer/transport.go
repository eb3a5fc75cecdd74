package peer

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/replication/internal/appends"
)

// Transport is the raft.Transport of one group. It uses replica IDs as Raft's server IDs and addresses. It can outlive
// an instance of Raft: a new instance on the same transport receives the incoming requests from then on.
type Transport struct {
	n        *Network
	group    uint32
	refused  error // set if Network.Transport could not attach the group; every call fails with it
	consumer chan raft.RPC
	inbox    *inbox

	closing   chan struct{}
	once      sync.Once
	delivered chan struct{} // closed when deliver has ended

	mu               sync.Mutex
	interrupted      chan struct{} // closed by Interrupt and then made anew
	interruptedUntil time.Duration // after Interrupt: until this time, appends do not wait for unreachable nodes
	// confirmed holds the position of the last append that each replica accepted.
	confirmed map[raft.ServerAddress]appendPosition
	sent      map[raft.ServerAddress]sentEntries

	refusesEntries atomic.Bool
	admit          atomic.Pointer[func(last, bytes uint64) bool]
	full           sync.Map // the addresses of replicas that refused the last entries for lack of room
	overdue        sync.Map // by replica, the first *heartbeatCall without an answer in time

	checkHistory    atomic.Pointer[func(history []byte) error]
	askedForNotices atomic.Pointer[func(follower raft.ServerAddress, through uint64)]

	wrote   atomic.Int64 // when entries were last announced by Hurry, by the clock Network.now
	waiting atomic.Int64 // unanswered empty appends, which may be delayed until the next heartbeats
}

// appendPosition is what an append tells a replica besides its entries: the leader's term, the index of the last entry,
// and the commit index.
type appendPosition struct{ term, last, commit uint64 }

func positionOf(args *raft.AppendEntriesRequest) appendPosition {
	return appendPosition{
		term:   args.Term,
		last:   args.PrevLogEntry + uint64(len(args.Entries)),
		commit: args.LeaderCommitIndex,
	}
}

func newTransport(n *Network, group uint32) *Transport {
	return &Transport{
		n:           n,
		group:       group,
		consumer:    make(chan raft.RPC),
		inbox:       newInbox(),
		closing:     make(chan struct{}),
		delivered:   make(chan struct{}),
		interrupted: make(chan struct{}),
		confirmed:   map[raft.ServerAddress]appendPosition{},
		sent:        map[raft.ServerAddress]sentEntries{},
	}
}

// Close detaches the group from the network. Pending calls return ErrClosed, and later requests from other nodes are
// answered with ErrUnknownGroup. Shut Raft down before calling Close.
func (t *Transport) Close() error {
	t.once.Do(func() {
		t.n.detach(t)
		close(t.closing)
	})
	<-t.delivered
	return nil
}

// Interrupt fails the appends that wait for an unreachable node, and for one second makes new appends fail instead of
// waiting. Raft's shutdown waits for all appends, so call Interrupt right after starting the shutdown.
func (t *Transport) Interrupt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.interruptedUntil = t.n.now() + interruptLasts
	close(t.interrupted)
	t.interrupted = make(chan struct{})
	t.n.flushAppends()
}

// Hurry announces that entries are about to be sent. It flushes the empty appends that are being held for the next
// beat, which would delay those entries. Call it before the entries are given to Raft.
func (t *Transport) Hurry() {
	t.wrote.Store(int64(t.n.now()))
	if t.waiting.Load() > 0 {
		t.n.flushAppends()
	}
}

// recentlyWrote reports whether Hurry was called within writePause, so that Raft may be about to send entries.
func (t *Transport) recentlyWrote() bool { return t.n.now()-time.Duration(t.wrote.Load()) < writePause }

// interruptible returns a channel that the next Interrupt closes, and whether the last Interrupt is still in effect.
func (t *Transport) interruptible() (interrupted <-chan struct{}, held bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.interrupted, t.n.now() < t.interruptedUntil
}

// Consumer gives the requests of the other replicas.
func (t *Transport) Consumer() <-chan raft.RPC { return t.consumer }

// LocalAddr is this node's replica id.
func (t *Transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.n.opts.Replica) }

// EncodePeer writes a replica id as its bytes.
func (t *Transport) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

// DecodePeer reads what EncodePeer wrote.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler ignores the handler. The handler would change Raft's term and role from outside Raft's main loop,
// which can make replicas diverge (see hashicorp/raft#695).
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// sendAppend sends one append and waits for the answer.
func (t *Transport) sendAppend(
	to raft.ServerAddress, args *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
) error {
	if isHeartbeat(args) {
		return t.sendHeartbeat(to, args, answer)
	}
	b := encodeAppend(args)
	// Raft sends periodic appends even in an idle group. An append that tells the replica nothing new is held for the
	// next beat, unless entries are about to follow, which would have to wait behind it.
	urgent := len(args.Entries) > 0 || t.isUnconfirmed(to, positionOf(args))
	if !urgent {
		t.waiting.Add(1)
		defer t.waiting.Add(-1)
		urgent = t.recentlyWrote()
	}
	c, err := t.startCall(ClassAppend, to, b, frame{kind: kindAppend, urgent: urgent}, answer)
	if err != nil {
		return err
	}
	t.noteSent(to, c, args)
	return t.awaitAppend(to, c, args, answer)
}

// awaitAppend waits for the answer to an append, and records what the replica has accepted.
func (t *Transport) awaitAppend(
	to raft.ServerAddress, c *call, args *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
) error {
	err := t.await(c)
	if err == nil && answer.Success {
		t.mu.Lock()
		t.confirmed[to] = positionOf(args)
		t.mu.Unlock()
	}
	return err
}

// isUnconfirmed reports whether a position differs from the last position that the replica has accepted.
func (t *Transport) isUnconfirmed(to raft.ServerAddress, position appendPosition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.confirmed[to] != position
}

// encodeAppend cuts an append's entries to maxAppendBytes, and encodes the append.
func encodeAppend(args *raft.AppendEntriesRequest) []byte {
	size := appends.Cut(args, maxAppendBytes, entryBytes)
	return appendAppend(newFrame(128+size), args)
}

// RequestVote asks for a vote.
func (t *Transport) RequestVote(
	_ raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, answer *raft.RequestVoteResponse,
) error {
	return t.call(ClassVote, to, appendVote(newFrame(128), args), frame{kind: kindVote, urgent: true}, answer)
}

// RequestPreVote asks whether a vote would be given.
func (t *Transport) RequestPreVote(
	_ raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, answer *raft.RequestPreVoteResponse,
) error {
	return t.call(ClassVote, to, appendPreVote(newFrame(128), args), frame{kind: kindPreVote, urgent: true}, answer)
}

// TimeoutNow asks a replica to stand for election at once.
func (t *Transport) TimeoutNow(
	_ raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, answer *raft.TimeoutNowResponse,
) error {
	b := appendTimeoutNow(newFrame(128), args)
	return t.call(ClassTransfer, to, b, frame{kind: kindTimeoutNow, urgent: true}, answer)
}

// header returns this replica's RPC header, for messages that the transport makes itself rather than Raft.
func (t *Transport) header() raft.RPCHeader {
	self := []byte(t.n.opts.Replica)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self}
}

// StandNow asks this node's own replica to stand for election at once; see replication.Group.ReplaceLeader.
func (t *Transport) StandNow(ctx context.Context) {
	request := &raft.TimeoutNowRequest{RPCHeader: t.header()}
	select {
	case t.consumer <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-t.closing:
	case <-ctx.Done():
	}
}

// AppendEntriesPipeline refuses Raft's pipeline. StartAppend gives the same gain without its drawbacks:
//   - Entries that are cut off an append would wait for the next write or half a second, because Raft sends the rest at
//     once only without a pipeline.
//   - A pipeline can wedge a follower (see hashicorp/raft#612).
//   - A deep pipeline raises latency (see hashicorp/raft#541).
func (t *Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// linkTo gives the link to a replica's node.
func (t *Transport) linkTo(to raft.ServerAddress) (*link, error) {
	if t.refused != nil {
		return nil, t.refused
	}
	select {
	case <-t.closing:
		return nil, ErrClosed
	default:
	}
	node := nodeOf(string(to))
	if node == "" || node == AnyNode {
		return nil, fmt.Errorf("%w: %q is not a replica id", ErrIdentity, to)
	}
	return t.n.link(node)
}

// call sends a request to a replica and waits until it is answered, fails or times out. The answer is decoded into
// into.
func (t *Transport) call(class Class, to raft.ServerAddress, b []byte, f frame, into any) error {
	c, err := t.startCall(class, to, b, f, into)
	if err != nil {
		return err
	}
	return t.await(c)
}

// startCall queues a request.
func (t *Transport) startCall(class Class, to raft.ServerAddress, b []byte, f frame, into any) (*call, error) {
	l, err := t.linkTo(to)
	if err != nil {
		return nil, err
	}
	f.group = t.group
	s, err := t.sessionFor(l, class)
	if err != nil {
		return nil, err
	}
	c, err := s.begin(b, f, class, string(to), into)
	if err != nil {
		return nil, err
	}
	if class == ClassAppend && !f.urgent && t.recentlyWrote() {
		// Hurry was called after this append was classed as not urgent but before it was queued, so Hurry's flush
		// missed it.
		s.out.flush()
	}
	return c, nil
}

// await waits until a call is answered, fails or times out.
func (t *Transport) await(c *call) error {
	select {
	case <-c.done:
		return c.err
	case <-t.closing:
		c.session.finish(c.number, nil, ErrClosed)
		<-c.done
		return c.err
	}
}

// sessionFor returns the session on which a request of the given class travels: the data stream's for appends, and
// otherwise the control stream's. If that stream is down, sessionFor waits for it: up to controlTimeout for a control
// request, and between reconnectWaitMin and reconnectWaitMax for an append.
func (t *Transport) sessionFor(l *link, class Class) (*session, error) {
	via, timeout := l.control, t.n.scaleTimeout(controlTimeout)
	interrupted, held := t.interruptible()
	if class == ClassAppend {
		via = l.data
		timeout = min(max(l.downFor(), reconnectWaitMin), reconnectWaitMax)
		if held {
			timeout = 0
		}
	}
	if s := via.current(); s != nil {
		return s, nil
	}
	return via.wait(time.After(timeout), t.closing, interrupted)
}
