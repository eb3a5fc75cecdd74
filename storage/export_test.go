package storage

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/test/support/testcheck"
)

var must = testcheck.NoError

// OverwriteEntry changes the stored bytes of one entry behind the store's back; nil removes it. Pebble's checksums are right afterwards:
// only ours can notice.
func OverwriteEntry(t *testing.T, fs vfs.FS, dir string, group uint32, index uint64, change func([]byte) []byte) {
	t.Helper()
	Overwrite(t, fs, fs.PathJoin(dir, logName), entryKey(group, index), change)
}

// Overwrite changes one key of a Pebble database.
func Overwrite(t *testing.T, fs vfs.FS, path string, key []byte, change func([]byte) []byte) {
	t.Helper()
	db, err := pebble.Open(path, &pebble.Options{FS: fs, FormatMajorVersion: formatMajor, Logger: silentLogger{}})
	must(t, err)
	value, _, err := getCopy(db, key)
	must(t, err)
	if value = change(value); value == nil {
		err = db.Delete(key, pebble.Sync)
	} else {
		err = db.Set(key, value, pebble.Sync)
	}
	must(t, err)
	must(t, db.Flush())
	must(t, db.Close())
}

// StateKey returns a key as the state instance stores it. Without a key it returns that of the applied index.
func StateKey(group uint32, key string) []byte { return append(groupKey(kindGroup, group), key...) }

// MarkerKey and SentinelKey return keys of the log instance.
func MarkerKey(group uint32) []byte   { return groupKey(kindMarker, group) }
func SentinelKey(group uint32) []byte { return groupKey(kindSentinel, group) }

// SetTableBytes sets how large an export makes a table.
func (s *Store) SetTableBytes(n uint64) { s.spool.tableBytes = n }

// DecodePending and DecodeHeader decode and encode again what they accept.
func DecodePending(group uint32, v []byte) ([]byte, error) {
	p, err := decodePending(group, v)
	if err != nil {
		return nil, err
	}
	return encodePending(group, p), nil
}

// DecodeHeader returns the header as it would be written.
func DecodeHeader(v []byte, group uint32) ([]byte, error) {
	h, err := decodeHeader(v, group)
	if err != nil {
		return nil, err
	}
	return h.encode(), nil
}

// SpoolNames lists the spool directory, which holds states in transit.
func (s *Store) SpoolNames(t testing.TB) []string {
	t.Helper()
	names, err := s.opts.fs().List(s.spoolDir())
	if err != nil && !isNotExist(err) {
		t.Fatal(err)
	}
	return names
}

// SomePending is an encoded intent.
func SomePending(group uint32) []byte {
	return encodePending(group, pendingInstall{spool: 3, applied: 40, marker: SnapshotMarker{Index: 38, Term: 2, Configuration: []byte("c"), ConfigurationIndex: 5}})
}

// ProvesAbsent reports whether the write cache finds a key absent without an ordinary read.
func (b *Batch) ProvesAbsent(key []byte) bool { return cacheOf(b.state).ProvesAbsent(key) }

// StateListener returns a listener like the one that Pebble reports the state's background work to.
func (s *Store) StateListener() pebble.EventListener { return newListener(s, stateName) }

// CompactState merges all of the state into the last level.
func (s *Store) CompactState(t testing.TB) {
	t.Helper()
	must(t, engineOf(s).state.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
}

// AgeKept makes the kept copies older.
func (s *Store) AgeKept(t testing.TB, by time.Duration) {
	t.Helper()
	must(t, s.ageKept(by))
}

func (o *Options) SetRingEntries(n int)                    { o.ringEntries = n }
func (o *Options) SetLogWriteDeadline(d time.Duration)     { o.logWriteDeadline = d }
func (o *Options) SetBackgroundErrorLimit(d time.Duration) { o.backgroundErrorLimit = d }
