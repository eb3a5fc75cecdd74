package nats

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// state is the part of a STREAM.INFO response that the adapter uses.
type state struct {
	Created time.Time
	Now     time.Time `json:"ts"` // absent before NATS 2.10
	Config  struct {
		Subjects []string
		NoAck    bool          `json:"no_ack"`
		Window   time.Duration `json:"duplicate_window"`
	}
	State struct {
		Messages uint64
		First    uint64    `json:"first_seq"`
		FirstAt  time.Time `json:"first_ts"`
		Last     uint64    `json:"last_seq"`
		LastAt   time.Time `json:"last_ts"`
	}
	Cluster struct {
		Leader   string
		Replicas []struct { // the followers; the leader is not listed
			Current bool
			Active  time.Duration // time since the leader last heard from the replica
		}
	}

	requestedAt time.Time // when STREAM.INFO was sent, by this node's clock
	mark        string
}

func (s *state) hasQuorum() bool {
	reachable := 1
	for _, r := range s.Cluster.Replicas {
		if r.Current && r.Active < quietTime {
			reachable++
		}
	}
	return 2*reachable > len(s.Cluster.Replicas)+1
}

// identityPrefix begins a stream's identity, which is its creation time, because a stream has no ID. That time is
// unreliable: up to NATS 2.12 it changes on a restart or a repeated request to create the stream. So a changed identity
// does not prove that the data is gone, and state.continues decides.
const identityPrefix = "stream created "

// markFormat encodes a mark: the stream's last sequence, and a time on the server's clock by which that sequence was
// stored.
const markFormat = "%d %d"

func (s *state) markText() string {
	return fmt.Sprintf(markFormat, s.State.Last, latest(s.Now, s.State.LastAt, s.Created).UnixNano())
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// continues reports whether this stream may still be the one that was recorded with the given identity and mark. It
// returns false if the stream has not reached the recorded sequence, or holds a message there that is newer than the
// mark.
func (s *state) continues(identity, mark string) bool {
	var sequence uint64
	var nanos int64
	seen, _ := time.Parse(time.RFC3339Nano, strings.TrimPrefix(identity, identityPrefix)) // zero if it is not known
	if _, err := fmt.Sscanf(mark, markFormat, &sequence, &nanos); err == nil {
		seen = time.Unix(0, nanos)
	}
	if seen.IsZero() {
		return s.State.Last > 0
	}
	if sequence == 0 && !s.Created.After(seen) {
		return true // created no later than the recorded stream was seen, so it is the same stream
	}
	// A lane connects only in order to send, so assume that the earlier stream got at least one message.
	sequence = max(sequence, 1)
	rewritten := s.State.Messages > 0 && s.State.First <= sequence && s.State.FirstAt.After(latest(seen, s.Created))
	return s.State.Last >= sequence && !rewritten
}

func (s *stream) Identity() string {
	if now := s.state.Load(); now != nil {
		return identityPrefix + now.Created.UTC().Format(time.RFC3339Nano)
	}
	return ""
}

func (s *stream) Mark() string {
	if now := s.state.Load(); now != nil {
		return now.mark
	}
	return ""
}

func (s *stream) Continues(identity, mark string) bool {
	now := s.state.Load()
	return now == nil || now.continues(identity, mark)
}
