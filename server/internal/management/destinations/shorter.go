package destinations

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/shorter"
	"github.com/sealane/sealane/server/internal/mapping/convert"
	"github.com/sealane/sealane/server/internal/replica/read"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/host"
)

// maxCounted bounds the messages of one lane and state that are read for a warning.
const maxCounted = 100_000

// life describes a retention setting, which says how long something is kept after its message has ended.
type life struct {
	field, things string
	states        []shard.GenerationState
	of            func(*shard.Destination) time.Duration
}

var lives = []life{
	{
		field:  "dead_letter.retention",
		things: "dead letters and expired messages",
		states: []shard.GenerationState{shard.StateDeadLettered, shard.StateExpired},
		of: func(d *shard.Destination) time.Duration {
			return cmp.Or(d.DeadLetterRetention, host.DefaultDeadLetterRetention)
		},
	},
	{
		field:  "retention",
		things: "delivered and cancelled messages",
		states: []shard.GenerationState{shard.StateDelivered, shard.StateCancelled},
		of:     func(d *shard.Destination) time.Duration { return cmp.Or(d.Retention, host.DefaultRetention) },
	},
	{
		field:  "payload_retention",
		things: "payloads of delivered messages",
		states: []shard.GenerationState{shard.StateDelivered},
		of: func(d *shard.Destination) time.Duration {
			if life, limited := d.PayloadLife(); limited {
				return life
			}
			return unlimited
		},
	},
}

// unlimited stands for a payload that is kept as long as its message.
const unlimited = time.Duration(1<<63 - 1)

// ShorterLives warns about the settings of a destination or consumer group with which its next version removes stored
// messages sooner. removed is how many go at once.
func (ins *Installer) ShorterLives(
	ctx context.Context, last *catalog.Version, next *catalog.Destination,
) (warnings []string, removed uint64) {
	was, errLast := convert.ShardDestination(*last)
	is, err := convert.ShardDestination(catalog.Version{Namespace: last.Namespace, Spec: *next})
	if errLast != nil || err != nil {
		return nil, 0 // the apply itself reports a definition that cannot be converted
	}
	for _, l := range lives {
		from, to := min(l.of(&was), l.longest(&was)), l.of(&is)
		if to >= from {
			continue
		}
		effect := l.things + " that are older are removed at once; they could not be counted"
		switch old, kept, err := ins.countOlder(ctx, last, &l, to); {
		case err != nil:
		case kept == 0 && l.field == "dead_letter.retention" && to < time.Hour: // probably meant as months
			effect = l.things + " are removed when they are that old; there are none yet"
		case kept == 0:
			continue
		default:
			effect = fmt.Sprintf("all %d %s are removed when they are that old, %s of them at once", kept, l.things,
				countText(old))
			removed += old
		}
		warnings = append(warnings,
			shorter.Warning(l.field, input.FormatDuration(from), input.FormatDuration(to), effect))
	}
	if from, to := was.Retry.Lifetime, is.Retry.Lifetime; to < from && next.FollowNewest {
		if n, _ := ins.Unfinished(ctx, last); n > 0 {
			effect := fmt.Sprintf("the %d waiting messages expire at that age; a recover sends them again", n)
			warnings = append(warnings,
				shorter.Warning("retry.lifetime", input.FormatDuration(from), input.FormatDuration(to), effect))
		}
	}
	return warnings, removed
}

// longest returns the upper limit that another setting puts on l. A payload is kept no longer than its message.
func (l *life) longest(d *shard.Destination) time.Duration {
	if l.field == "payload_retention" {
		return cmp.Or(d.Retention, host.DefaultRetention)
	}
	return unlimited
}

func countText(n uint64) string {
	if n >= maxCounted {
		return fmt.Sprint("at least ", n)
	}
	return fmt.Sprint(n)
}

// countOlder counts the messages that a life applies to, and those of them that ended longer ago than age.
func (ins *Installer) countOlder(
	ctx context.Context, v *catalog.Version, l *life, age time.Duration,
) (old, kept uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*countWait)
	defer cancel()
	for slot := uint32(0); slot < v.Spec.Lane.Spread && err == nil; slot++ {
		var oldHere, keptHere uint64
		err = ins.reader.Confirmed(ctx, ins.groups.ShardOfSlot(v, slot), true, func(view *read.View) error {
			oldHere, keptHere = 0, 0 // the read may be repeated
			lane, _, err := shard.LaneByName(view.State, v.Namespace, v.Spec.Name, slot)
			for i := 0; i < len(l.states) && err == nil; i++ {
				var n uint64
				n, err = shard.CountEnded(view.State, lane.ID, l.states[i], view.Now.Add(-age), maxCounted)
				oldHere += n
				keptHere += lane.Counts.Terminal[l.states[i]-shard.StateDelivered]
			}
			return err
		})
		old += oldHere
		kept += keptHere
	}
	return old, kept, err
}
