package whole

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/streamload"
	"github.com/sealane/sealane/test/support/testnode"
)

// plan configures a run. Everything else follows from the seed.
type plan struct {
	nodes           int
	shards          uint32
	volumeBytes     int64 // of each node
	site            site
	workers         int
	registers       int
	lasts           time.Duration // of the faults
	faults          []fault       // chosen from at random; empty for a run without faults
	snapshotEntries uint64
	trailingEntries uint64
	// planned runs have only deliberate operator actions, which must not make an attempt UNKNOWN while a majority
	// serves.
	planned bool
	// clocks marks a run with clock faults, in which early requests cannot be detected.
	clocks bool
	// outages, if set, replaces the load and the faults by that many outages of receivers; see notifications.go.
	outages int
	// quotas, if set, replaces the load by one customer for each of these numbers of bytes; see space.go.
	quotas []int
	// backupEvery, if set, gives the nodes scheduled backups and the log archive; see archive.go.
	backupEvery time.Duration
}

// crashes reports whether the run needs disks that can lose what was not synced. Those copy a file at each sync.
func (p plan) crashes() bool { return len(p.faults) > 0 || p.outages > 0 }

// Run is one simulation: everything in it follows from the plan and the seed, except how the runtime schedules goroutines.
type Run struct {
	seed       uint64
	plan       plan
	random     *rand.Rand // of the nemesis
	t          *testnode.T
	receivers  *receivers
	cluster    *cluster
	journal    *journal
	load       *load
	reader     *audit.Reader
	background sync.WaitGroup
	operations atomic.Int64 // of the nemesis
	held       atomic.Bool  // the cluster is at an older apply version
	report     report
	space      spaceReport
	archive    *archiveRun // nil without plan.backupEvery

	subscribers *streamload.Load

	mu           sync.Mutex
	shards       uint32 // the most that have been ordered
	widest       string // the destination that has lanes in the most shards
	problems     []string
	expected     map[string][]error   // why a node may stop by itself
	unknownSince map[string]time.Time // when operators first saw each UNKNOWN attempt
	did          map[string]int       // how often each fault, removal and refusal happened
}

func newRun(t *testnode.T, seed uint64, p plan) *Run {
	r := &Run{
		seed: seed, plan: p, random: rand.New(rand.NewPCG(seed, 1)), t: t, journal: newJournal(),
		expected: map[string][]error{}, unknownSince: map[string]time.Time{}, did: map[string]int{},
		shards: p.shards, widest: "good-wide",
	}
	if p.backupEvery > 0 {
		r.archive = &archiveRun{Location: t.NewLocation(), notBefore: map[string]time.Time{}}
	}
	r.receivers = newReceivers(r, seed)
	r.cluster = newCluster(r)
	r.reader = r.newReader()
	return r
}

// maxProblems bounds what is kept: one cause often shows a hundred times.
const maxProblems = 50

// problem records a violation.
func (r *Run) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.t.Note("PROBLEM", "%s", text)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.problems) < maxProblems {
		r.problems = append(r.problems, text)
	}
}

// bad reports whether a violation was found.
func (r *Run) bad() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.problems) > 0
}

// count notes that something has happened once more.
func (r *Run) count(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.did[what]++
}

func (r *Run) timesDone(what string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.did[what]
}

// awaitWithin repeats a call, with pauses, until it succeeds or the run has a problem.
func (r *Run) awaitWithin(what string, limit, pause time.Duration, try func(context.Context) error) {
	for end := time.Now().Add(limit); !r.bad(); time.Sleep(pause) {
		ctx, cancel := context.WithTimeout(context.Background(), callWait)
		err := try(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			r.problem("not within %s: %s: %v", limit, what, err)
		}
	}
}

// expect declares the errors with which a node may stop by itself from now on.
func (r *Run) expect(id string, why ...error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expected[id] = why
}

// stopped is called for a process that ended by itself.
func (r *Run) stopped(id string, err error) {
	r.mu.Lock()
	why := r.expected[id]
	r.mu.Unlock()
	for _, e := range why {
		if errors.Is(err, e) {
			return
		}
	}
	r.problem("%s stopped by itself: %v", id, err)
}

// Limits of a run, in the simulation's time.
const (
	openWithin = time.Minute
	// leadWithin is how long after the last fault every shard must take a write.
	leadWithin = 20 * time.Second
	// restWithin is how long after the last fault and the last submit everything that is due must have moved.
	restWithin = 2 * time.Minute
)

// execute performs the whole run, and returns when everything that it started has ended.
func (r *Run) execute() {
	// An hour and a day of the history end in the middle of the faults.
	const day = 24 * time.Hour
	midnight := time.Now().Truncate(day).Add(day)
	time.Sleep(time.Until(midnight) - r.plan.lasts/2)
	r.cluster.found(r.plan.nodes)
	for _, id := range r.cluster.all() {
		r.cluster.start(id)
	}
	if r.cluster.awaitOpen(openWithin) {
		r.load = newLoad(r)
		switch {
		case r.plan.outages > 0:
			r.performOutages()
		case len(r.plan.quotas) > 0:
			r.performCustomers()
		default:
			r.perform()
		}
		if err := r.load.client.Close(); err != nil {
			r.problem("close the client: %v", err)
		}
	}
	r.cluster.closeAll()
	r.background.Wait()
}

// perform runs the load and the faults, waits for the cluster to settle, and audits.
func (r *Run) perform() {
	r.load.apply()
	if r.bad() {
		return
	}
	if err := r.subscribe(); err != nil {
		r.problem("start the subscribers: %v", err)
		return
	}
	defer r.subscribers.Close()
	r.load.work(r.plan.workers)
	r.load.operate()
	awaitRegisters := r.load.useRegisters()
	desk := r.openDesk()
	if r.archive != nil {
		r.beginArchive()
	}
	calendar := r.openCalendar()
	r.injectFaults()
	r.heal()
	alive := r.awaitLife()
	time.Sleep(2 * time.Second)
	close(r.load.stop)
	r.subscribers.Quiet()
	awaitRegisters()
	if !alive || !r.awaitRest() || !r.awaitSubscribers() || !r.awaitVoters() {
		return
	}
	desk.audit()
	calendar.audit()
	r.compareDigests()
	r.audit()
	if r.archive != nil {
		r.auditArchive()
	} else if r.plan.clocks {
		r.visitFalseDate()
	}
}
