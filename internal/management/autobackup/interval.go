package autobackup

import (
	"cmp"
	"context"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/management/backup"
)

// Without backup-every, a backup is taken daily. But a large state changes little in a day, and the log archive already
// has that change. So its backup is put off by a day at a time, until replaying the archive would make a restore slow.
const (
	day         = 24 * time.Hour
	longestWait = 7 * day
	// largeBackup is the size from which that is worth the slower restore.
	largeBackup = 1 << 30
	// Replaying a byte of the archive takes about seven times as long as loading a byte of a backup. So with an archive
	// of 1/archiveShare of the backup, and a day's more, a restore takes less than three times as long as a fresh one.
	archiveShare = 5
	// roundBytes is added for each round, since fetching it takes time however little it holds.
	roundBytes = 16 << 10
	// archiveLag is how far the archive may be behind and still count as running.
	archiveLag = time.Hour
)

// postponement is what a node has decided about the backup after one that began at a time.
type postponement struct {
	after time.Time
	every time.Duration
	final bool // the archive has grown enough
}

// followsArchive reports whether the backups of a cluster with this newest backup may be further apart than a day.
func (s *Scheduler) followsArchive(found backup.Contents) bool {
	return s.cfg.BackupEvery == 0 && s.archiver.Wanted() &&
		found.Bytes >= cmp.Or(s.cfg.Seams.LargeBackupBytes, largeBackup)
}

// chooseInterval sets the time from the newest scheduled backup to the next.
func (s *Scheduler) chooseInterval(ctx context.Context, series *backup.Series, found backup.Contents) error {
	point := s.archiver.RecoveryPoint()
	unbroken := found.Base != archive.Name{} && found.Base.Chain == series.Chain &&
		point.GetContinuous() && point.GetAge().AsDuration() < archiveLag
	if !s.followsArchive(found) || !unbroken {
		s.every.Store(int64(s.shortestInterval()))
		return nil
	}
	p := &s.postponed
	if !p.after.Equal(found.Scheduled) {
		*p = postponement{after: found.Scheduled, every: day}
	}
	if age := time.Since(found.Scheduled); age >= p.every && p.every < longestWait && !p.final {
		rounds, bytes, err := series.Archive().SizeAfter(ctx, found.Base)
		if err != nil {
			return err
		}
		p.final = (bytes+rounds*roundBytes)*archiveShare >= found.Bytes
		p.every = min(age.Truncate(day), longestWait)
		if !p.final {
			p.every = min(p.every+day, longestWait)
		}
	}
	s.every.Store(int64(p.every))
	return nil
}

func (s *Scheduler) shortestInterval() time.Duration { return cmp.Or(s.cfg.BackupEvery, day) }

// interval returns the time from the newest scheduled backup to the next. It may be called from any goroutine.
func (s *Scheduler) interval() time.Duration { return time.Duration(s.every.Load()) }
