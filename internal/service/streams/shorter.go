package streams

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// entryLimit is a setting that bounds the entries of a stream. The value 0 sets no bound.
type entryLimit struct {
	spares   bool // the next value removes only settled entries
	field    string
	from, to uint64
	text     func(uint64) string
	// past counts the entries of a partition that are beyond the new value.
	past func(v *read.View, p *record.Partition) (uint64, error)
}

// entryLimits returns the retention limits of a stream or subscription, with their last and next values. last is nil
// for a new definition, which has none to compare.
func (s *service) entryLimits(last *definitions.Definition, spec *catalog.Destination) []entryLimit {
	if last == nil {
		return nil
	}
	version := last.Version
	version.Spec = *spec
	next, err := s.definitions.Decode(version)
	if err != nil {
		return nil // the apply itself reports a definition that cannot be read
	}
	number := func(n uint64) string { return fmt.Sprint(n) }
	byLength := entryLimit{field: "retention_maxlen", text: number}
	byLength.past = func(_ *read.View, p *record.Partition) (uint64, error) {
		return p.Len() - min(p.Len(), byLength.to), nil
	}
	if last.Subscription != nil {
		byLength.from = last.Subscription.Maxlen
		byLength.to = next.Subscription.Maxlen
		byLength.spares = next.Subscription.HasDefaultCap()
		return []entryLimit{byLength}
	}
	was, is := last.Stream, next.Stream
	byLength.from = *cmp.Or(was.Maxlen, new(uint64))
	byLength.to = *cmp.Or(is.Maxlen, new(uint64))
	byAge := entryLimit{field: "retention_max_age", from: uint64(was.MaxAge), to: uint64(is.MaxAge)}
	byAge.text = func(n uint64) string { return input.FormatDuration(time.Duration(n)) }
	byAge.past = func(v *read.View, p *record.Partition) (uint64, error) {
		aged, err := p.OlderThan(v.State, is.MaxAge, v.Now)
		return p.Count(p.Trimmed, max(aged, p.Trimmed)), err
	}
	bySize := entryLimit{field: "max_bytes", from: trimmedAt(was), to: trimmedAt(is), text: number}
	bySize.past = func(_ *read.View, p *record.Partition) (uint64, error) {
		return (p.Bytes - min(p.Bytes, is.MaxBytes)) / max(p.Bytes/max(p.Len(), 1), 1), nil
	}
	return []entryLimit{byLength, byAge, bySize}
}

// stricter reports whether the next value removes entries sooner than the last.
func (l *entryLimit) stricter() bool { return l.to != 0 && l.to < cmp.Or(l.from, math.MaxUint64) }

// trimmedAt returns the size at which a partition removes entries to make room, or 0 if it never does.
func trimmedAt(s *stream.Stream) uint64 {
	if !s.TrimSettled {
		return 0
	}
	return s.MaxBytes
}

// shorterEntries warns about each limit with which the next version of a stream or subscription removes stored entries
// sooner. last is nil for a new definition.
func (s *service) shorterEntries(
	ctx context.Context, last *definitions.Definition, spec *catalog.Destination,
) (warnings warning.List) {
	for _, l := range s.entryLimits(last, spec) {
		if !l.stricter() {
			continue
		}
		from, effect := "no limit", "entries beyond it are removed; they could not be counted"
		if l.from != 0 {
			from = l.text(l.from)
		}
		if past, kept, err := countPast(ctx, s.reader, last, l.past); err == nil && kept == 0 {
			continue
		} else if l.spares {
			effect = "entries beyond it are removed once they are settled"
		} else if err == nil && past == 0 {
			effect = "no entry is beyond it yet, and each is removed once it is"
		} else if err == nil {
			effect = fmt.Sprintf("up to %d of the stream's %d entries are removed at once", past, kept)
		}
		problem := warning.Shortened(from, l.text(l.to), effect)
		warnings = append(warnings, warning.About(warning.RemovesSooner, l.field, problem))
	}
	return warnings
}

// refuseUnread refuses a stricter limit on a stream without subscriptions, if it removes entries that nobody has read.
func (s *service) refuseUnread(ctx context.Context, t target, spec *catalog.Destination) error {
	for _, l := range s.entryLimits(t.last, spec) {
		if !l.stricter() || t.named.Subscriptions > 0 {
			continue
		}
		lost, _, err := countPast(ctx, s.reader, t.last, func(v *read.View, p *record.Partition) (uint64, error) {
			past, err := l.past(v, p)
			return past - min(past, p.Len()-neverRead(p)), err
		})
		if err != nil {
			return err
		}
		if lost > 0 {
			const text = "%w: %s removes entries that no subscription has read (%d); force applies it all the same"
			return apierr.FieldError(l.field, fmt.Errorf(text, catalog.ErrStreamInUse, l.field, lost))
		}
	}
	return nil
}

// neverRead counts the entries that nobody has read in a partition without subscriptions.
func neverRead(p *record.Partition) uint64 { return p.Count(max(p.ReadThrough, p.Trimmed), p.Head) }

// countPast counts the entries of a stream, and adds up what count finds among them in each partition.
func countPast(
	ctx context.Context, reader *read.Reader, d *definitions.Definition,
	count func(*read.View, *record.Partition) (uint64, error),
) (past, kept uint64, err error) {
	for i := 0; i < len(d.Shards) && err == nil; i++ {
		var pastHere, keptHere uint64
		err = reader.Confirmed(ctx, d.Shards[i], true, func(v *read.View) error {
			p, err := query.GetPartition(v.State, d.Part(uint32(i)).Stream())
			if p != nil && err == nil { // a partition that is not installed yet has no entries
				keptHere = p.Len()
				pastHere, err = count(v, p)
			}
			return err
		})
		past += pastHere
		kept += keptHere
	}
	return past, kept, err
}
