package vitals

import (
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/phrase/wording"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// A disk is slow if most of its last syncSamples samples are slowSync or longer. A sample is the slowest write
	// within one second, so a single stall is not enough. A slow disk is this node's fault if it is also slowerBy times
	// slower than the median of the peers.
	syncSamples = 9
	slowSync    = 300 * time.Millisecond
	slowerBy    = 4
	// FrozenAfter is how long a write of the log may hang before the disk counts as frozen.
	FrozenAfter = 2 * time.Second
	// maxMissing bounds how many missing secrets the vitals list. A list of this length may be truncated.
	maxMissing = 32
)

// syncTimes is a ring of the latest latency samples of Raft log writes.
type syncTimes struct {
	samples [syncSamples]time.Duration
	count   int
}

func (s *syncTimes) add(d time.Duration) {
	s.samples[s.count%syncSamples] = d
	s.count++
}

func (s *syncTimes) typical() time.Duration {
	sorted := s.samples
	slices.Sort(sorted[:])
	return sorted[syncSamples/2]
}

// inDoubt reports whether any recent sample was slow. The disk is then probed even while idle, to confirm the fault or
// to clear it.
func (s *syncTimes) inDoubt() bool { return slices.Max(s.samples[:]) >= slowSync }

// diskFault returns a fault if this node's disk is slow, and either the other nodes' disks are much faster or all of
// them are slow too. If no other node has reported, all disks count as slow.
func diskFault(self string, own time.Duration, others map[string]peerReport) *peerv1.Fault {
	if own < slowSync {
		return nil
	}
	var theirs []time.Duration
	for _, w := range others {
		theirs = append(theirs, time.Duration(w.GetSyncMicros())*time.Microsecond)
	}
	slices.Sort(theirs)
	own = own.Round(10 * time.Millisecond)
	if len(theirs) > 0 {
		if typical := theirs[(len(theirs)-1)/2]; own >= slowerBy*typical {
			return finding.Fault(finding.DiskSlow, "the disk of node %s takes %s to sync, and those of others %s",
				self, own, typical.Round(time.Millisecond))
		}
	}
	if len(theirs) == 0 || theirs[0] >= slowSync {
		return finding.Fault(finding.AllDisksSlow, "no node syncs its disk in less than %s", slowSync)
	}
	return nil
}

// MissingSecret is a key or secret that a stored definition uses, and that this node does not have.
type MissingSecret struct {
	ID    string // identifies the key or secret, in the same way on every node
	IsKey bool
	What  string // for a person, such as "the cluster key 1f2e3d4c, which default/billing uses"
}

// Hash returns the short hash that represents the ID of a key or secret in the vitals.
func Hash(id string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(id))
	return h.Sum32()
}

// secretFault returns a fault for the first secret that this node is missing and another node has. A cluster key that
// all nodes are missing is reported as a fault of the cluster. Any other secret that all nodes are missing is a mistake
// in one definition, and is reported by that definition's lane instead.
func secretFault(self string, missing []MissingSecret, others map[string]peerReport) (fault *peerv1.Fault) {
	for _, secret := range missing {
		for _, w := range others {
			if len(w.GetLacks()) < maxMissing && !slices.Contains(w.GetLacks(), Hash(secret.ID)) {
				return finding.Fault(finding.SecretMissing, "node %s lacks %s", self, secret.What)
			}
		}
		if secret.IsKey && fault == nil {
			fault = finding.Fault(finding.ClusterKeyMissing, "no node has %s", secret.What)
		}
	}
	return fault
}

// settingsFault returns a fault that names the settings which another node has and this node lacks. It is only a
// warning, since the nodes differ during every rolling change of a setting.
func settingsFault(self string, own []string, others map[string]peerReport) *peerv1.Fault {
	const maxNamed = 3
	isOwn := func(setting string) bool { return slices.Contains(own, setting) }
	for _, node := range slices.Sorted(maps.Keys(others)) {
		lacking := slices.DeleteFunc(slices.Clone(others[node].GetSettings()), isOwn)
		if len(lacking) == 0 {
			continue
		}
		noun := "settings"
		if len(lacking) == 1 {
			noun = "setting"
		}
		return finding.Fault(finding.SettingsDiffer, "node %s lacks the %s %s, which node %s has",
			self, noun, wording.List(lacking, maxNamed), node)
	}
	return nil
}
