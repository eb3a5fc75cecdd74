package robustness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testwait"
)

// moveWithin is how long a due message may wait once the faults have stopped.
const moveWithin = 10 * time.Second

// subscriptionStall is how long a subscription may stand still once the faults have stopped.
const subscriptionStall = time.Minute

// Ending is what the last phase of a run found.
type Ending struct {
	Audit     *audit.Report
	Whole     time.Duration // time until every shard accepted a write
	Drained   time.Duration // time until nothing was due
	WorstWait time.Duration // the longest stall of a lane with due work, since then
	WorstLane string        // that lane, and its own explanation
	Digests   string
	Footprint []Footprint
}

// Footprint is a node's resource usage.
type Footprint struct {
	Node                string
	Goroutines          int
	ResidentMiB, LogMiB int
	Snapshots, Installs int // taken and received since the process started
}

// Finish stops the load and all faults, watches that everything due moves, and audits.
func (r *Run) Finish(ctx context.Context, random *rand.Rand) (*Ending, error) {
	r.o.Log("faults stop")
	r.Quiet()
	r.Receiver.Calm()
	e := &Ending{}
	var err error
	if e.Whole, err = r.Recover(ctx, random); err != nil {
		return e, fmt.Errorf("%w\n%s", err, r.Describe(ctx))
	}
	if members := r.Members(); len(members) == 1 {
		if err := members[0].awaitTrustedClock(ctx); err != nil {
			return e, err
		}
	}
	if err := r.drain(ctx, e, true); err != nil {
		return e, err
	}
	if r.subscribers != nil {
		if err := r.subscribers.AwaitRest(ctx, subscriptionStall, ""); err != nil {
			return e, err
		}
	}
	r.Silence()
	if err := r.drain(ctx, e, false); err != nil {
		return e, err
	}
	if len(r.Members()) > 1 {
		e.Digests = r.compare(ctx, "at the end")
	}
	for _, m := range r.Members() {
		f, err := m.Footprint(ctx)
		if err != nil {
			return e, fmt.Errorf("metrics of %s: %w", m.ID, err)
		}
		e.Footprint = append(e.Footprint, f)
	}
	r.o.Log("audit")
	e.Audit, err = r.audit(ctx)
	return e, err
}

// awaitTrustedClock waits out the minute after a step of the clock, which a single node has no peers to shorten.
func (m *Member) awaitTrustedClock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute+moveWithin)
	defer cancel()
	return testwait.Poll(ctx, func() error {
		values, err := m.metrics(ctx)
		if err == nil && values["sealane_clock_gate_closed"] != 0 {
			return fmt.Errorf("%s does not trust its clock a minute after the last fault", m.ID)
		}
		return err
	})
}

// motion tracks how long lanes with due work have stalled: nothing about them changed, not even their next due time. A
// lane that works off a backlog is making progress, however long that takes.
type motion map[string]rest

type rest struct {
	state string
	since time.Time
}

func (m motion) still(l *sealanev1.Lane) time.Duration {
	lane := fmt.Sprintf("%s/%d", l.GetDestination(), l.GetSlot())
	state := fmt.Sprint(l.GetScheduled(), l.GetInFlight(), l.GetUncertain(), l.GetOpenAttempts(), l.GetKept(), l.GetOldestDueAt())
	if m[lane].state != state {
		m[lane] = rest{state, time.Now()}
	}
	return time.Since(m[lane].since)
}

// drain waits until nothing is left to do, and checks that due work makes progress. The probes' lanes are never empty
// while the probes run.
func (r *Run) drain(ctx context.Context, e *Ending, probing bool) error {
	began, lanes := time.Now(), motion{}
	limited, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	err := testwait.Poll(limited, func() error {
		wait, where, left, err := r.backlog(ctx, lanes, probing)
		if err != nil || left == "" {
			return err
		}
		if wait > e.WorstWait {
			if e.WorstWait < moveWithin/2 && wait >= moveWithin/2 {
				r.o.Log("something due has not moved for %s: %s\n%s", round(wait), where, r.waiting(ctx, where))
			}
			e.WorstWait, e.WorstLane = wait, where
		}
		return errors.New(left)
	})
	if err != nil {
		return fmt.Errorf("not at rest within two minutes: %w\n%s", err, r.Describe(ctx))
	}
	e.Drained = max(e.Drained, time.Since(began))
	return nil
}

