// Package autobackup takes the scheduled backups of a cluster.
//
// Every node with backup-to runs a Scheduler. The schedulers agree on which node takes a backup through the periodic
// Hello calls between peers (turn.go). A backup is due when the newest good backup in the location (tracker.go) is
// older than the interval (interval.go). The schedule is stored nowhere else, so neither a restart nor a change of
// leader shifts it. An extra backup is due when the log archive has begun a chain that has no base. backup.Series
// decides which files are written and removed. No failure in this package stops the node.
package autobackup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/s3"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/archiver"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// checkEvery is the longest interval between two checks of whether a backup is due.
	checkEvery = 5 * time.Second
	// After a failed backup a node backs off exponentially from firstRetry to lastRetry, but never for longer than
	// backup-every.
	firstRetry = 5 * time.Second
	lastRetry  = time.Hour
	// A listing costs little, and the log archive may need a base as soon as the location is back. So a node that could
	// not list the location waits for at most this long.
	lastListingRetry = time.Minute
	// bytesPerSecond throttles a scheduled backup, so that most of the disk's bandwidth remains for deliveries.
	bytesPerSecond = 64 << 20
	// The last step of a deletion needs a moment without a running backup. So the next backup waits for a quarter of
	// the time that the last one took, up to longestRest.
	longestRest = 30 * time.Second
	// extraEvery is the least time between two extra backups, so that an archive which keeps breaking does not keep the
	// cluster busy with backups.
	extraEvery = time.Hour
)

// Scheduler is one node's part in the scheduled backups. Without backup-to it does nothing.
type Scheduler struct {
	cfg            *config.Config
	log            *slog.Logger
	proc           *process.Process
	peers          *peers.Peers
	groups         *group.Set
	archiver       *archiver.Archiver
	failures       atomic.Uint64
	newest         atomic.Int64          // start of the cluster's newest good backup, in Unix nanoseconds; 0 if none
	every          atomic.Int64          // see interval
	failure        atomic.Pointer[error] // of the last attempt; nil unless it failed
	removalFailure atomic.Pointer[removalFailure]

	// These belong to the goroutine of Start.
	source   backup.Exporter
	known    backupTracker
	emptied  map[string]bool // see backup.Series.Emptied
	extra    time.Time       // when the newest extra backup began
	checked  bool            // the location has been searched for other clusters
	foreign  []string        // the other clusters that were found
	dueSince time.Time       // since when a backup has been due and no node has worked on it
	running  bool
	backoff  time.Duration // pause before a failed backup is tried again; 0 if the last attempt did not fail
	retryAt  time.Time

	postponed postponement
}

// removalFailure records that old files could not be removed from the backup location. It is reported until any node
// has taken a newer backup, because each backup retries the removal.
type removalFailure struct {
	err    error
	backup int64 // start of the backup that tried the removal, in Unix nanoseconds
}

// New returns a scheduler and advertises it to the other nodes at once, so that no other node takes over this node's
// backup while it is starting.
func New(proc *process.Process, others *peers.Peers, groups *group.Set, a *archiver.Archiver) *Scheduler {
	s := &Scheduler{cfg: proc.Config, proc: proc, peers: others, groups: groups, archiver: a}
	if s.cfg.BackupTo != "" {
		s.log = proc.Log.With("backup_to", s.cfg.BackupTo)
		s.emptied = map[string]bool{}
		s.every.Store(int64(s.shortestInterval()))
		s.known = backupTracker{
			self:    s.cfg.NodeID,
			shared:  strings.HasPrefix(s.cfg.BackupTo, "s3://"),
			reports: map[string]peerReport{},
		}
		s.announce()
	}
	return s
}

// Start takes backups through this node's own service, until stopping is closed.
func (s *Scheduler) Start(cluster sealanev1.ClusterServiceServer, stopping <-chan struct{}) {
	if s.cfg.BackupTo == "" {
		return
	}
	s.source = localSource(cluster)
	ctx, cancel := context.WithCancel(s3.WithWaits(s.proc.Running, s.retryLogger()))
	s.proc.Background.Go(func() {
		defer cancel()
		select {
		case <-stopping:
		case <-ctx.Done():
		}
	})
	s.proc.Background.Go(func() {
		for ctx.Err() == nil {
			s.checkSchedule(ctx)
			// The jitter breaks the tie between two nodes that have just yielded the backup to each other.
			most := min(s.shortestInterval()/4, checkEvery)
			wait.Idle(ctx, nil, most/2+rand.N(most/2))
		}
	})
}

