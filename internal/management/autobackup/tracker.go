package autobackup

import (
	"maps"
	"time"
)

const (
	// maxFuture is how far in the future a backup may be dated and still count. A backup dated by a wrong clock must
	// not postpone the next backup.
	maxFuture = time.Minute
	// relistEvery is how often the backup location is listed again. It bounds how long a deleted backup still counts as
	// the newest.
	relistEvery = time.Minute
	// rememberFor is how long the last report of an unreachable node stays valid, so that restarting that node does not
	// cause an extra backup.
	rememberFor = 5 * time.Minute
)

// backupTracker tracks when the cluster's newest good backup began.
//
// The backup location is the source of truth. A node reports only backups that it has found there itself, so the time
// of a deleted backup cannot survive by being passed from node to node. With S3, all nodes see the same bucket, and a
// peer's report only triggers a new listing. A directory may be private to each node, so there a node also trusts the
// reports of nodes with lower IDs, which precede it in taking backups. The node whose turn it is trusts only its own
// listing.
type backupTracker struct {
	self   string
	shared bool // the location is in S3, so all nodes that name it see the same backups

	found    time.Time // when the newest good backup in the location began
	listedAt time.Time // zero if the location should be listed now
	reports  map[string]peerReport
}

// peerReport is the backup state that another node reported last.
type peerReport struct {
	found   int64 // start of its newest backup, in Unix nanoseconds; 0 if it has none
	failing bool
	at      time.Time
}

// recordListing records the start time of the newest backup that a listing of the location has found.
func (k *backupTracker) recordListing(began time.Time) {
	k.found = began
	k.listedAt = time.Now()
}

func (k *backupTracker) shouldList() bool { return time.Since(k.listedAt) >= relistEvery }

// recordReports stores the other nodes' reports, and forgets reports older than rememberFor. If a node reports a
// different newest backup than before, the location is listed again.
func (k *backupTracker) recordReports(others schedules) {
	for node, other := range others {
		if other.GetNewestUnixNanos() != k.reports[node].found {
			k.listedAt = time.Time{}
		}
		k.reports[node] = peerReport{found: other.GetNewestUnixNanos(), failing: other.GetFailing(), at: time.Now()}
	}
	maps.DeleteFunc(k.reports, func(_ string, w peerReport) bool { return time.Since(w.at) > rememberFor })
}

// newest returns when the newest good backup began, or zero.
func (k *backupTracker) newest() (newest time.Time) {
	consider := func(began time.Time) {
		if began.After(newest) && time.Until(began) <= maxFuture {
			newest = began
		}
	}
	consider(k.found)
	for node, w := range k.reports {
		if !k.shared && node < k.self && !w.failing && w.found != 0 {
			consider(time.Unix(0, w.found))
		}
	}
	return newest
}
