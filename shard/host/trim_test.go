package host

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host/trim"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// trimCount counts the Trims in the log and what they removed.
type trimCount struct{ entries, trims, removed int }

func (r *rig) countTrims() *trimCount {
	c := &trimCount{}
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.log.applied = func(e *command.Entry, results []command.Result) {
		had := c.trims
		for i, cmd := range e.Commands {
			if _, ok := cmd.(*command.Trim); ok {
				c.trims++
				c.removed += int(results[i].Removed)
			}
		}
		if c.trims > had {
			c.entries++
		}
	}
	return c
}

// answerUnless accepts what comes, and refuses it permanently while the flag is set.
func answerUnless(refuses *bool) func(int, *delivery.Request) delivery.Outcome {
	return func(int, *delivery.Request) delivery.Outcome {
		if *refuses {
			return refused(policy.MessagePermanent)
		}
		return published()
	}
}

// kept counts the stored generations of destination "a" that ended in a state.
func (r *rig) kept(s record.GenerationState) uint64 {
	return r.lane("a").Counts.Terminal[s-record.StateDelivered]
}

// remembered is how many of these messages are still there.
func (r *rig) remembered(ids []record.MessageID) (n int) {
	r.Helper()
	for _, id := range ids {
		v, err := query.GetMessage(r.log.store, id, false)
		if err != nil {
			r.Fatal(err)
		}
		if v != nil {
			n++
		}
	}
	return n
}

// steadily submits one message after each pause, each with a key of its own.
func (r *rig) steadily(d, pause time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); elapse(pause) {
		r.submit("a", 1, func(_ int, s *command.Submit) { s.IdempotencyKey = fmt.Sprint(time.Now().UnixNano()) })
	}
}

// TestHeldIsLookedAtOnce: messages that must be kept beyond their retention are not rescanned by every pass, and are
// removed once they may be.
func TestHeldIsLookedAtOnce(t *testing.T) {
	testscale.Check(t)
	const span = 10 * time.Minute
	check := func(t *testing.T, c *trimCount, removed int) {
		t.Helper()
		if most := int(span/trim.MinPause) + 1; c.entries > most || c.trims > 2*most {
			t.Errorf("%d entries with %d trims in %v, want at most one entry for each pause of %v", c.entries, c.trims, span, trim.MinPause)
		}
		if c.removed < removed-10 || c.removed > removed+10 {
			t.Errorf("%d removed, want about %d", c.removed, removed)
		}
	}
	t.Run("idempotency keys", func(t *testing.T) {
		inBubble(t, nil, func(r *rig) {
			r.destination("a", func(d *record.Destination) { d.Retention, d.IdempotencyWindow = 10*time.Minute, time.Hour })
			r.steadily(70*time.Minute, 3*time.Second)
			c := r.countTrims()
			r.steadily(span, 3*time.Second)
			check(t, c, int(span/(3*time.Second)))
		})
	})
	t.Run("replayed dead letters", func(t *testing.T) {
		inBubble(t, nil, func(r *rig) {
			refuses := true
			r.destination("a", nil).answer = answerUnless(&refuses)
			const n = 1000
			r.submit("a", n, nil)
			r.until("all are dead", time.Minute, func() bool { return r.kept(record.StateDeadLettered) == n })
			refuses = false
			r.pages(command.ControlStep{Action: record.ActionReplay, Selection: command.Selection{Destination: "a"}})
			r.until("all are delivered", time.Minute, func() bool { return r.kept(record.StateDelivered) == n })
			r.steadily(time.Hour, 10*time.Second)
			elapse(trim.DefaultRetention - 30*time.Minute)
			c := r.countTrims()
			elapse(span)
			check(t, c, int(span/(10*time.Second)))
			if got := r.kept(record.StateDelivered); got < n {
				t.Errorf("%d delivered are kept, %d are held by the dead letters that they repeat", got, n)
			}
			elapse(record.DefaultDeadLetterRetention - trim.DefaultRetention + trim.MaxPause)
			if dead, delivered := r.kept(record.StateDeadLettered), r.kept(record.StateDelivered); dead+delivered != 0 {
				t.Errorf("%d dead and %d delivered are kept after the retention of dead letters", dead, delivered)
			}
		})
	})
}

// TestOlderGenerationsGoFirst: a delivered replay of a dead letter is not left behind by the pass that removes both.
func TestOlderGenerationsGoFirst(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		refuses := true
		r.destination("a", func(d *record.Destination) {
			d.Retention, d.DeadLetterRetention, d.IdempotencyWindow = time.Hour, time.Hour, time.Minute
		}).answer = answerUnless(&refuses)
		const n = 4 * trim.Page // so that the dead letters are removed by several vectors
		r.submit("a", n, nil)
		r.until("all are dead", time.Minute, func() bool { return r.kept(record.StateDeadLettered) == n })
		refuses = false
		r.pages(command.ControlStep{Action: record.ActionReplay, Selection: command.Selection{Destination: "a"}})
		r.until("all are delivered", time.Minute, func() bool { return r.kept(record.StateDelivered) == n })
		elapse(time.Hour + 2*time.Minute)
		if dead, delivered := r.kept(record.StateDeadLettered), r.kept(record.StateDelivered); dead+delivered != 0 {
			t.Errorf("%d dead and %d delivered are kept two minutes after their retention", dead, delivered)
		}
	})
}

