package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
)

// streamer is a Submitter that can open a stream. With any other, a Load submits single messages only.
type streamer interface {
	Stream(context.Context) *client.Stream
}

var _ streamer = (*client.Client)(nil)

// sequence submits several messages of one ordering key without waiting for the answers, so that only the client and
// the nodes keep them in order.
func (l *Load) sequence(giveUp context.Context, to streamer, random *rand.Rand, stream Stream, n uint64) {
	pipe := to.Stream(giveUp)
	defer pipe.Close()
	first, template := l.message(random, stream, n)
	reordered := l.Reorders.Load()
	for i := range stream.Sequence {
		m, s := first, template
		m.IdempotencyKey = fmt.Sprintf("%s-%d", first.IdempotencyKey, i)
		s.Key, s.Sequence, s.Item = m.IdempotencyKey, n, i
		err := pipe.Submit(m, func(a client.Accepted, err error) {
			s.Ended, s.MessageID, s.Position = time.Now(), a.MessageID, a.Position
			if reordered || l.Reorders.Load() {
				s.Sequence = 0
			}
			if err != nil {
				l.fail(err)
				s.Verdict, s.Why = audit.WasNotAccepted, err.Error()
			}
			if _, maybe := errors.AsType[*client.MaybeAcceptedError](err); maybe {
				l.maybe.Add(1)
				s.Verdict = audit.MaybeAccepted
			}
			l.keep(s)
		})
		if err != nil {
			l.fail(err)
			return
		}
	}
}
