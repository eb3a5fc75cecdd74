package host

import (
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Published is a new stream entry on its way into the log. Like a Submitted, it is proposed as a Command in place of
// the embedded Publish.
type Published struct {
	*command.Publish
	Encoded []byte
	// Done receives the log's answer. It is called exactly once, from any goroutine, and must be cheap.
	Done func(command.Result, error)
}

// Publish is Submit for a stream entry: the messages that the entry becomes are admitted in its own log entry, for each
// endpoint that could be sent to at once. False means that no endpoint is known to take the entry that way; the caller
// then proposes the entry itself.
func (h *Host) Publish(p *Published) bool {
	// Once an entry waits for the loop, the later ones take the same way, so that they do not pass it.
	if !h.wantsWork.Load() || h.queuedPublishes.Load() == 0 && h.feeds.get(p.Part) == nil {
		return false
	}
	h.queuedPublishes.Add(1)
	if !h.inbox.put(message{publish: p}) {
		h.queuedPublishes.Add(-1)
		return false
	}
	return true
}

// feed is a partition whose last publish has served all its endpoints itself, so that the next probably will too. Only
// the loop uses its fields.
type feed struct {
	endpoints []endpoint    // nil until a publish needs them
	usedAt    time.Duration // mono time of the last publish
}

type endpoint struct {
	query.LocalEndpoint
	// afterPublish says that the endpoint's messages are admitted only after their publish. Its admissions record a
	// checkpoint, which may depend on the event ID, or it publishes to a stream, which gets all versions.
	afterPublish bool
}

// feedSet holds the feeds of a term. The loop changes it, and the callers of Publish read it.
type feedSet struct {
	mu     sync.RWMutex
	byPart map[record.Part]*feed
}

func (s *feedSet) get(p record.Part) *feed {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byPart[p]
}

func (s *feedSet) add(p record.Part, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPart == nil {
		s.byPart = map[record.Part]*feed{}
	}
	// The names are substrings of a whole command, which the set would otherwise keep in memory.
	p.Namespace = strings.Clone(p.Namespace)
	p.Key = strings.Clone(p.Key)
	s.byPart[p] = &feed{usedAt: now}
}

func (s *feedSet) remove(p record.Part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byPart, p)
}

// forgetUnused removes the feeds whose last publish was before a mono time.
func (s *feedSet) forgetUnused(before time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byPart, func(_ record.Part, f *feed) bool { return f.usedAt < before })
}

// streamChanged keeps the feeds up to date with an EffectStream.
func (h *Host) streamChanged(e *command.Effect) {
	part := record.Part{Namespace: e.Namespace, Key: e.Destination, Partition: e.Partition}.Stream()
	known := h.feeds.get(part) != nil
	switch {
	case known && (e.Redefined || !e.Relayed && part.Key == e.Destination):
		h.feeds.remove(part)
	case !known && e.Relayed:
		h.feeds.add(part, h.mono)
	}
}

// claimPublished appends to claims a claim for each message of a new entry that can be sent at once, until claims has
// submitVector items.
func (h *Host) claimPublished(p *command.Publish, claims []*claim) []*claim {
	f := h.feeds.get(p.Part)
	if f == nil || p.Entry.OrderingKey != "" {
		return claims
	}
	f.usedAt = h.mono
	if f.endpoints == nil {
		local, err := query.LocalEndpoints(h.opt.Store.Reader(), p.Part)
		if h.fails(err) {
			return claims
		}
		for _, l := range local {
			f.endpoints = append(f.endpoints, endpoint{LocalEndpoint: l})
		}
	}
	for i := 0; i < len(f.endpoints) && len(claims) < submitVector; i++ {
		e := &f.endpoints[i]
		if s := e.Message(p); s != nil && !e.afterPublish {
			claims = h.claimForEndpoint(e, s, claims)
		}
	}
	return claims
}

// claimForEndpoint appends to claims a claim for an endpoint's new message, if that can be sent at once.
func (h *Host) claimForEndpoint(e *endpoint, s *command.Submit, claims []*claim) []*claim {
	s.ID = h.opt.NewMessageID(h.stamp)
	c := h.claimNew(s)
	if c == nil {
		return claims
	}
	if c.admit.Checkpoint != "" || c.opened.dest.Adapter == stream.KindStream {
		e.afterPublish = true
		h.shares.giveBack(s.Namespace, c.share)
		h.releaseClaim(c)
		h.windows.forget(c.item)
		return claims
	}
	c.admit.PublishedTo = c.target.lane.id
	return append(claims, c)
}

// errMessageGone stops an admitted attempt whose message was erased before the request could be completed.
var errMessageGone = errors.New("host: the message was erased before it was sent")

// errOtherVersion stops an attempt that was prepared just before its endpoint chose another version of the event.
var errOtherVersion = errors.New("host: the message has another version than its request")

// readEventID completes the request of a message that was admitted with its publish. The event ID depends on the
// entry's offset and time, which only apply has decided.
func (h *Host) readEventID(c *claim) error {
	m, err := query.LoadMessage(h.opt.Store.Reader(), c.key().ref.ID)
	if h.fails(err) {
		return err
	}
	if m == nil || m.PayloadRemovedAt != 0 {
		return errMessageGone
	}
	if m.PayloadHash != c.delivery.PayloadHash {
		return errOtherVersion
	}
	c.delivery.EventID = m.EventID()
	return nil
}
