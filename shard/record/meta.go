package record

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

// ShardMeta is the shard's own record.
type ShardMeta struct {
	Clock     policy.Time // shard clock
	NextLane  LaneID
	Submitted uint64 // messages ever accepted
	// Contradictions counts evidence that contradicted an earlier decision.
	Contradictions uint64

	Version    uint32 // apply version; 0 until it is first raised
	Partitions uint32 // how many were ever created

	Epoch        uint64 // the erasure epoch of the last EraseDefinitions or Reencrypt
	ErasureMarks uint64 // how many are stored, so that a Relay can usually skip the search for them

	HiddenUntil policy.Time // when the last idempotency key of an erased submit expires. From apply version 14.

	Reset  ClockReset
	Pauses Pauses

	// StableIDsAfter is the log index at which the shard was raised to apply version 14, or 0.
	StableIDsAfter uint64
	Holds          ShardHolds

	// Withdrawn has the highest values of all withdrawals, so that newer events and messages need not be compared with
	// them. From apply version 15.
	Withdrawn struct {
		Began policy.Time
		Index uint64
	}
}

// HasStableID reports whether a message that was accepted at a log index keeps its webhook ID in a replay, unless its
// destination says otherwise. Earlier messages have the generation in their IDs, which an upgrade must not change.
func HasStableID(m *ShardMeta, acceptedIndex uint64) bool {
	return m.StableIDsAfter != 0 && acceptedIndex > m.StableIDsAfter
}

// ReadMeta reads the shard's own record; an empty shard has a zero clock.
func ReadMeta(r Reader) (ShardMeta, error) {
	b, ok, err := r.Get(MetaKey(nil))
	if err != nil || !ok {
		return ShardMeta{NextLane: 1}, err
	}
	return DecodeMeta(b)
}

// ApplyVersion returns the version of the rules by which the shard applies its next command. A state that stores none,
// such as an empty one, is at version 7.
func ApplyVersion(r Reader) (uint32, error) {
	meta, err := ReadMeta(r)
	if err != nil {
		return 0, err
	}
	return uint32(VersionOf(&meta)), nil
}

// VersionOf returns the apply version that a shard's record stands for.
func VersionOf(m *ShardMeta) rules.Version { return rules.Stored(m.Version) }

// ErrUnsupportedVersion stops a shard whose log or state names an apply version that is newer than this build.
var ErrUnsupportedVersion = errors.New("shard: unsupported apply version")

// CheckSupported returns ErrUnsupportedVersion for an apply version that is newer than this build.
func CheckSupported(version uint32) error {
	if rules.Version(version) > rules.Newest {
		return fmt.Errorf("%w %d: this build supports %d to %d",
			ErrUnsupportedVersion, version, rules.Oldest, rules.Newest)
	}
	return nil
}

func EncodeMeta(space []byte, m *ShardMeta) []byte {
	e := NewRecordIn(space, 48)
	e.optionalUint(tagApplyVersion, uint64(m.Version))
	e.Time(m.Clock)
	e.U32(uint32(m.NextLane))
	e.Uint(m.Submitted)
	e.Uint(m.Contradictions)
	e.optionalUint(tagPartitions, uint64(m.Partitions))
	e.optionalUint(tagErasureEpoch, m.Epoch)
	e.optionalUint(tagErasedEntries, m.ErasureMarks)
	e.clockReset(&m.Reset)
	e.optionalUint(tagPauseRevision, m.Pauses.Revision)
	e.optionalUint(tagPauseCount, m.Pauses.Count)
	e.optionalUint(tagPauseLifted, uint64(m.Pauses.LiftedAt))
	e.optionalUint(tagStableIDsAfter, m.StableIDsAfter)
	e.shardHolds(&m.Holds)
	e.optionalUint(tagErased, uint64(m.HiddenUntil))
	e.optionalUints(tagWithdrawals, uint64(m.Withdrawn.Began), m.Withdrawn.Index)
	return e.B
}

func DecodeMeta(b []byte) (ShardMeta, error) {
	d := OpenRecord("meta", b)
	// The version comes first, so that a state of a newer build is reported as such and not as corrupt.
	version := uint32(d.optionalUint(tagApplyVersion, maxUint32))
	if err := CheckSupported(version); err != nil {
		return ShardMeta{}, err
	}
	m := ShardMeta{
		Clock:          d.Time(),
		NextLane:       LaneID(d.U32()),
		Submitted:      d.Uint(),
		Contradictions: d.Uint(),
	}
	m.Version = version
	m.Partitions = uint32(d.optionalUint(tagPartitions, maxUint32))
	m.Epoch = d.optionalUint(tagErasureEpoch, maxUint64)
	m.ErasureMarks = d.optionalUint(tagErasedEntries, maxUint64)
	m.Reset = d.clockReset()
	m.Pauses = Pauses{
		Revision: d.optionalUint(tagPauseRevision, maxUint64),
		Count:    d.optionalUint(tagPauseCount, maxUint64),
		LiftedAt: policy.Time(d.optionalUint(tagPauseLifted, uint64(policy.MaxTime))),
	}
	m.StableIDsAfter = d.optionalUint(tagStableIDsAfter, maxUint64)
	m.Holds = d.shardHolds()
	m.HiddenUntil = policy.Time(d.optionalUint(tagErased, uint64(policy.MaxTime)))
	var began uint64
	d.optionalUints(tagWithdrawals, &began, &m.Withdrawn.Index)
	m.Withdrawn.Began = policy.Time(began)
	return m, d.Finish()
}
