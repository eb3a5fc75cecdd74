package writecache

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

// Two groups get the same random writes, and only one keeps its recent writes. Every read gives the same answer, also
// after the tables have been rotated several times and after a batch was dropped.
func TestKeepRecentChangesNoAnswer(t *testing.T) {
	s := newTestStore(t)
	kept, plain := s.group(1), s.group(2)
	rounds := uint64(400)
	if testing.Short() {
		rounds = 80
	}
	kept.KeepRecent('a', 'b')
	kept.KeepLasting('b')
	random := rand.New(rand.NewPCG(1, 2))
	for round := uint64(1); round <= rounds; round++ {
		x, y := newBatch(kept), newBatch(plain)
		for range 100 {
			key := []byte(fmt.Sprintf("%c%d", "abc"[random.IntN(3)], random.IntN(400)))
			if random.IntN(4) == 0 {
				x.Delete(key)
				y.Delete(key)
			} else {
				v := bytes.Repeat([]byte{byte(random.IntN(256))}, random.IntN(6000))
				x.Set(key, v)
				y.Set(key, v)
			}
			same(t, key, x, y)
		}
		if random.IntN(5) > 0 {
			must(t, x.Commit(round))
			must(t, y.Commit(round))
		}
		must(t, x.Reset())
		must(t, y.Reset())
		for range 50 {
			key := fmt.Appendf(nil, "%c%d", "abc"[random.IntN(3)], random.IntN(400))
			same(t, key, committed{kept}, committed{plain})
		}
	}
}

// Among many lanes a record is read again only after several rotations, and may have changed or gone meanwhile.
func TestHotKeysOutlastRotations(t *testing.T) {
	c := newTestStore(t).group(1)
	c.KeepRecent('a')
	steps := []func(*Batch){
		func(b *Batch) {
			for _, key := range []string{"a kept", "a changed", "a deleted", "a back"} {
				b.Set([]byte(key), []byte("old"))
			}
		},
		func(b *Batch) {
			b.Set([]byte("a changed"), []byte("longer"))
			b.Delete([]byte("a deleted"))
			b.Delete([]byte("a back"))
		},
		func(b *Batch) { b.Set([]byte("a back"), []byte("new")) },
		func(*Batch) {}, func(*Batch) {},
	}
	for i, step := range steps {
		commit(t, c, uint64(i)+1, func(b *Batch) {
			step(b)
			b.Set([]byte{'p', byte(i)}, make([]byte, recentBytes*2/3)) // no two fit into a table
		})
	}
	for key, want := range map[string]string{"a kept": "old", "a changed": "longer", "a deleted": "", "a back": "new"} {
		if value, ok, known := c.Get([]byte(key)); !known || ok != (want != "") || string(value) != want {
			t.Errorf("%s: %q, found %v, known %v", key, value, ok, known)
		}
	}
}

// The records of messages fill the old table many times over, and the lasting records stay. A value whose length goes
// up and down takes no more room for that.
func TestLastingKeysOutlastPassingOnes(t *testing.T) {
	c := newTestStore(t).group(1)
	c.KeepRecent('m')
	c.KeepLasting('l')
	commit(t, c, 1, func(b *Batch) {
		b.Set([]byte("l read only"), []byte("kept"))
		b.Set([]byte("m first"), []byte("dropped"))
	})
	for i := range byte(12) {
		commit(t, c, uint64(i)+2, func(b *Batch) {
			b.Set([]byte("l changing"), make([]byte, 1000+int(i%2)))
			b.Set([]byte{'m', i}, make([]byte, recentBytes*2/3)) // no two fit into a table
		})
	}
	if _, _, known := c.Get([]byte("m first")); known {
		t.Error("the old table was never emptied")
	}
	if value, _, known := c.Get([]byte("l read only")); !known || string(value) != "kept" {
		t.Errorf("the lasting key has %q, known %v", value, known)
	}
	if size := c.recent.lasting.bytes(); size > 2200 {
		t.Errorf("the lasting table has %d bytes for one value in two lengths", size)
	}
}

func TestPassingKeysNeverReachPebble(t *testing.T) {
	s := newTestStore(t)
	c := s.group(1)
	c.KeepRecent('a')
	for i := range byte(50) {
		commit(t, c, uint64(i)+1, func(b *Batch) {
			if i > 0 {
				b.Delete([]byte{'d', i - 1})
			}
			b.NoteAbsent([]byte{'d', i})
			b.Set([]byte{'d', i}, nil)
		})
	}
	s.flush()
	if deletes := s.db.Metrics().Keys.TombstoneCount; deletes != 0 {
		t.Errorf("50 commits wrote %d deletes", deletes)
	}
}