// TestHeldIsLookedAtAgain: a dead-lettered replay is removed soon after the delivered generation before it, whichever
// retention is longer, and whatever else is removed meanwhile.
func TestHeldIsLookedAtAgain(t *testing.T) {
	for name, pass := range map[string]func(*rig, time.Duration){
		"quiet": func(_ *rig, d time.Duration) { elapse(d) },
		"busy":  func(r *rig, d time.Duration) { r.steadily(d, 30*time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, nil, func(r *rig) {
				refuses := false
				r.destination("a", func(d *record.Destination) {
					d.Retention, d.DeadLetterRetention, d.IdempotencyWindow = 3*time.Hour, time.Hour, time.Minute
				}).answer = answerUnless(&refuses)
				ids := r.submit("a", 10, nil)
				r.until("all are delivered", time.Minute, func() bool { return r.kept(record.StateDelivered) == 10 })
				refuses = true
				r.pages(command.ControlStep{Action: record.ActionReplay, AllowDuplicate: true, Selection: command.Selection{Messages: ids}})
				r.until("all are dead", time.Minute, func() bool { return r.kept(record.StateDeadLettered) == 10 })
				pass(r, 3*time.Hour-time.Minute)
				if n := r.remembered(ids); n != 10 {
					t.Errorf("%d of 10 are kept within the retention", n)
				}
				pass(r, trim.MaxPause+2*time.Minute)
				if n := r.remembered(ids); n != 0 {
					t.Errorf("%d are kept an hour after their retention", n)
				}
			})
		})
	}
}

// TestPurgeDuringRemoval: a message that an operator purges while retention removes it is removed once, and leaves
// nothing behind.
func TestPurgeDuringRemoval(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		refuses := true
		r.destination("a", func(d *record.Destination) {
			d.Retention, d.DeadLetterRetention, d.IdempotencyWindow = time.Hour, time.Hour, 2*time.Hour
		}).answer = answerUnless(&refuses)
		const n = 20 * trim.Page
		ids := r.submit("a", n, func(i int, s *command.Submit) {
			switch i % 4 {
			case 0:
				s.IdempotencyKey = s.ID.String()
			case 1:
				s.OrderingKey = strconv.Itoa(i % 50)
			}
		})
		r.until("all are dead", time.Minute, func() bool { return r.kept(record.StateDeadLettered) == n })
		refuses = false
		r.pages(command.ControlStep{Action: record.ActionReplay, Selection: command.Selection{Messages: ids[:100]}})
		elapse(time.Hour - time.Minute)
		r.log.mu.Lock()
		r.log.delay = func() time.Duration { return time.Second } // so that retention and the operator take turns
		r.log.mu.Unlock()
		c := r.countTrims()
		removed := func() int { r.log.mu.Lock(); defer r.log.mu.Unlock(); return c.removed }
		r.until("removal is under way", 2*time.Minute, func() bool { return removed() > trim.Page })
		before := removed()
		o := r.pages(command.ControlStep{Action: record.ActionPurge, Max: 200, Selection: command.Selection{Destination: "a"}})
		if o.Applied == 0 || removed() == before {
			t.Errorf("%d were purged while retention removed %d: they did not meet", o.Applied, removed()-before)
		}
		r.recount()
		elapse(2 * time.Hour)
		if left := r.remembered(ids); left != 0 {
			t.Errorf("%d messages are left", left)
		}
		r.recount()
	})
}

// TestLongerRetentionStopsRemoval: messages that were due for removal under the old retention are kept under a longer
// one.
func TestLongerRetentionStopsRemoval(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		set := func(keep time.Duration) func(*record.Destination) {
			return func(d *record.Destination) { d.Retention, d.IdempotencyWindow = keep, time.Minute }
		}
		r.destination("a", set(time.Hour))
		const n = 20 * trim.Page
		r.submit("a", n, nil)
		r.until("all are delivered", time.Minute, func() bool { return r.lane("a").Counts.Terminal[0] == n })
		elapse(time.Hour - 2*time.Minute)
		r.log.mu.Lock()
		r.log.delay = func() time.Duration { return 300 * time.Millisecond } // or removal may be over between two looks
		r.log.mu.Unlock()
		c := r.countTrims()
		r.until("removal begins", 5*time.Minute, func() bool { r.log.mu.Lock(); defer r.log.mu.Unlock(); return c.removed > 0 })
		r.destination("a", set(24*time.Hour))
		elapse(time.Second)
		left := r.lane("a").Counts.Terminal[0]
		elapse(2 * time.Hour)
		if now := r.lane("a").Counts.Terminal[0]; left == 0 || now != left {
			t.Errorf("%d were left when the retention was raised, and %d two hours later", left, now)
		}
	})
}

