package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
)

// Series manages the scheduled backups of one cluster in one location. Each backup has its own folder, whose name holds
// the time and the cluster's incarnation. A Series changes no other folder, and in its own folders only the files of a
// backup and the rounds of the log archive that have expired.
//
// A series also has the extra backups that the log archive needs as bases after a gap. They neither shift the schedule
// nor evict a scheduled backup.
//
// Only one process may call Take or Tidy at a time. If two do, a backup can fail but no complete one is lost.
type Series struct {
	// Ancestors is written to each manifest, so that FindPoint prefers this cluster to the clusters that it replaced.
	Ancestors []Ancestor
	// Archiving means that the cluster writes a log archive. If not, Prune removes the archive with its last base.
	Archiving bool
	// Chain is that archive's newest chain, or 0. If the series has no base of it, Contents looks for one made by hand.
	Chain uint64
	// Reach, unless it is 0, ends what Prune keeps with the first backup that is so much older than the newest.
	Reach time.Duration
	// Emptied has the names of removed backups that a versioned bucket still lists, because they have delete markers.
	// The series adds to it, and makes no request for these. Pass it on from one Series to the next.
	Emptied map[string]bool

	folder      folder
	incarnation string
	shards      uint32
}

const scheduledTime = "20060102T150405.000Z"

// The folder of a backup in a series begins with one of these.
const (
	scheduledPrefix = "scheduled-"
	extraPrefix     = "extra-"
)

var scheduledName = regexp.MustCompile(`^(?:scheduled|extra)-(\d{8}T\d{6}\.\d{3}Z)-([0-9a-f]{16})$`)

// OpenSeries opens a cluster's series in a directory or at s3://bucket/prefix. Close the series after use.
func OpenSeries(location string, incarnation uint64, shards uint32) (*Series, error) {
	f, err := openFolder(location)
	if err != nil {
		return nil, err
	}
	id := fmt.Sprintf("%016x", incarnation)
	return &Series{Emptied: map[string]bool{}, folder: f, incarnation: id, shards: shards}, nil
}

// Archive returns the cluster's log archive in the location.
func (s *Series) Archive() *archive.Archive { return archive.In(s.folder, s.incarnation) }

// Close closes the connections.
func (s *Series) Close() { s.folder.Close() }

// List returns the series, oldest first.
func (s *Series) List(ctx context.Context) ([]Listed, error) {
	all, err := inspectChildren(ctx, s.folder, s.inUse)
	all = slices.DeleteFunc(all, s.foreign)
	if _, local := s.folder.(directory); local || len(all) == 0 {
		return all, err
	}
	newest := all[len(all)-1].Began.UTC().Format(scheduledTime)
	return slices.DeleteFunc(all, func(b Listed) bool {
		name := filepath.Base(b.Location)
		empty := b.Status == Unfinished && b.Began.IsZero()
		// A newer folder may only seem empty, in a listing that is out of date.
		if empty && scheduledName.FindStringSubmatch(name)[1] < newest {
			s.Emptied[name] = true
		}
		return empty
	}), err
}

func (s *Series) inUse(folder string) bool { return s.named(folder) && !s.Emptied[folder] }

func (s *Series) named(folder string) bool {
	name := scheduledName.FindStringSubmatch(folder)
	return name != nil && name[2] == s.incarnation
}

func (s *Series) foreign(b Listed) bool {
	return b.ID != "" && (!b.Scheduled || b.Incarnation != s.incarnation)
}

// Contents describes the newest complete backups of a series.
type Contents struct {
	// Scheduled and Extra are when the newest backup of each kind began, or zero.
	Scheduled, Extra time.Time
	// Bytes and Base are the size and the Manifest.Round of the scheduled one.
	Bytes int64
	Base  archive.Name
	// Round is the newest Manifest.Round of those two, or else that of a base of Series.Chain that was made by hand.
	Round string
	// OtherArchives are the incarnations of the other clusters that have a log archive in the location.
	OtherArchives []string
}

// Contents finds the newest complete backups that began no later than limit. It orders the folders by name and usually
// reads only one of each kind, so it is cheap enough to call often.
func (s *Series) Contents(ctx context.Context, limit time.Time) (c Contents, err error) {
	entries, err := s.folder.List(ctx)
	if err != nil {
		return c, err
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(b.Name, a.Name) })
	var round archive.Name
	for _, e := range entries {
		if cluster := archive.ClusterOf(e.Name); cluster != "" && cluster != s.incarnation {
			c.OtherArchives = append(c.OtherArchives, cluster)
		}
		began := &c.Scheduled
		if strings.HasPrefix(e.Name, extraPrefix) {
			began = &c.Extra
		}
		if !e.IsPrefix || !s.inUse(e.Name) || !began.IsZero() {
			continue
		}
		b := inspectChild(ctx, s.folder, e)
		if err := checkLocation(ctx, s.folder, b); err != nil {
			return Contents{}, err
		}
		if b.Status == Complete && !s.foreign(b) && !b.Began.After(limit) {
			*began = b.Began
			if began == &c.Scheduled {
				c.Bytes = b.Bytes
				c.Base = b.manifest.round()
			}
			round = slices.MaxFunc([]archive.Name{round, b.manifest.round()}, archive.Name.Compare)
		}
	}
	if round.Chain < s.Chain {
		byHand, err := inspectChildren(ctx, s.folder, isByHand)
		if err != nil {
			return Contents{}, err
		}
		for _, b := range byHand {
			if b.Status == Complete && b.Incarnation == s.incarnation && b.manifest.round().Chain == s.Chain {
				round = b.manifest.round()
			}
		}
	}
	c.Round = round.String()
	return c, nil
}

