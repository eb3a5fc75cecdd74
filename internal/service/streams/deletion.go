package streams

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// relayWait is how long the deletion of a push subscription waits for the stored cursor to catch up. The cursor lags
// behind the entries that were already relayed.
const relayWait = time.Second

// Deletions finds out what the deletion of a subscription or a stream would lose.
type Deletions struct {
	Groups      *group.Set
	Definitions *definitions.Cache
	Reader      *read.Reader
}

// Check decides whether a subscription can be deleted without force. If so, it returns the retention limits that the
// deletion puts into effect (a catalog.Exposure), so that the control group can refuse the deletion if they have
// changed since this check. If not, the error lists everything that a forced deletion would lose.
func (s Deletions) Check(ctx context.Context, namespace, key string) (none catalog.Exposure, err error) {
	d, err := s.Definitions.Definition(ctx, catalog.Subscriptions, namespace, stream.Name(key))
	if err != nil {
		return none, err
	}
	now, unfinishedWork, err := s.unfinishedWork(ctx, d)
	if err != nil {
		return none, err
	}
	exposure, errExposure := catalog.ExposureOfDelete(s.Groups.ControlState(), namespace, key)
	lost, err := Losses(ctx, s.Reader, d, exposure)
	unread, errUnread := s.unread(ctx, d)
	switch err := cmp.Or(errExposure, errUnread, err); {
	case err != nil:
		return none, err
	case unfinishedWork != "" || unread != "" || lost != "":
		return none, refuseDeletion(now, unfinishedWork, unread, lost)
	}
	return exposure, nil
}

// unread describes the entries that a consumer group or event_store subscription selects and has not read, if any.
func (s Deletions) unread(ctx context.Context, d *definitions.Definition) (string, error) {
	if d.Subscription.Type == stream.Push {
		return "", nil
	}
	return unreadOf(ctx, s.Reader, d, func(v *read.View, p *record.Partition) ([]record.Loss, error) {
		return p.Losses(v.State, func(key string) uint64 {
			if key == d.Spec.Name {
				return p.Head
			}
			return 0
		})
	})
}

// CheckStream refuses the deletion of a stream without subscriptions if it has delayed publishes, or entries that
// nobody has read. The control group refuses that of a stream with subscriptions.
func (s Deletions) CheckStream(ctx context.Context, namespace, key string) error {
	n, err := catalog.Streams.Lookup(s.Groups.ControlState(), namespace, stream.Name(key))
	if err != nil || n.Subscriptions > 0 {
		return err
	}
	d, err := s.Definitions.Definition(ctx, catalog.Streams, namespace, stream.Name(key))
	if err != nil {
		return err
	}
	var delayed uint64
	unread, _, err := countPast(ctx, s.Reader, d, func(v *read.View, p *record.Partition) (uint64, error) {
		n, err := query.DelayedPublishes(v.State, p)
		delayed += n
		return neverRead(p), err
	})
	if err == nil && delayed > 0 {
		return fmt.Errorf("%w: %q has delayed publishes that are not due yet (%d); force makes them dead letters",
			catalog.ErrStreamInUse, d.Stream.Name, delayed)
	}
	if err != nil || unread == 0 {
		return err
	}
	return fmt.Errorf("%w: %q has entries that no subscription has read (%d); force deletes them",
		catalog.ErrStreamInUse, d.Stream.Name, unread)
}

func refuseDeletion(now *sealanev1.Subscription, unfinishedWork, unread, lost string) error {
	var all []string
	if unfinishedWork != "" {
		all = append(all, unfinishedWork)
	}
	if lost != "" {
		all = append(all, fmt.Sprintf("without %q, %s", now.Name, lost))
	}
	if unread != "" {
		all = append(all, "force gives up "+unread)
	}
	if now.GetDlqDepth() > 0 {
		all = append(all, fmt.Sprintf("its %d dead letters can no longer be replayed", now.GetDlqDepth()))
	}
	return fmt.Errorf("%w: %s", apierr.ErrSubscriptionInUse, strings.Join(all, "; "))
}

// unfinishedWork returns a subscription's status, and a text that describes its pending messages or unrelayed entries,
// if any. A message that is leased after this check becomes a dead letter on deletion, so it is not lost.
func (s Deletions) unfinishedWork(
	ctx context.Context, d *definitions.Definition,
) (*sealanev1.Subscription, string, error) {
	for began := time.Now(); ; {
		switch now := Describe(ctx, s.Reader, (*Survey).Subscription, d)[0]; {
		case now.Status == StatusUnknown:
			return nil, "", s.whyUnknown(ctx, d)
		case now.GetPending() > 0:
			return now, fmt.Sprintf("%q has %d pending messages; force makes them dead letters", now.Name,
				now.GetPending()), nil
		case d.Subscription.Type != stream.Push || now.Waiting.InStream == 0 && !now.Waiting.AtLeast:
			return now, "", nil
		case now.GetLagSeconds() < time.Since(began).Seconds() && now.Blocked == "" && !s.Groups.AwaitsResume.Load():
			return now, "", nil // it has relayed all that was published before the call
		case time.Since(began) > relayWait:
			return now, fmt.Sprintf("%q has not relayed %d entries; force skips them", now.Name,
				now.Waiting.InStream), nil
		}
		if err := wait.Pause(ctx, relayWait/10); err != nil {
			return nil, "", err
		}
	}
}

// whyUnknown returns the error for a subscription whose status is unknown: either another call has just deleted it, or
// one of its shards cannot be read.
func (s Deletions) whyUnknown(ctx context.Context, d *definitions.Definition) error {
	name := stream.Name(d.Spec.Name)
	s.Groups.Control.CatchUp(ctx)
	if _, err := s.Definitions.Definition(ctx, catalog.Subscriptions, d.Namespace, name); err != nil {
		return err
	}
	return fmt.Errorf("%w: cannot tell whether subscription %q has unsettled work", apierr.ErrNoReplica, name)
}
