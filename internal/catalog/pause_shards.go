package catalog

import (
	"slices"

	"github.com/sealane/sealane/shard/record"
)

// A shard that has failed, or has no leader, takes no pause. It must not hold up the namespaces that do not use it. So
// ReachPauses names the shards that are behind, and completes the operations of the other namespaces. Should such a
// namespace get a definition in a shard that is behind, the install waits for as long as MayLackPause reports true.

// keyPauseChange is the first byte of the state keys that list the changes after Pauses.Reached:
// Pauses.Version, namespace -> nothing.
const keyPauseChange byte = 0x63

// delayed reports whether the pause of a namespace, or with an empty name that of the cluster, needs a shard that is
// behind.
func (p *Pauses) delayed(r Reader, namespace string) (bool, error) {
	if len(p.Behind) == 0 {
		return false, nil
	}
	used, known, err := NamespaceShards(r, namespace)
	behind := slices.ContainsFunc(used, func(shard uint16) bool { return slices.Contains(p.Behind, uint32(shard)) })
	return behind || !known || namespace == "", err
}

// MayLackPause reports whether a namespace must send nothing, and a shard may not know that.
func MayLackPause(r Reader, shard uint16, namespace string) (bool, error) {
	p, err := GetPause(r, namespace)
	if err != nil || !p.Stops() {
		return false, err
	}
	cluster, _, err := GetCluster(r)
	return slices.Contains(cluster.Pauses.Behind, uint32(shard)), err
}

// ChangedPauses returns the present Pause of each namespace whose record has changed after a Pauses.Version. The result
// is complete if that version is not below Pauses.Reached, and was read at apply version 14 or later.
func ChangedPauses(r Reader, after uint64) (changed []Pause, err error) {
	names, err := suffixes(r, sequenceKey(keyPauseChange, after+1), []byte{keyPauseChange + 1}, record.NoLimit)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		p, err := GetPause(r, name)
		if err != nil {
			return nil, err
		}
		changed = append(changed, p)
	}
	return changed, nil
}

// forgetPauseChanges removes the changes after one version and up to another from the list.
func forgetPauseChanges(st State, after, through uint64) error {
	if after == through {
		return nil
	}
	return clearRange(st, sequenceKey(keyPauseChange, after+1), sequenceKey(keyPauseChange, through+1))
}
