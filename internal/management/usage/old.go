package usage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// No default removes what has not been delivered, so somebody must learn of it. This file finds the backlogs that seem
// forgotten, for the overview, the disk's usage, a metric and the disk's findings.

// oldAfter is the age at which a backlog counts as old. It is longer than a holiday weekend.
const oldAfter = 7 * 24 * time.Hour

// failuresOldAfter is oldAfter for dead letters. By then retention has removed those that wait for nobody.
const failuresOldAfter = record.DefaultDeadLetterRetention + 24*time.Hour

// The kinds of backlog.
const (
	kindUnread      = "unread_entries"
	kindDeadLetters = "dead_letters"
	kindExpired     = "expired_messages"
)

// OldBacklogs holds old backlogs by their owners. The Kind of each Object is that of the backlog.
type OldBacklogs map[Object]OldBacklog

// OldBacklog is the size and the age of one backlog.
type OldBacklog struct {
	Size
	since policy.Time
}

func (all OldBacklogs) add(o Object, b OldBacklog) {
	if known, ok := all[o]; ok {
		b = OldBacklog{Size: b.plus(known.Size), since: min(b.since, known.since)}
	}
	all[o] = b
}

// AddFailures adds the dead letters and the expired messages that a lane keeps for an operator, if they are old.
func (all OldBacklogs) AddFailures(v *read.View, l *record.LaneRecord) error {
	deadLetters, expired := l.Unreplayed()
	if deadLetters+expired == 0 || v.Now.Sub(l.CreatedAt) < failuresOldAfter {
		return nil
	}
	d, _, err := record.NewestDestination(v.State, l.Namespace, l.Destination)
	if err != nil || !d.KeepsDeadLetters() || l.Orphaned(&d) {
		return err
	}
	each := l.Tally.Bytes/max(l.Tally.Messages, 1) + messageBytes
	add := func(kind string, state record.GenerationState, n uint64) error {
		since, found, err := query.OldestTerminal(v.State, l.ID, state, 0)
		if found && n > 0 && v.Now.Sub(since) >= failuresOldAfter {
			size := Size{Messages: n, Bytes: n * each}
			all.add(Object{l.Namespace, kind, l.Destination}, OldBacklog{Size: size, since: since})
		}
		return err
	}
	if err := add(kindDeadLetters, record.StateDeadLettered, deadLetters); err != nil {
		return err
	}
	return add(kindExpired, record.StateExpired, expired)
}

// find adds all old backlogs of one shard.
func (all OldBacklogs) find(v *read.View) error {
	var failed error
	err := group.EachLane(v.State, func(l *record.LaneRecord) {
		if failed == nil {
			failed = all.AddFailures(v, l)
		}
	})
	if err != nil || failed != nil {
		return cmp.Or(err, failed)
	}
	return all.AddUnread(v, "")
}

// AddUnread adds the old unread entries of a namespace in one shard. An empty namespace stands for all.
func (all OldBacklogs) AddUnread(v *read.View, namespace string) error {
	visit := func(p *record.Partition) (bool, error) { return true, all.findUnread(v, p) }
	if namespace == "" {
		return query.ScanPartitions(v.State, visit)
	}
	return query.ScanPartitionsOf(v.State, namespace, visit)
}

func (all OldBacklogs) findUnread(v *read.View, p *record.Partition) error {
	if p.Deleted || p.Len() == 0 {
		return nil
	}
	// A young partition may have thousands of cursors, and none of them needs to be read.
	first, err := p.Entry(v.State, p.Forward(p.Trimmed, 1))
	if err != nil || v.Now.Sub(first.At) < oldAfter {
		return err
	}
	return p.ScanCursors(v.State, func(c *record.Cursor) (bool, error) {
		at := c.Position(p)
		if c.Stopped || at >= p.Head { // a disabled endpoint is reported as a troubled lane
			return true, nil
		}
		next, err := p.Entry(v.State, p.Forward(at, 1))
		if err != nil || v.Now.Sub(next.At) < oldAfter {
			return true, err
		}
		unread := p.Count(at, p.Head)
		each := (p.Bytes+p.LabelBytes)/p.Len() + entryBytes
		owner := Object{p.Namespace, kindUnread, stream.Name(c.Key)}
		all.add(owner, OldBacklog{Messages: unread, Bytes: unread * each, since: next.At})
		return true, nil
	})
}

// Largest returns up to limit backlogs, the largest first.
func (all OldBacklogs) Largest(limit int) (out []*sealanev1.OldBacklog) {
	owners := slices.SortedFunc(maps.Keys(all), func(a, b Object) int {
		return cmp.Or(cmp.Compare(all[b].Bytes, all[a].Bytes), compareObjects(a, b))
	})
	for _, o := range owners[:min(len(owners), limit)] {
		out = append(out, &sealanev1.OldBacklog{
			Namespace: o.Namespace,
			Kind:      o.Kind,
			Name:      o.Name,
			Count:     all[o].Messages,
			Bytes:     all[o].Bytes,
			Since:     convert.Timestamp(all[o].since),
			NextStep:  howToFree(o),
		})
	}
	return out
}

func howToFree(o Object) string {
	flags := ""
	if o.Namespace != catalog.DefaultNamespace {
		flags = " --namespace " + o.Namespace
	}
	if o.Kind != kindUnread {
		if o.Kind == kindExpired {
			flags = " --state EXPIRED" + flags
		}
		return fmt.Sprintf("send them with `sealane deadletter replay %[1]s`, or remove them with "+
			"`sealane deadletter purge %[1]s`", "--destination "+o.Name+" --reason TEXT"+flags)
	}
	return fmt.Sprintf("let %[1]s read them, or give them up to the stream's retention with "+
		"`sealane subscription seek %[1]s --to end --reason TEXT%[2]s`", o.Name, flags)
}
