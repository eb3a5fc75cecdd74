package outboxrelay

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/wait"
)

// Defaults of Options.
const (
	DefaultPollInterval = time.Second
	DefaultClaimTimeout = 10 * time.Second
	DefaultRetention    = 7 * 24 * time.Hour
)

const (
	// maxBytesInFlight bounds the size of all claimed rows.
	maxBytesInFlight = 128 << 20
	// logInterval is the least time between two equal warnings, and between two reports of a backlog.
	logInterval = 10 * time.Second
	// After counting the backlog, the relay pauses for countPauseFactor times as long as the count took. If a large
	// backlog is unchanged since the last count, it uses idleCountPauseFactor instead.
	countPauseFactor     = 10
	idleCountPauseFactor = 200
)

// Options tune a relay. A zero field takes its default.
type Options struct {
	// PollInterval is the time between two polls of the table while no PostgreSQL notification arrives.
	PollInterval time.Duration
	// ClaimTimeout is how long claimed rows stay reserved. After a relay dies, another takes its rows over after this
	// time.
	ClaimTimeout time.Duration
	// Retention is how long a published row stays in the table.
	Retention time.Duration
	// AllNamespaces makes the relay take the rows of every namespace, and not only those of its own.
	AllNamespaces bool
}

// Relay publishes the rows of one outbox table.
type Relay struct {
	db      *Database
	cluster Cluster
	options Options
	log     *slog.Logger
	metrics *Metrics
	memory  *semaphore.Weighted
	running sync.WaitGroup
	// changes rises whenever a row may have been added or released.
	changes atomic.Uint64
	// failing and conditional are the results of the last check of the table and its policies.
	failing, conditional atomic.Bool
	surveyFailed         atomic.Bool
	lastForm             atomic.Pointer[form]   // never nil
	stranded             atomic.Pointer[string] // the last result of Database.stranded

	mu     sync.Mutex
	warned map[string]time.Time // when each warning was last logged
}

// New returns a relay that is not running yet.
func New(db *Database, cluster Cluster, log *slog.Logger, o Options) *Relay {
	o.PollInterval = cmp.Or(o.PollInterval, DefaultPollInterval)
	o.ClaimTimeout = cmp.Or(o.ClaimTimeout, DefaultClaimTimeout)
	o.Retention = cmp.Or(o.Retention, DefaultRetention)
	r := &Relay{
		db: db, cluster: cluster, options: o, log: log, metrics: NewMetrics(),
		memory: semaphore.NewWeighted(maxBytesInFlight), warned: map[string]time.Time{},
	}
	r.lastForm.Store(&form{})
	return r
}

// Metrics returns the relay's Prometheus collector.
func (r *Relay) Metrics() *Metrics { return r.metrics }

// Trouble says what may keep rows from being published, or returns "".
func (r *Relay) Trouble() string {
	switch refusal := r.lastForm.Load().refusal; {
	case refusal != "":
		return refusal
	case r.failing.Load() || r.surveyFailed.Load() || r.metrics.batchFailed():
		return "the table cannot be read or changed"
	case r.conditional.Load():
		return PolicyWarning
	}
	if stranded := r.stranded.Load(); stranded != nil {
		return *stranded
	}
	return ""
}

// Run relays until the context ends. It logs and outlasts every failure of the database or the cluster.
func (r *Relay) Run(ctx context.Context) {
	defer r.running.Wait()
	r.running.Go(func() { r.measureLag(ctx) })
	self, ok := r.identify(ctx)
	for ; !ok && ctx.Err() == nil; self, ok = r.identify(ctx) {
		wait.Idle(ctx, nil, time.Second)
	}
	stop := func() {}
	for ; ctx.Err() == nil; wait.Idle(ctx, nil, surveyInterval) {
		f, err := r.survey(ctx, self)
		r.surveyFailed.Store(err != nil)
		if r.databaseFailed(ctx, err) {
			continue
		}
		switch last := r.lastForm.Swap(&f); {
		case f.refusal != "":
			r.warn(ctx, "outbox relay takes no rows", "reason", f.refusal)
			stop()
		case f.admitted && !last.admitted:
			working, cancel := context.WithCancel(ctx)
			stop = cancel
			r.running.Go(func() { r.work(working, self) })
		}
	}
	stop()
	if f := r.lastForm.Load(); f.admitted && f.Current && f.self.InMemory {
		releasing, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopGrace)
		defer cancel()
		_ = r.db.release(releasing, f.self.ClusterId) // otherwise the next cluster waits for a few seconds
	}
}