// checkSchedule lists the backup location if the last listing is old, and takes a backup if one is due and it is this
// node's turn.
func (s *Scheduler) checkSchedule(ctx context.Context) {
	defer s.announce()
	others := s.lastSchedules()
	s.known.recordReports(others)
	if time.Now().Before(s.retryAt) {
		return
	}
	var err error
	// Every node lists the location, whoever has the turn, so that each reports its own wrong bucket or credentials.
	if s.known.shouldList() {
		err = s.withSeries(ctx, func(*backup.Series) error { return nil })
	}
	longest := lastRetry
	if err != nil {
		longest = lastListingRetry
	}
	// A restored cluster that is still paused may be a test restore. It takes no backups, since those would be
	// mistaken for the newest backups of the real cluster.
	if err == nil && s.due() && !s.groups.AwaitsResume.Load() && !s.archiver.Starting() && s.hasTurn(others) {
		err = s.attempt(ctx)
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		s.failures.Add(1)
		s.failure.Store(&err)
		s.backoff = backoff.Next(s.backoff, firstRetry, min(longest, s.shortestInterval()))
		s.retryAt = time.Now().Add(s.backoff)
		s.log.Error("the scheduled backup failed", "error", err, "retry_in", s.backoff)
	case !s.due() || s.groups.AwaitsResume.Load():
		s.backoff = 0
		s.dueSince = time.Time{}
	}
}

func (s *Scheduler) due() bool {
	return s.dueBySchedule() || s.archiver.NeedsBase() && time.Since(s.extra) >= extraEvery
}

func (s *Scheduler) dueBySchedule() bool { return time.Since(s.known.newest()) >= s.interval() }

// announce tells the other nodes whether this node is taking a backup, whether its last one failed, and when the newest
// backup that it has found began. It also updates the metrics.
func (s *Scheduler) announce() {
	s.newest.Store(unixNanos(s.known.newest()))
	if s.backoff == 0 {
		s.failure.Store(nil)
	}
	s.proc.BackupSchedule.Store(&peerv1.BackupSchedule{
		Running: s.running, Failing: s.backoff > 0, NewestUnixNanos: unixNanos(s.known.found),
	})
}

func unixNanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// withSeries opens the backup location, records its newest backup, and calls use. It connects anew each time, which
// picks up changed credentials.
func (s *Scheduler) withSeries(ctx context.Context, use func(*backup.Series) error) error {
	series, err := backup.OpenSeries(s.cfg.BackupTo, s.groups.Cluster.Incarnation, s.groups.Count())
	if err != nil {
		return err
	}
	defer series.Close()
	series.Archiving = s.archiver.Wanted()
	series.Chain = s.groups.ArchiveRound().Chain
	series.Emptied = s.emptied
	cluster, _, err := catalog.GetCluster(s.groups.ControlState())
	if err != nil {
		return err
	}
	series.Ancestors = backup.AncestorsOf(&cluster)
	if _, err := s.list(ctx, series); err != nil {
		return err
	}
	if !s.checked {
		s.logOtherClusters(ctx, series)
	}
	return use(series)
}

func (s *Scheduler) list(ctx context.Context, series *backup.Series) (backup.Contents, error) {
	found, err := series.Contents(ctx, time.Now().Add(maxFuture))
	if err != nil {
		return found, err
	}
	if found.Scheduled.Before(s.known.found) {
		s.log.Warn("the newest backup is gone from the location, or damaged", "began", s.known.found)
	}
	s.known.recordListing(found.Scheduled)
	s.extra = found.Extra
	s.archiver.NoteContents(found)
	err = s.chooseInterval(ctx, series, found)
	s.announce()
	return found, err
}

// logOtherClusters warns if the location holds backups of other clusters, unless it found the same clusters last time.
// Errors are only logged, because another cluster's unreadable folder must not fail this cluster's backup.
func (s *Scheduler) logOtherClusters(ctx context.Context, series *backup.Series) {
	s.checked = true
	others, err := series.OtherClusters(ctx)
	if err != nil {
		s.log.Debug("the location could not be searched for other clusters", "error", err)
		return
	}
	if len(others) > 0 && !slices.Equal(others, s.foreign) {
		text := "the location holds backups of other clusters, which this one never removes"
		if len(s.groups.Cluster.Restores) == 0 {
			text += "; if this cluster is empty because its data was lost, restore one of them"
		}
		s.log.Warn(text, "clusters", others)
	}
	s.foreign = others
}

