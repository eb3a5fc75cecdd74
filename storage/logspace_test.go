package storage_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// Every blob file of the log has entries of groups that truncate at different paces, one of them never. The files must
// shrink to what is needed, more than once, and keep that intact.
func TestQuietGroupDoesNotHoldLogSpace(t *testing.T) {
	skipIfShort(t)
	const rounds = 1000
	groups := []struct{ bytes, keeps int }{{64 << 10, 20}, {8 << 10, 200}, {400, rounds}}
	data := func(group int, index uint64) []byte {
		return bytes.Repeat(fmt.Appendf(nil, "%d:%5d ", group, index), groups[group].bytes/8)
	}
	synctest.Test(t, func(t *testing.T) {
		opts := storagetest.Options(t, vfs.NewMem())
		s := storagetest.Open(t, opts)
		logOf := func(group int) *storage.RaftLog {
			log, err := s.RaftLog(uint32(group))
			must(t, err)
			return log
		}
		for index := uint64(1); index <= rounds; index++ {
			for g := range groups {
				must(t, logOf(g).StoreLog(&raft.Log{Index: index, Term: 1, Data: data(g, index)}))
				storagetest.Apply(t, s.State(uint32(g)), index)
			}
			if index%20 == 0 {
				must(t, s.Flush(t.Context()))
				for g, group := range groups {
					must(t, logOf(g).DeleteRange(1, index-min(index, uint64(group.keeps))))
				}
				<-time.After(time.Second)
			}
		}
		if used := s.Metrics().Log.DiskBytes; used > 25<<20 {
			t.Errorf("the log takes %d MiB; 70 MiB were written, and 3 MiB are needed", used>>20)
		}
		must(t, s.Close())
		s = storagetest.Open(t, opts)
		for g, group := range groups {
			for index := uint64(rounds - group.keeps + 1); index <= rounds; index++ {
				var e raft.Log
				if must(t, logOf(g).GetLog(index, &e)); !bytes.Equal(e.Data, data(g, index)) {
					t.Fatalf("entry %d of group %d has changed", index, g)
				}
			}
		}
	})
}
