package writecache

import (
	"bytes"
	"errors"
	"io"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/test/support/testcheck"
)

// testStore is a Store on a Pebble instance in memory, with small memtables. It stays open until the test ends.
type testStore struct {
	t      *testing.T
	db     *pebble.DB
	caches []*Cache
}

func newTestStore(t *testing.T) *testStore {
	o := &pebble.Options{FS: vfs.NewMem(), DisableWAL: true, MemTableSize: 256 << 10, L0StopWritesThreshold: 1000}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	db, err := pebble.Open("", o)
	must(t, err)
	s := &testStore{t: t, db: db}
	t.Cleanup(func() {
		s.dropViews()
		must(t, db.Close()) // fails if an iterator was left open
	})
	return s
}

func (s *testStore) Enter() error              { return nil }
func (s *testStore) Leave()                    {}
func (s *testStore) Track(io.Closer)           {}
func (s *testStore) Release(h io.Closer) error { return h.Close() }
func (s *testStore) Failed() error             { return nil }
func (s *testStore) Fail(cause error) error    { return cause }
func (s *testStore) LastingLimit() int         { return math.MaxInt }
func (s *testStore) Limit() int                { return math.MaxInt }

func (s *testStore) group(n byte) *Cache {
	c := New(s.db, Keyspace{Prefix: []byte{'G', n}, End: []byte{'G', n + 1}}, s)
	s.caches = append(s.caches, c)
	return c
}

// flush does what the flush loop of a real store does.
func (s *testStore) flush() {
	for _, c := range s.caches {
		must(s.t, c.WriteOut())
	}
	must(s.t, s.db.Flush())
	s.dropViews()
}

func (s *testStore) dropViews() {
	for _, c := range s.caches {
		must(s.t, c.DropViews())
	}
}

var must = testcheck.NoError

func newBatch(c *Cache) *Batch { return new(c.NewBatch()) }

func commit(t *testing.T, c *Cache, applied uint64, change func(*Batch)) {
	t.Helper()
	b := newBatch(c)
	change(b)
	must(t, b.Commit(applied))
	must(t, b.Reset())
}

type getter interface {
	Get([]byte) ([]byte, bool, error)
}

// committed reads outside a batch: from the cache if that knows the key, else from Pebble.
type committed struct{ *Cache }

func (c committed) Get(key []byte) ([]byte, bool, error) {
	if value, ok, known := c.Cache.Get(key); known {
		return value, ok, nil
	}
	value, closer, err := c.db.Get(c.keys.Key(nil, key))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	value = bytes.Clone(value)
	return value, true, closer.Close()
}

func same(t *testing.T, key []byte, x, y getter) {
	t.Helper()
	a, okA, errA := x.Get(key)
	b, okB, errB := y.Get(key)
	if okA != okB || !bytes.Equal(a, b) || errA != nil || errB != nil {
		t.Fatalf("%s: %v %d bytes %v, want %v %d bytes %v", key, okA, len(a), errA, okB, len(b), errB)
	}
}
