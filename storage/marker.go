package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/cockroachdb/pebble/v2"
)

// ErrSnapshotOlder means that a marker was to be replaced by an older one, as happens when an install overlaps a local
// snapshot (see hashicorp/raft#248). The newer one stays; the caller drops its own.
var ErrSnapshotOlder = errors.New("storage: snapshot is older than the newest one")

// MaxConfigurationBytes bounds the configuration in a marker.
const MaxConfigurationBytes = 1 << 20

// SnapshotMarker is the metadata of a Raft snapshot. A snapshot needs no data of its own, because the state is on disk
// already.
type SnapshotMarker struct {
	Index              uint64 // index of the last entry that the snapshot holds; not 0
	Term               uint64 // term of that entry
	Configuration      []byte // the group's encoded membership, which this package does not read
	ConfigurationIndex uint64
}

// A marker's value, version 1: version byte, CRC32C (little endian) of the group as u32be and of what follows, then
// index, term, configuration index (u64be each), configuration.
const (
	markerVersion = 1
	markerHeader  = 1 + 4 + 3*8
)

func encodeMarker(group uint32, m SnapshotMarker) []byte {
	v := make([]byte, crcFrom, markerHeader+len(m.Configuration))
	v[0] = markerVersion
	v = binary.BigEndian.AppendUint64(v, m.Index)
	v = binary.BigEndian.AppendUint64(v, m.Term)
	v = binary.BigEndian.AppendUint64(v, m.ConfigurationIndex)
	v = append(v, m.Configuration...)
	binary.LittleEndian.PutUint32(v[crcOffset:], markerSum(group, v[crcFrom:]))
	return v
}

func markerSum(group uint32, rest []byte) uint32 {
	return crc32.Update(crc32.Checksum(binary.BigEndian.AppendUint32(nil, group), castagnoli), castagnoli, rest)
}

func decodeMarker(group uint32, v []byte) (SnapshotMarker, error) {
	if len(v) < markerHeader || v[0] != markerVersion {
		return SnapshotMarker{}, fmt.Errorf(
			"%w: snapshot marker of group %d: %d bytes, want at least %d with version %d", ErrCorrupt,
			group, len(v), markerHeader, markerVersion)
	}
	if got, want := markerSum(group, v[crcFrom:]), binary.LittleEndian.Uint32(v[crcOffset:]); got != want {
		return SnapshotMarker{}, fmt.Errorf("%w: snapshot marker of group %d: checksum %08x, want %08x", ErrCorrupt,
			group, got, want)
	}
	return SnapshotMarker{
		Index:              binary.BigEndian.Uint64(v[5:]),
		Term:               binary.BigEndian.Uint64(v[13:]),
		ConfigurationIndex: binary.BigEndian.Uint64(v[21:]),
		Configuration:      append([]byte(nil), v[markerHeader:]...),
	}, nil
}

func readMarker(r pebble.Reader, group uint32) (SnapshotMarker, bool, error) {
	v, found, err := getCopy(r, groupKey(kindMarker, group))
	if err != nil || !found {
		return SnapshotMarker{}, false, err
	}
	m, err := decodeMarker(group, v)
	return m, err == nil, err
}

func checkMarker(group uint32, m SnapshotMarker) error {
	if m.Index == 0 {
		return fmt.Errorf("storage: snapshot marker of group %d has index 0", group)
	}
	if len(m.Configuration) > MaxConfigurationBytes {
		return fmt.Errorf("%w: snapshot marker of group %d: configuration has %d bytes, limit MaxConfigurationBytes %d",
			ErrTooLarge, group, len(m.Configuration), MaxConfigurationBytes)
	}
	return nil
}

// refuseOlder returns ErrSnapshotOlder if m is older than the stored snapshot marker.
func (l *RaftLog) refuseOlder(m SnapshotMarker) error {
	l.mu.RLock()
	have := l.marker
	l.mu.RUnlock()
	offered := entryID{index: m.Index, term: m.Term}
	if offered.before(have) {
		return fmt.Errorf("%w: group %d has index %d term %d, refused index %d term %d", ErrSnapshotOlder, l.group,
			have.index, have.term, m.Index, m.Term)
	}
	return nil
}

// SaveSnapshotMarker durably stores the marker of a group's newest snapshot. Saving the same marker again is allowed;
// an older marker gives ErrSnapshotOlder.
func (s *Store) SaveSnapshotMarker(group uint32, m SnapshotMarker) error {
	if err := checkMarker(group, m); err != nil {
		return err
	}
	l, err := s.RaftLog(group)
	if err != nil {
		return err
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.refuseOlder(m); err != nil {
		return err
	}
	b := engineOf(s).log.NewBatch()
	if err := b.Set(groupKey(kindMarker, group), encodeMarker(group, m), nil); err != nil {
		return err
	}
	if err := commitLog(s, group, b, true); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marker = entryID{index: m.Index, term: m.Term}
	return nil
}

// LoadSnapshotMarker returns a group's newest snapshot marker; ok is false if the group has none. A damaged marker
// gives ErrCorrupt.
func (s *Store) LoadSnapshotMarker(group uint32) (m SnapshotMarker, ok bool, err error) {
	if err := s.enter(); err != nil {
		return SnapshotMarker{}, false, err
	}
	defer s.users.leave()
	return readMarker(engineOf(s).log, group)
}