// work does all that only the table's owner may do, until the context ends.
func (r *Relay) work(ctx context.Context, self identity) {
	r.running.Go(func() {
		for ; ctx.Err() == nil; wait.Idle(ctx, nil, min(r.options.Retention, time.Minute)) {
			r.databaseFailed(ctx, r.expireParked(ctx))
			r.databaseFailed(ctx, r.db.cleanUp(ctx, *r.lastForm.Load(), r.options.Retention))
		}
	})
	committed := make(chan struct{}, 1)
	r.running.Go(func() { r.followCommits(ctx, self.home, func() { wait.Signal(committed) }) })
	s := &scheduler{
		Relay:  r,
		queues: map[string]*queue{},
		shared: make(chan struct{}, sharedBatches),
		apart:  make(chan struct{}, apartBatches),
		wake:   make(chan struct{}, 1),
	}
	s.run(ctx, committed)
}

// identify asks Sealane for the namespace of the relay's credential, and reports whether it got an answer.
func (r *Relay) identify(ctx context.Context) (identity, bool) {
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	caller, err := r.cluster.GetCaller(asking, &sealanev1.GetCallerRequest{})
	if err != nil {
		r.warn(ctx, "outbox relay cannot learn its namespace from Sealane; retrying", "error", describe(err))
		return identity{}, false
	}
	anywhere := caller.GetAllNamespaces() || slices.Contains(caller.GetRoles(), "platform")
	if r.options.AllNamespaces && !anywhere {
		r.log.Error("outbox relay serves only its own namespace, because its credential lacks the role platform",
			"namespace", caller.GetNamespace())
	}
	return identity{home: caller.GetNamespace(), all: r.options.AllNamespaces && anywhere}, true
}

// measureLag keeps the lag metrics up to date in the background, so that a scrape never waits for the database. It also
// detects changes to the table that send no notification.
func (r *Relay) measureLag(ctx context.Context) {
	var reported time.Time
	var before reading
	for ctx.Err() == nil {
		f := *r.lastForm.Load()
		if f.refusal != "" {
			r.metrics.lag.Store(nil)
			wait.Idle(ctx, nil, time.Second)
			continue
		}
		conditional, err := r.db.checkPolicies(ctx, "SELECT", "UPDATE", "DELETE")
		if err == nil && !r.conditional.Swap(conditional) && conditional {
			r.log.Warn(PolicyWarning)
		}
		if err == nil {
			err = r.db.checkWritable(ctx)
		}
		start := time.Now()
		var now reading
		if err == nil {
			now, err = r.db.lag(ctx, f)
		}
		// Only waiting rows raise the question whether a relay is running, so an idle database is not written to.
		if err == nil && f.Lists && now.Pending > 0 {
			err = r.db.showPresence(ctx, f)
		}
		if err == nil && f.Current && now.Parked > 0 {
			err = r.releaseDeleted(ctx)
		}
		if err == nil && f.admitted {
			err = r.checkStranded(ctx, f)
		}
		r.failing.Store(err != nil)
		if r.databaseFailed(ctx, err) || r.surveyFailed.Load() {
			r.metrics.lag.Store(nil)
			wait.Idle(ctx, nil, time.Second)
			continue
		}
		r.metrics.lag.Store(&now.Lag)
		if now.Seconds > logInterval.Seconds() && time.Since(reported) > logInterval {
			r.log.Info("outbox backlog", "pending", now.Pending, "parked", now.Parked,
				"lag_seconds", int64(now.Seconds))
			reported = start
		}
		// Counting reads the whole backlog, so a large one is counted less often.
		rest := countPauseFactor * time.Since(start)
		if !now.sameRows(before) {
			r.changes.Add(1)
		} else if now.Pending+now.Parked > batchRows {
			rest = idleCountPauseFactor * time.Since(start)
		}
		before = now
		wait.Idle(ctx, nil, min(time.Second+rest, queryTimeout))
	}
}

// checkStranded finds out whether rows wait for the operator, and logs that.
func (r *Relay) checkStranded(ctx context.Context, f form) error {
	reason, err := r.db.stranded(ctx, f)
	if err != nil {
		return err
	}
	r.stranded.Store(&reason)
	if reason != "" {
		r.warn(ctx, "outbox needs attention", "reason", reason)
	}
	return nil
}

// databaseFailed reports whether there is an error, and logs it.
func (r *Relay) databaseFailed(ctx context.Context, err error) bool {
	if err != nil {
		r.warn(ctx, "outbox database failed; retrying", "error", err.Error())
	}
	return err != nil
}

// warn logs each message at most once per logInterval, and nothing once the relay is stopping.
func (r *Relay) warn(ctx context.Context, message string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() == nil && time.Since(r.warned[message]) > logInterval {
		r.warned[message] = time.Now()
		r.log.Warn(message, args...)
	}
}
