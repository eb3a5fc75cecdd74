package shard

import (
	"cmp"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

const (
	// ConsumerMemory is how long a consumer counts after it was last noted.
	ConsumerMemory = 30 * time.Second
	// MaxConsumers bounds how many of one group are counted.
	MaxConsumers = 4096
)

type seenConsumer struct {
	hash  uint64
	until policy.Time
}

// readConsumers returns those that still count, sorted by hash.
func readConsumers(r Reader, p Part, now policy.Time) (seen []seenConsumer, err error) {
	b, ok, err := r.Get(cursorKey(keyConsumers, p))
	if err != nil || !ok {
		return nil, err
	}
	d := openRecord("consumers", b)
	for range d.count() {
		if c := (seenConsumer{d.u64fixed(), d.time()}); c.until > now {
			seen = append(seen, c)
		}
	}
	return seen, d.finish()
}

// CountConsumers returns how many consumers of a group were noted lately, through any node.
func CountConsumers(r Reader, p Part, now policy.Time) (int, error) {
	seen, err := readConsumers(r, p, now)
	return len(seen), err
}

func (t *tx) noteConsumers(c *NoteConsumers) (Result, error) {
	h, _, err := t.subscribed(c.Part, stream.Group)
	if h == nil {
		return Result{Rejected: c.NotFound()}, err
	}
	seen, err := readConsumers(t.st, c.Part, t.now)
	if err != nil || t.streams.budget <= 0 {
		return Result{}, err // they are noted again well before they are forgotten
	}
	for _, hash := range c.Consumers {
		one := seenConsumer{hash, t.now.Add(ConsumerMemory)}
		i, known := slices.BinarySearchFunc(seen, one, func(a, b seenConsumer) int { return cmp.Compare(a.hash, b.hash) })
		if known {
			seen[i] = one
		} else if len(seen) < MaxConsumers {
			seen = slices.Insert(seen, i, one)
		}
	}
	e := recordIn(t.record(), 0)
	e.uint(uint64(len(seen)))
	for _, one := range seen {
		e.u64fixed(one.hash)
		e.time(one.until)
	}
	t.streams.budget -= len(e.b)
	return Result{}, t.st.Set(cursorKey(keyConsumers, c.Part), e.b)
}
