package host

import (
	"bytes"
	"fmt"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// installedVersion reads a version of a lane's destination. It returns a ConnectError if the version has been
// removed, which means that the store is ahead of the work that named the version. Any other error has failed the Host.
func (h *Host) installedVersion(l *laneState, version uint64) (record.Destination, error) {
	namespace, name := l.name.Namespace, l.name.Destination
	d, ok, err := record.GetDestination(h.opt.Store.Reader(), namespace, name, version)
	if h.fails(err) {
		return d, err
	}
	if ok {
		return d, nil
	}
	removed, err := query.IsOldVersion(h.opt.Store.Reader(), namespace, name, version)
	if h.fails(err) {
		return d, err
	}
	if removed {
		return d, &delivery.ConnectError{
			Class:  "NOT_INSTALLED",
			Detail: "the version was removed with its last message",
			Local:  true,
		}
	}
	err = fmt.Errorf("%w: %s/%s version %d is pinned but not installed", record.ErrCorrupt, namespace, name, version)
	h.fail(err)
	return d, err
}

// credentialsVersion returns the version whose credentials are used for the messages of a pinned version, so that
// waiting messages benefit from a rotated secret. That is the newest version that sends to the same place. The result
// is 0 if the pinned version uses its own credentials, for example because the newest version specifies its target in
// the same way.
func (h *Host) credentialsVersion(l *laneState, pinned uint64) (uint64, error) {
	if pinned == 0 || pinned >= l.newest {
		return 0, nil
	}
	version, known := l.credentialVersions[pinned]
	if known {
		return version, nil
	}
	d, err := h.installedVersion(l, pinned)
	if err != nil {
		return 0, err
	}
	newest, err := query.NewestOfTarget(h.opt.Store.Reader(), &d)
	if h.fails(err) {
		return 0, err
	}
	if !bytes.Equal(newest.Target, d.Target) {
		version = newest.Version
	}
	if l.credentialVersions == nil {
		l.credentialVersions = map[uint64]uint64{}
	}
	l.credentialVersions[pinned] = version
	return version, nil
}

// continueWake proposes the next LaneWake for a target whose messages have waited for new credentials or a repair.
// Each LaneWake makes one page of those messages due. The log's answer reloads the lane, which calls continueWake
// again. If a backoff interrupts that chain, evictIdle restarts it.
func (h *Host) continueWake(t *target) {
	if t.waking && !t.dropped && !t.eventPending && t.notBefore <= h.mono {
		h.laneEvent(t, command.LaneWake, "", "")
		h.turnAgain = true
	}
}
