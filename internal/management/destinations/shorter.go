package destinations

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/host/trim"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxCounted bounds the messages of one lane and state that are read for a warning.
const maxCounted = 100_000

// life describes a retention setting, which says how long something is kept after its message has ended.
type life struct {
	field, things string
	states        []record.GenerationState
	of            func(*record.Destination) time.Duration
}

var lives = []life{
	{
		field:  convert.DeadLetterRetention,
		things: "dead letters and expired messages",
		states: []record.GenerationState{record.StateDeadLettered, record.StateExpired},
		of: func(d *record.Destination) time.Duration {
			if d.KeepsDeadLetters() {
				return unlimited
			}
			return cmp.Or(d.DeadLetterRetention, record.DefaultDeadLetterRetention)
		},
	},
	{
		field:  "retention",
		things: "delivered and cancelled messages",
		states: []record.GenerationState{record.StateDelivered, record.StateCancelled},
		of:     func(d *record.Destination) time.Duration { return cmp.Or(d.Retention, trim.DefaultRetention) },
	},
	{
		field:  "payload_retention",
		things: "payloads of delivered messages",
		states: []record.GenerationState{record.StateDelivered},
		of: func(d *record.Destination) time.Duration {
			if life, limited := d.PayloadLife(); limited {
				return life
			}
			return unlimited
		},
	},
}

// unlimited stands for a payload that is kept as long as its message, or a dead letter that waits for an operator.
const unlimited = time.Duration(1<<63 - 1)

// ShorterLives warns about the settings of a destination or consumer group with which its next version removes stored
// messages sooner. removed is how many go at once. Without force, it refuses to remove undelivered messages sooner.
func (ins *Installer) ShorterLives(
	ctx context.Context, last *catalog.Version, next *catalog.Destination, force bool,
) (warnings warning.List, removed uint64, refusal error) {
	was, errLast := convert.ShardDestination(*last)
	is, err := convert.ShardDestination(catalog.Version{Namespace: last.Namespace, Spec: *next})
	if errLast != nil || err != nil {
		return nil, 0, nil // the apply itself reports a definition that cannot be converted
	}
	for _, l := range lives {
		from, to := min(l.of(&was), l.longest(&was)), l.of(&is)
		if to >= from {
			continue
		}
		failures := l.field == convert.DeadLetterRetention
		effect := l.things + " that are older are removed at once; they could not be counted"
		n, err := ins.countOlder(ctx, last, &l, to)
		switch {
		case err != nil:
		case n.kept == 0 && failures && to < time.Hour: // probably meant as months
			effect = l.things + " are removed when they are that old; there are none yet"
		case n.kept == 0:
			continue
		default:
			effect = fmt.Sprintf("all %d %s are removed when they are that old, %s of them at once", n.kept, l.things,
				countText(n.old))
			removed += n.old
		}
		problem := warning.Shortened(lifeText(from), lifeText(to), effect)
		// A version from before apply version 14 may have had this very value written, so it can be written again.
		rewritten := !last.Spec.RecordsWritten && !stream.IsKey(next.Name) && to == was.DeadLetterRetention
		if failures && (err != nil || n.unreplayed > 0) && !force && !rewritten {
			return nil, 0, apierr.Violated(apierr.ErrRemovesDeadLetters, l.field, problem+"; set force to accept that")
		}
		warnings = append(warnings, warning.About(warning.RemovesSooner, l.field, problem))
	}
	if from, to := was.Retry.Lifetime, is.Retry.Lifetime; to < from && next.FollowNewest {
		if n, _ := ins.Unfinished(ctx, last); n > 0 {
			effect := fmt.Sprintf("the %d waiting messages expire at that age; a recover sends them again", n)
			problem := warning.Shortened(lifeText(from), lifeText(to), effect)
			warnings = append(warnings, warning.About(warning.RemovesSooner, "retry.lifetime", problem))
		}
	}
	return warnings, removed, nil
}

func lifeText(d time.Duration) string {
	if d == unlimited {
		return "no limit"
	}
	return input.FormatDuration(d)
}

// longest returns the upper limit that another setting puts on l. A payload is kept no longer than its message.
func (l *life) longest(d *record.Destination) time.Duration {
	if l.field == "payload_retention" {
		return cmp.Or(d.Retention, trim.DefaultRetention)
	}
	return unlimited
}

func countText(n uint64) string {
	if n >= maxCounted {
		return fmt.Sprint("at least ", n)
	}
	return fmt.Sprint(n)
}

// ended counts the messages that a life applies to.
type ended struct {
	kept       uint64
	old        uint64 // those that ended longer ago than the new life
	unreplayed uint64 // the lanes' dead letters and expired messages that were not replayed
}

func (ins *Installer) countOlder(
	ctx context.Context, v *catalog.Version, l *life, age time.Duration,
) (all ended, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*countWait)
	defer cancel()
	for slot := uint32(0); slot < v.Spec.Lane.Spread && err == nil; slot++ {
		before := all
		err = ins.reader.Confirmed(ctx, ins.groups.ShardOfSlot(v, slot), true, func(view *read.View) error {
			all = before // the read may be repeated
			lane, _, err := query.LaneByName(view.State, v.Namespace, v.Spec.Name, slot)
			deadLetters, expired := lane.Unreplayed()
			all.unreplayed += deadLetters + expired
			for i := 0; i < len(l.states) && err == nil; i++ {
				var n uint64
				n, err = query.CountEnded(view.State, lane.ID, l.states[i], view.Now.Add(-age), maxCounted)
				all.old += n
				all.kept += lane.Counts.Terminal[l.states[i]-record.StateDelivered]
			}
			return err
		})
	}
	return all, err
}