func isByHand(folder string) bool { return mayBeBackup(folder) && !scheduledName.MatchString(folder) }

// OtherClusters returns the incarnations of the other clusters that have finished backups in the location, sorted.
func (s *Series) OtherClusters(ctx context.Context) (others []string, err error) {
	all, err := inspectChildren(ctx, s.folder, func(name string) bool { return mayBeBackup(name) && !s.named(name) })
	for _, b := range all {
		if cluster := b.cluster(); b.Status != Unfinished && cluster != "" && cluster != s.incarnation {
			others = append(others, cluster)
		}
	}
	slices.Sort(others)
	return slices.Compact(others), err
}

// Take adds a backup, and returns its location.
func (s *Series) Take(ctx context.Context, from Exporter, o TakeOptions) (*Manifest, string, error) {
	kind := scheduledPrefix
	if o.Extra {
		kind = extraPrefix
	}
	f := s.folder.child(kind + time.Now().UTC().Format(scheduledTime) + "-" + s.incarnation)
	m, err := take(ctx, from, f, o, s)
	if err != nil {
		f.RemoveIfEmpty()
	}
	return m, f.Path(""), err
}

// Tidy removes the files of every backup in the list all that is unfinished, which means that it has no manifest. It
// continues after an error.
func (s *Series) Tidy(ctx context.Context, all []Listed) error {
	var errs []error
	for _, b := range all {
		if b.Status != Unfinished {
			continue
		}
		// Inspect the backup again. Its writer may only have been unreachable, and may have finished since the listing.
		now, _, err := inspect(ctx, b.folder)
		if err == nil && now.Status == Unfinished {
			err = s.removeFiles(ctx, b.folder)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Prune removes the finished backups that are older than the newest keep complete ones, and returns their locations.
// The backup at the location latest counts as the newest, even if another node's clock gave an older backup a later
// date. If that backup is not complete, nothing is removed. A damaged or unreadable backup does not count towards keep,
// and is removed by its age alone. Extra backups are counted apart, and also go once they are older than every
// scheduled backup that stays. The rounds of the log archive go once they are older than every base that stays.
func (s *Series) Prune(ctx context.Context, keep int, latest string) (removed []string, err error) {
	all, err := s.List(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(all, func(b Listed) bool { return b.Location == latest && b.Status == Complete })
	if at < 0 {
		return nil, fmt.Errorf("%s is not listed as complete, so no older backup was removed", latest)
	}
	var errs []error
	expired := expiredOf(all, keep, latest, s.reachesBack(all[at]))
	for _, b := range expired {
		// Remove the manifest first, so that an interrupted removal does not leave something that looks like a backup.
		err := b.folder.Remove(ctx, ManifestName)
		if err == nil {
			err = s.removeFiles(ctx, b.folder)
		}
		if err == nil {
			removed = append(removed, b.Location)
		}
		errs = append(errs, err)
	}
	left := slices.DeleteFunc(all, func(b Listed) bool { return slices.Contains(removed, b.Location) })
	return removed, errors.Join(append(errs, s.pruneArchive(ctx, left))...)
}

// reachesBack returns the time to which the kept backups must go back, or zero if only their number counts.
func (s *Series) reachesBack(latest Listed) time.Time {
	if s.Reach == 0 {
		return time.Time{}
	}
	return latest.Began.Add(-s.Reach)
}

// expiredOf returns the backups that Prune removes, newest first.
func expiredOf(all []Listed, keep int, latest string, backTo time.Time) (expired []Listed) {
	isExtra := func(location string) bool { return strings.HasPrefix(filepath.Base(location), extraPrefix) }
	kept := map[bool]int{isExtra(latest): 1} // by whether the backups are extra
	for _, b := range slices.Backward(all) {
		extra := isExtra(b.Location)
		switch {
		case b.Location == latest || b.Status == Unfinished || b.Status == OtherVersion:
		case kept[false] >= keep || kept[extra] >= keep:
			expired = append(expired, b)
		case b.Status == Complete:
			kept[extra]++
			if !extra && !b.Began.After(backTo) {
				kept[false] = keep
			}
		}
	}
	return expired
}

// pruneArchive removes the rounds of the log archive that are older than the round of each of the given backups.
func (s *Series) pruneArchive(ctx context.Context, backups []Listed) error {
	var bases []archive.Name
	for _, b := range backups {
		switch {
		case b.Status == Unreadable || b.Status == OtherVersion:
			return nil // this backup's round is unknown, so it may need any of them
		case b.manifest != nil && b.manifest.Round != "":
			bases = append(bases, b.manifest.round())
		}
	}
	rounds := s.Archive()
	newest, _, err := rounds.Newest(ctx)
	if err != nil || newest == (archive.Name{}) {
		return err
	}
	if s.Archiving {
		bases = append(bases, newest) // the writer continues from there
	} else {
		bases = append(bases, newest.Next())
	}
	return rounds.RemoveBefore(ctx, slices.MinFunc(bases, archive.Name.Compare))
}

// removeFiles empties a folder that has no manifest. Unfinished multipart uploads do not appear in a listing, so it
// removes every state file that could exist. It removes the unfinished manifest last, and only if the rest is gone,
// because a later Tidy finds the folder by that file.
func (s *Series) removeFiles(ctx context.Context, f folder) error {
	var failed error
	for group := range s.shards + 1 {
		if err := f.Remove(ctx, fileOf(group)); failed == nil {
			failed = err
		}
	}
	if failed != nil {
		return failed
	}
	if err := f.Remove(ctx, unfinishedName); err != nil {
		return err
	}
	f.RemoveIfEmpty()
	return nil
}