// waiting lists a lane's unfinished messages, for the report.
func (r *Run) waiting(ctx context.Context, lane string) string {
	name, _, _ := strings.Cut(lane, "/")
	var b strings.Builder
	for _, state := range []sealanev1.GenerationState_Value{sealanev1.GenerationState_IN_FLIGHT, sealanev1.GenerationState_UNCERTAIN, sealanev1.GenerationState_RETRY_WAIT} {
		a, err := r.Admin.Query().ListMessages(ctx, &sealanev1.ListMessagesRequest{Destination: name, State: state, PageSize: 3})
		if err != nil {
			fmt.Fprintf(&b, "%s: %v\n", state, err)
			continue
		}
		for _, m := range a.GetMessages() {
			one, err := r.Admin.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: m.GetId()})
			fmt.Fprintf(&b, "    %s %v %v\n", state, one.GetMessage(), err)
		}
	}
	return b.String()
}

// backlog examines every lane except that of the registers. It returns what is left to do, and which lane with due work
// has stalled for longest. A message that cannot be sent anywhere is left to do until it expires, but does not count as
// stalled.
func (r *Run) backlog(ctx context.Context, lanes motion, probing bool) (wait time.Duration, where, left string, err error) {
	q := &sealanev1.ListLanesRequest{PageSize: 1000, Consistency: sealanev1.Consistency_linearizable}
	for {
		call, cancel := context.WithTimeout(ctx, 5*time.Second)
		a, err := r.Admin.Query().ListLanes(call, q)
		cancel()
		if err != nil {
			return wait, where, left, err
		}
		for _, l := range a.GetLanes() {
			if l.GetDestination() == "register" {
				continue
			}
			due := l.GetOldestDueAt()
			if still := lanes.still(l); l.GetDestination() != "nowhere" && due != nil && due.AsTime().Before(time.Now()) && still > wait {
				wait, where = still, fmt.Sprintf("%s/%d on shard %d: %s, %s; scheduled %d, in flight %d, open %d, uncertain %d, circuit %s", l.GetDestination(), l.GetSlot(), l.GetShard(),
					l.GetHold(), l.GetHoldExplanation(), l.GetScheduled(), l.GetInFlight(), l.GetOpenAttempts(), l.GetUncertain(), l.GetTargets())
			}
			if probing && strings.HasPrefix(l.GetDestination(), "probe-") {
				continue
			}
			if l.GetScheduled()+l.GetInFlight()+l.GetOpenAttempts() > 0 || l.GetUncertain() > 0 && due != nil {
				left += fmt.Sprintf("%s/%d: scheduled %d, in flight %d, open %d, uncertain %d, hold %s; ", l.GetDestination(), l.GetSlot(),
					l.GetScheduled(), l.GetInFlight(), l.GetOpenAttempts(), l.GetUncertain(), l.GetHold())
			}
		}
		if q.PageToken = a.GetNextPageToken(); q.PageToken == "" {
			return wait, where, left, nil
		}
	}
}

// compare compares all replicas of all shards while the load goes on, and says how that ended.
func (r *Run) compare(ctx context.Context, when string) string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	op, err := r.VerifyDigests(ctx)
	if errors.Is(err, ErrOperation) && op.GetProgress().GetFailed() == 0 && op.GetProgress().GetApplied() > 0 {
		err = nil // replicas that installed a snapshot past the compared index are skipped, which is not a mismatch
	}
	if err != nil {
		r.Problem("digests %s: %v", when, err)
		return "NOT EQUAL, or not known"
	}
	p := op.GetProgress()
	if p.GetFailed() > 0 || p.GetApplied() == 0 {
		r.Problem("digests %s: %s", when, op)
		return "NOT EQUAL"
	}
	r.mu.Lock()
	r.compared++
	r.mu.Unlock()
	return fmt.Sprintf("equal on all replicas (%d compared at the end, %d times in all)", p.GetApplied(), r.compared)
}

// Footprint reads what a node uses, from its metrics and its directory.
func (m *Member) Footprint(ctx context.Context) (Footprint, error) {
	f := Footprint{Node: m.ID}
	values, err := m.metrics(ctx)
	if err != nil {
		return f, err
	}
	f.Goroutines, f.ResidentMiB = int(values["go_goroutines"]), int(values["process_resident_memory_bytes"])>>20
	f.Snapshots, f.Installs = int(values["sealane_snapshots_total"]), int(values["sealane_snapshot_installs_total"])
	bytes := int64(0)
	err = filepath.WalkDir(filepath.Join(m.Dir, "log"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // files come and go while the node works
		}
		if info, err := d.Info(); err == nil {
			bytes += info.Size()
		}
		return nil
	})
	f.LogMiB = int(bytes >> 20)
	return f, err
}