// TestShortRetentionOnAnIdleShard: a pass that found no history does not delay the removal of what ends after it.
func TestShortRetentionOnAnIdleShard(t *testing.T) {
	for _, state := range []record.GenerationState{record.StateDelivered, record.StateDeadLettered} {
		inBubble(t, nil, func(r *rig) {
			refuses := state == record.StateDeadLettered
			r.destination("a", func(d *record.Destination) {
				if refuses {
					d.DeadLetterRetention = time.Minute
				} else {
					d.Retention = time.Minute
				}
			}).answer = answerUnless(&refuses)
			for range 2 {
				elapse(5 * time.Minute)
				r.submit("a", 1, nil)
				r.wantKeptForAMinute("a", state)
			}
		})
	}
}

func TestShortRetentionOfAnIdleGroup(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		stream, group := shardtest.StreamWithGroup("s:", "s:g", 1)
		group.Retention = time.Minute
		r.log.do(&command.RaiseVersion{To: uint32(rules.Newest)})
		r.log.do(&command.InstallDestination{Destination: stream})
		r.log.do(&command.InstallDestination{Destination: group})
		elapse(5 * time.Minute)
		r.log.do(shardtest.Publish(shardtest.Part("s:", 0), "x"))
		read := r.log.do(&command.Lease{Part: shardtest.Part(group.Name, 0), Count: 1, MaxBytes: 1 << 20})
		leased, err := command.DecodeLeases(read[0].Stream.Leases, record.Token{})
		if err != nil {
			r.Fatal(err)
		}
		r.log.do(&command.Settle{Namespace: "default", Subscription: group.Name, Receipt: leased[0].Receipt, Verdict: command.VerdictAck})
		r.wantKeptForAMinute(group.Name, record.StateDelivered)
	})
}

func TestShortRetentionResumesAfterABackup(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		r.log.do(&command.RaiseVersion{To: uint32(rules.Newest)})
		r.destination("to-stream", func(d *record.Destination) { d.Adapter = "stream" })
		r.destination("a", func(d *record.Destination) { d.Retention, d.ExportTo = time.Second, "to-stream" })
		r.log.do(&command.HoldEntries{For: time.Minute})
		r.submit("a", 1, nil)
		r.wantKeptForAMinute("a", record.StateDelivered)
	})
}

func (r *rig) wantKeptForAMinute(name string, s record.GenerationState) {
	r.Helper()
	for _, want := range []uint64{1, 0} {
		elapse(45 * time.Second)
		if got := r.lane(name).Counts.Terminal[s-record.StateDelivered]; got != want {
			r.Fatalf("%d messages are kept as %s, want %d", got, s, want)
		}
	}
}

func TestHoursOfAnIdleLaneEnd(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		r.log.do(&command.RaiseVersion{To: uint32(rules.Newest)})
		r.destination("a", func(d *record.Destination) { d.Retention = time.Minute })
		r.submit("a", 1, nil)
		elapse(2 * time.Hour)
		r.submit("a", 1, nil)
		elapse(2 * time.Hour)
		trims := r.countTrims()
		elapse(record.HoursKept + trim.HoursTrimmedEvery)
		if open := r.lane("a").Hour; !open.IsZero() || trims.trims != 1 || trims.removed != 1 {
			r.Errorf("the lane has %+v after %+v", open, *trims)
		}
	})
}

func TestOldUsageEndsWithoutTraffic(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		const day = 24 * time.Hour
		applyAgo := func(age time.Duration, commands ...command.Command) {
			r.log.store.mu.Lock()
			defer r.log.store.mu.Unlock()
			e := &command.Entry{Stamp: policy.Time(time.Now().Add(-age).UnixNano()), Commands: commands}
			if _, _, err := r.log.machine.ApplyEntry(raw{r.log.store}, e); err != nil {
				r.Fatal(err)
			}
		}
		stream, _ := shardtest.StreamWithGroup("s:", "s:g", 1)
		publish := shardtest.Publish(shardtest.Part("s:", 0), "x")
		raise := &command.RaiseVersion{To: uint32(rules.Newest)}
		// The first pass must be over. Its Trim would move the shard's clock to the present amid the old entries.
		elapse(0)
		applyAgo(1000*day, raise, &command.InstallDestination{Destination: stream}, publish)
		for age := 407 * day; age > 0; age -= day { // the shard must see three more days before it removes any
			applyAgo(age, publish)
		}
		trims := r.countTrims()
		elapse(2*day + day/2)
		if trims.trims != 3 || trims.removed != 1 {
			r.Errorf("%+v, want one Trim a day until the third removes the usage", *trims)
		}
	})
}
