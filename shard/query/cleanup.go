package query

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// PinnedByBackup reports whether a backup suspends the erasure of definitions. A backup reads the control group last,
// and the control group must then still know every definition that the backup found in a shard.
func PinnedByBackup(r record.Reader, now policy.Time) (bool, error) {
	until, err := PinnedUntil(r)
	return until > now, err
}

// OldestPayload returns when the first message that DropPayloads has not examined in a lane was delivered.
func OldestPayload(r record.Reader, l *record.LaneRecord) (at policy.Time, found bool, err error) {
	prefix := record.TerminalPrefix(l.ID, record.StateDelivered)
	lower := append(append(record.KeyBuilder(nil), prefix...), l.PayloadsThrough...)
	err = r.Scan(append(lower, 0), record.PrefixEnd(prefix), false, func(k, _ []byte) (bool, error) {
		if len(k) != len(prefix)+record.TerminalPlaceLen {
			return false, fmt.Errorf("%w: terminal key of %d bytes", record.ErrCorrupt, len(k))
		}
		at = record.TimeFromOrdered(record.Uint64At(k[len(prefix):]))
		found = true
		return false, nil
	})
	return at, found, err
}

// OldVersions lists the old versions of a definition that a shard has, oldest first. Every version up to last that is
// not listed is gone from the shard for good.
func OldVersions(r record.Reader, namespace, name string) (kept []uint64, last uint64, err error) {
	newest, _, err := record.NewestVersion(r, nil, namespace, name)
	if err != nil {
		return nil, 0, err
	}
	last = policy.LastOldVersion(newest)
	err = r.Scan(record.DestinationKey(namespace, name, 0), record.DestinationKey(namespace, name, last+1), false,
		func(k, _ []byte) (bool, error) {
			kept = append(kept, record.Uint64At(k[len(k)-8:]))
			return true, nil
		})
	return kept, last, err
}

// IsOldVersion reports whether a version is old in a shard, so that it may have been removed and cannot be installed.
func IsOldVersion(r record.Reader, namespace, name string, version uint64) (bool, error) {
	newest, _, err := record.NewestVersion(r, nil, namespace, name)
	return version <= policy.LastOldVersion(newest), err
}

// VersionPlan is what can be removed of a definition's old versions.
type VersionPlan struct {
	command.RemoveVersions
	Read int // how many messages and lease records were read to make the plan
}

// PlanVersions finds up to MaxRemovedRecords old versions that no kept message is pinned to, was sent under, or takes
// its credentials from. r must not change meanwhile. If there are old versions, it reads all of the definition's
// messages.
func PlanVersions(r record.Reader, namespace, name string) (VersionPlan, error) {
	plan := VersionPlan{Namespace: namespace, Name: name}
	old, _, err := OldVersions(r, namespace, name)
	if err != nil || len(old) == 0 {
		return plan, err
	}
	meta, err := record.ReadMeta(r)
	if err != nil {
		return plan, err
	}
	uses := versionUses{r: r, pinned: map[uint64]bool{}, used: map[uint64]bool{}}
	if err := uses.readMessages(namespace, name); err != nil {
		return plan, err
	}
	if err := uses.addCredentials(namespace, name); err != nil {
		return plan, err
	}
	unused := slices.DeleteFunc(old, func(v uint64) bool { return uses.pinned[v] || uses.used[v] })
	plan.Versions = unused[:min(len(unused), command.MaxRemovedRecords)]
	plan.Epoch = meta.Epoch
	plan.Read = uses.read
	return plan, nil
}

// versionUses collects the versions that a definition's messages refer to.
type versionUses struct {
	r      record.Reader
	pinned map[uint64]bool // by a generation
	used   map[uint64]bool // by an attempt, or for the credentials of a pinned version
	read   int
}

func (u *versionUses) readMessages(namespace, name string) error {
	lanes, err := OwnLaneIDs(u.r, namespace, name)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		prefix := record.LaneMessagePrefix(l)
		err := u.r.Scan(prefix, record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
			id, err := record.IDFromTail(k[len(prefix):], v)
			if err != nil {
				return false, err
			}
			return true, u.readMessage(id)
		})
		if err != nil {
			return err
		}
		records := record.LeaseRecordPrefix(l)
		err = record.ScanLeaseRecords(u.r, records, record.PrefixEnd(records), false,
			func(rec *record.LeaseRecord) (bool, error) {
				u.pinned[rec.Version] = true
				u.read++
				return true, nil
			})
		if err != nil {
			return err
		}
	}
	return nil
}

func (u *versionUses) readMessage(id record.MessageID) error {
	u.read++
	m, err := GetMessage(u.r, id, false)
	if err != nil {
		return err
	}
	if m == nil {
		return fmt.Errorf("%w: %s is listed in its lane and missing", record.ErrCorrupt, id)
	}
	for _, g := range m.Generations {
		u.pinned[g.Generation.DestinationVersion] = true
		for _, a := range g.Attempts {
			u.used[a.Version] = true
			u.used[a.CredentialsVersion] = true
		}
	}
	return nil
}

// addCredentials marks NewestOfTarget of every pinned version as used, in one pass from the newest version
// down.
func (u *versionUses) addCredentials(namespace, name string) error {
	type target struct{ adapter, key string }
	newest := map[target]uint64{}
	prefix := record.NewKey(record.KeyDestination).Text(namespace).Text(name)
	return u.r.Scan(prefix, record.PrefixEnd(prefix), true, func(_, b []byte) (bool, error) {
		d, err := record.DecodeDestination(b)
		if err != nil {
			return false, err
		}
		to := target{d.Adapter, d.TargetKey}
		if newest[to] == 0 && !d.Deleted {
			newest[to] = d.Version
		}
		if u.pinned[d.Version] {
			u.used[newest[to]] = true
		}
		return true, nil
	})
}

// NewestOfTarget returns the newest installed version that sends to the same place as d, which may be d itself.
func NewestOfTarget(r record.Reader, d *record.Destination) (*record.Destination, error) {
	newest := d
	lower := record.DestinationKey(d.Namespace, d.Name, d.Version+1)
	upper := record.DestinationKey(d.Namespace, d.Name, 1<<64-1)
	err := r.Scan(lower, upper, true, func(_, b []byte) (bool, error) {
		v, err := record.DecodeDestination(b)
		if err != nil {
			return false, err
		}
		if SuppliesCredentials(v, d) {
			newest = v
		}
		return newest == d, nil
	})
	return newest, err
}

func SuppliesCredentials(d, to *record.Destination) bool {
	return d.Version > to.Version && !d.Deleted && d.Adapter == to.Adapter && d.TargetKey == to.TargetKey
}
