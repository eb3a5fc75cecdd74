package peer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// session is one period in which a control or data stream is open to one process of a node. It holds the frames that
// wait to be sent, and the calls that wait for an answer.
type session struct {
	l        *link
	peer     Peer
	out      *outbox
	done     chan struct{}
	underWay atomic.Int64 // bytes of requests without an answer yet

	mu      sync.Mutex
	pending map[uint64]*call
	ended   bool
	reason  error
}

// call is an outgoing request that has not been answered yet.
type call struct {
	session *session
	number  uint64
	size    int64
	into    any // the Raft response that the answer is decoded into
	timer   *time.Timer
	err     error
	done    chan struct{}
}

func newSession(l *link, p Peer) *session {
	return &session{
		l:       l,
		peer:    p,
		done:    make(chan struct{}),
		pending: map[uint64]*call{},
		out:     newOutbox(l.n.opts.Node, l.node, l.n.opts.Intercept, l.stats),
	}
}

// begin queues a request. b holds the encoded body behind space for the frame header, which begin fills in from f. If
// begin returns a call, its done channel is closed when the call is answered, fails or times out. An error means that
// nothing was sent. Requests are sent in the order of the calls to begin.
func (s *session) begin(b []byte, f frame, class Class, replica string, into any) (*call, error) {
	if s.peer.Replica != replica {
		return nil, fmt.Errorf("%w: %s, asked for %s", ErrOtherReplica, s.peer.Replica, replica)
	}
	if len(b) > maxFrameBytes {
		return nil, fmt.Errorf("%w: frame of %d bytes, limit %d", ErrTooLarge, len(b), maxFrameBytes)
	}
	c := &call{session: s, number: s.l.numbers.Add(1), size: int64(len(b)), into: into, done: make(chan struct{})}
	f.call = c.number
	f.target = targetOf(replica)
	seal(b, f)
	timeout := s.l.n.scaleTimeout(controlTimeout)
	ofHeartbeat := class == ClassHeartbeat && f.kind == kindAppend
	switch {
	case ofHeartbeat:
		// A late answer is still of use. sendHeartbeat has a shorter timeout of its own, and counts it.
		timeout = s.l.n.opts.ElectionTimeout
	case class == ClassAppend:
		queued := s.out.size()
		timeout = s.l.n.scaleTimeout(appendTimeout + time.Duration(queued+len(b))*appendPerMiB/(1<<20))
	case class == ClassVote:
		// A vote request gets the longer election timeout, because granting a vote takes two disk syncs, and a voter
		// with a slow disk must still be able to grant one.
		timeout = s.l.n.opts.ElectionTimeout
	}
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return nil, fmt.Errorf("%w: %s: %w", ErrUnreachable, s.l.node, s.reason)
	}
	s.pending[c.number] = c
	s.underWay.Add(c.size)
	c.timer = time.AfterFunc(timeout, func() {
		if s.finish(c.number, nil, ErrTimeout) && !ofHeartbeat {
			s.l.stats.timedOut.Add(1)
		}
	})
	s.mu.Unlock()
	if err := s.out.push(b, class, f.urgent); err != nil {
		s.finish(c.number, nil, err)
	}
	return c, nil
}

// finish completes a call with an answer or an error. It returns false if the call was completed before.
func (s *session) finish(number uint64, answer []byte, err error) bool {
	s.mu.Lock()
	c := s.pending[number]
	delete(s.pending, number)
	s.mu.Unlock()
	if c == nil {
		return false
	}
	c.timer.Stop()
	s.underWay.Add(-c.size)
	if err == nil {
		err = decodeAnswer(answer, c.into)
	}
	c.err = err
	close(c.done)
	return true
}

// end closes the session and fails its pending calls with err. Only the first call of end has an effect.
func (s *session) end(err error) {
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return
	}
	err = cmp.Or(err, ErrUnreachable)
	s.ended = true
	s.reason = err
	numbers := slices.Collect(maps.Keys(s.pending))
	close(s.done)
	s.mu.Unlock()
	s.out.close()
	for _, number := range numbers {
		s.finish(number, nil, fmt.Errorf("%w: %s: %w", ErrUnreachable, s.l.node, err))
	}
}

func (s *session) endReason() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}

// receive reads answers from the stream and completes their calls, until the stream ends.
func (s *session) receive(cs grpc.ClientStream) error {
	for {
		var p packet
		if err := cs.RecvMsg(&p); err != nil {
			return err
		}
		var unexpected error
		err := walkFrames(p.data.ReadOnlyData(), func(f frame) {
			switch {
			case f.kind&kindAnswer == 0:
				unexpected = fmt.Errorf("%w: a request as an answer", ErrMalformed)
			case f.kind == kindPing|kindAnswer: // no call waits for it; receiving its bytes has ended the silence
			case !s.finish(f.call, f.body, nil):
				s.l.stats.late.Add(1)
			}
		})
		s.l.stats.received(p.data.Len())
		p.free()
		if err != nil {
			return err
		}
		if unexpected != nil {
			return unexpected
		}
	}
}

// ping asks the node for a sign of life. Nothing waits for the answer: link.watch only checks that bytes arrive.
func (s *session) ping() {
	b := seal(newFrame(0), frame{kind: kindPing, urgent: true})
	// A ping that does not fit into a full outbox can be dropped. The queued requests also call for answers, so
	// link.watch still sees whether the node is alive.
	_ = s.out.push(b, ClassPing, true)
}