// attempt takes a backup, unless a fresh check shows that another node is taking it or has already taken it.
func (s *Scheduler) attempt(ctx context.Context) error {
	// Announce this backup before asking the other nodes. If two nodes start at once, at least one then sees the other
	// and yields.
	s.running = true
	defer func() { s.running = false }()
	s.announce()
	if err := s.groups.Control.Refresh(ctx); err != nil {
		return fmt.Errorf("this node does not reach a majority of the cluster: %w", err)
	}
	others := s.fetchSchedules(ctx)
	s.known.recordReports(others)
	if !s.due() || !s.hasTurn(others) {
		return nil
	}
	return s.withSeries(ctx, func(series *backup.Series) error {
		if !s.due() {
			return nil
		}
		if nodes := s.precedingNodes(others); len(nodes) > 0 {
			s.log.Warn("this node steps in for nodes that did not begin a due backup; "+
				"check that all have the same backup-to and backup-every", "nodes", nodes)
		}
		return s.take(ctx, series)
	})
}

// take removes the remains of interrupted backups, takes a new backup, and prunes the old backups.
func (s *Scheduler) take(ctx context.Context, series *backup.Series) error {
	all, err := series.List(ctx)
	if err != nil {
		return err
	}
	tidyErr := series.Tidy(ctx, all)
	if tidyErr != nil && ctx.Err() == nil {
		s.log.Warn("what an interrupted backup left could not be removed", "error", tidyErr)
	}
	extra := !s.dueBySchedule()
	if extra {
		s.log.Info("the log archive needs a new base")
	}
	s.log.Info("a scheduled backup begins")
	m, location, err := series.Take(ctx, s.source, backup.TakeOptions{
		CreatedBy: "sealane " + s.proc.Version, BytesPerSecond: bytesPerSecond, Progress: s.progress(), Extra: extra,
		KeyInDataDir: func() bool { return config.KeyInDataDir(s.cfg) },
	})
	if err != nil {
		return err
	}
	// Check that a listing finds the new backup. Otherwise the backup would be repeated every minute, and no failure
	// would be reported.
	found, err := s.list(ctx, series)
	if err != nil {
		return err
	}
	if found.Scheduled.Before(m.Began) && found.Extra.Before(m.Began) {
		return fmt.Errorf("%s was written but cannot be read back; `sealane backup list` says why", location)
	}
	s.backoff = 0
	s.dueSince = time.Time{}
	s.announce()
	s.log.Info("a scheduled backup is complete", "location", location, "took", m.Finished.Sub(m.Began))
	s.retryAt = time.Now().Add(min(m.Finished.Sub(m.Began)/4, longestRest))
	if s.followsArchive(found) {
		series.Reach = time.Duration(s.cfg.BackupKeep-1) * day // as far back as that many daily backups go
	}
	pruneErr := s.prune(ctx, series, location)
	if err := cmp.Or(pruneErr, tidyErr); err != nil && ctx.Err() == nil {
		s.failures.Add(1)
		s.removalFailure.Store(&removalFailure{err: err, backup: unixNanos(found.Scheduled)})
	}
	s.logOtherClusters(ctx, series)
	return nil
}

func (s *Scheduler) prune(ctx context.Context, series *backup.Series, latest string) error {
	removed, err := series.Prune(ctx, s.cfg.BackupKeep, latest)
	for _, old := range removed {
		s.log.Info("an old backup was removed", "location", old)
	}
	if err != nil && ctx.Err() == nil {
		s.log.Warn("old backups could not be removed", "error", err)
	}
	return err
}

// retryLogger returns a callback that logs the errors after which the S3 client retries, at most once in ten seconds.
func (s *Scheduler) retryLogger() func(error) {
	var logged time.Time
	return func(err error) {
		if time.Since(logged) >= 10*time.Second {
			logged = time.Now()
			s.log.Warn("waiting for the backup location, trying again", "error", err, wait.Notice)
		}
	}
}

// progress returns a callback that logs a running backup's progress once a minute.
func (s *Scheduler) progress() func(backup.Progress) {
	logged := time.Now()
	return func(p backup.Progress) {
		if time.Since(logged) >= time.Minute {
			logged = time.Now()
			s.log.Info("a scheduled backup is under way", "file", p.File, "bytes", p.Done, "of", p.Total)
		}
	}
}
