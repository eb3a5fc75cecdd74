package streams

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The status of a subscription.
const (
	StatusOK          = "ok"
	StatusLagging     = "lagging"
	StatusDeadLetters = "dead_letters" // a consumer group keeps up, but has dead letters that were not replayed
	StatusUnknown     = "unknown"
)

// confirmWait is how long a Survey waits for a linearizable view of a shard. It is long enough for an election. If the
// shard takes longer, the status is reported as unknown.
const confirmWait = 3 * time.Second

// Survey reads the status of streams and subscriptions, for both the API and metrics. Its snapshots of the shards are
// linearizable, because a replica that is cut off would report a lag that never changes.
type Survey struct {
	finder     sendstatus.Finder
	feeds      *feed.Set
	views      map[*group.Shard]*read.View // nil for a shard that cannot be read
	partitions map[record.Part]*partition
	preloaded  map[*group.Shard]*records
	unplanned  bool // skip working out what retention may trim, as a preloaded Survey does
	cancels    []context.CancelFunc
}

type partition struct {
	*record.Partition
	view      *read.View
	plan      query.TrimPlan
	preloaded *records // the shard's records if the survey has read them in advance, else nil

	knownOffset uint64 // offset of the entry whose publish time is cached in knownAt
	knownAt     policy.Time
}

// NewSurvey opens snapshots of the shards that hold the given streams and subscriptions, concurrently. The caller must
// close the Survey.
func NewSurvey(ctx context.Context, reader *read.Reader, of ...*definitions.Definition) *Survey {
	s := &Survey{views: map[*group.Shard]*read.View{}, partitions: map[record.Part]*partition{}}
	s.finder = sendstatus.For(ctx, reader.Groups())
	s.feeds = feed.NewSet(ctx, reader, read.Freshness{Consistency: sealanev1.Consistency_local, Confirm: true})
	s.closeOnPanic(func() { s.open(ctx, reader, of) })
	return s
}

// closeOnPanic runs work, and closes the Survey if work panics. Its open snapshots would otherwise hold disk space.
func (s *Survey) closeOnPanic(work func()) {
	returned := false
	defer func() {
		if !returned {
			s.Close()
		}
	}()
	work()
	returned = true
}

// open opens snapshots of the shards that hold these streams and subscriptions, unless the Survey has them already.
func (s *Survey) open(ctx context.Context, reader *read.Reader, of []*definitions.Definition) {
	var added []*group.Shard
	for _, d := range of {
		for _, sh := range d.Shards {
			if _, known := s.views[sh]; !known {
				s.views[sh] = nil
				added = append(added, sh)
			}
		}
	}
	var opening bug.Group
	var mu sync.Mutex
	for _, sh := range added {
		ctx, cancel := context.WithCancel(ctx) // no deadline, which would also end a remote view after it has opened
		s.cancels = append(s.cancels, cancel)
		opening.Go(func() {
			defer time.AfterFunc(confirmWait, cancel).Stop()
			if v, _, err := reader.View(ctx, sh, read.Linearizable); err == nil {
				mu.Lock()
				defer mu.Unlock()
				s.views[sh] = v
				s.feeds.Use(v)
			}
		})
	}
	opening.Wait()
}

// Close releases the Survey's snapshots of the shards.
func (s *Survey) Close() {
	s.feeds.Close()
	for _, v := range s.views {
		if v != nil {
			v.Close()
		}
	}
	for _, cancel := range s.cancels {
		cancel()
	}
}

// Describe returns the status of each given stream or subscription, from one Survey. The function as is Survey.Stream
// or Survey.Subscription.
func Describe[T any](
	ctx context.Context, reader *read.Reader, as func(*Survey, *definitions.Definition) T,
	all ...*definitions.Definition,
) (out []T) {
	s := NewSurvey(ctx, reader, all...)
	defer s.Close()
	for _, d := range all {
		out = append(out, as(s, d))
	}
	return out
}

// partition returns a partition of a stream, or nil if the partition cannot be read.
func (s *Survey) partition(d *definitions.Definition, number uint32) *partition {
	name := d.Part(number).Stream()
	v := s.views[d.Shards[number]]
	if all := s.preloaded[d.Shards[number]]; all != nil {
		return all.partitions[name]
	}
	if p := s.partitions[name]; p != nil || v == nil {
		return p
	}
	var plan query.TrimPlan
	p, err := query.OpenPartition(v.State, name)
	if err == nil && !s.unplanned {
		plan, err = query.PlanTrim(v.State, p, v.Now, 1)
	}
	if err == nil {
		s.partitions[name] = &partition{Partition: p, view: v, plan: plan}
	}
	return s.partitions[name]
}

// showStream returns a stream without its status.
func showStream(d *definitions.Definition) *sealanev1.Stream {
	out := &sealanev1.Stream{
		Name:              d.Stream.Name,
		Partitions:        uint32(len(d.Shards)),
		RetentionMaxlen:   d.Stream.Maxlen,
		MaxBytes:          d.Stream.MaxBytes,
		IdempotencyWindow: durationpb.New(d.Spec.IdempotencyWindow),
		Version:           uint32(d.Version.Version),
		CreatedAt:         convert.Timestamp(d.CreatedAt),
		Namespace:         d.Namespace,
	}
	showRetention(d.Stream, out)
	for _, t := range d.Stream.EventTypes {
		out.EventTypes = append(out.EventTypes, &sealanev1.EventType{Name: t.Name, Description: t.Description})
	}
	out.Notifications = showNotifications(d.Stream)
	return out
}

// Stream returns a stream with its status.
func (s *Survey) Stream(d *definitions.Definition) *sealanev1.Stream {
	out := showStream(d)
	var length, size, dropped, scheduled uint64
	for number := range out.Partitions {
		if p := s.partition(d, number); p != nil {
			delayed, err := query.DelayedPublishes(p.view.State, p.Partition)
			if err != nil {
				continue
			}
			scheduled += delayed
			length = length + p.Len()
			size = size + p.Bytes
			dropped = dropped + p.DroppedUnread
			out.PartitionStatus = append(out.PartitionStatus, &sealanev1.PartitionStatus{
				Partition:       number,
				Shard:           uint32(d.Shards[number].Number),
				First:           p.Forward(p.Trimmed, 1),
				Head:            p.Head,
				Published:       p.Count(0, p.Head),
				Bytes:           p.Bytes,
				RetentionMaxlen: p.plan.Maxlen,
				HeldBy:          stream.Name(p.plan.Holder()),
			})
		}
	}
	if len(out.PartitionStatus) == len(d.Shards) {
		out.Length = &length
		out.Bytes = &size
		out.DroppedUnread = &dropped
		out.Scheduled = &scheduled
	}
	return out
}
