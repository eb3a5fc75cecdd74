package history

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// exampleEvents is the month of the manual's example, and exampleVolume the volume that the manual advises for it.
const (
	exampleEvents = 130_000_000
	exampleVolume = 260e9
)

// smallVolume reports the free space of a volume that holds only one directory.
type smallVolume struct {
	vfs.FS
	dir   string
	bytes uint64
}

func (v smallVolume) GetDiskUsage(string) (vfs.DiskUsage, error) {
	used := min(uint64(sizeOf(v.dir)), v.bytes)
	return vfs.DiskUsage{TotalBytes: v.bytes, UsedBytes: used, AvailBytes: v.bytes - used}, nil
}

// scale runs the example for three months with retention, on a store whose buffers, files and volume shrink with the
// events. It ends with the rewriting that an erasure of some events of the largest customer causes.
func scale(b *testing.B) {
	if !*ofMonth {
		b.Skip("needs -month")
	}
	c := newCluster(b, measured(1))
	c.signUpAMonthAgo(*ofRelease)
	dir, share := c.nodes[0].Dir, float64(*messages)/exampleEvents
	volume := smallVolume{FS: vfs.Default, dir: dir, bytes: uint64(exampleVolume*share) + uint64(sizeOf(dir))}
	memTable := max(uint64(16*mib*share), 512<<10)
	g := c.newGenerator(storage.Options{
		FS: volume, NoSync: true, MemTableBytes: memTable, TableBytes: int64(memTable / 4),
		CacheBytes: max(int64(64*mib*share), 8*mib), OpenTables: max(int(4096*share), 256),
		GroupCacheBytes: 8 * mib,
	}, *messages, payloadOf)
	defer g.close(c)
	const step = 12 * time.Hour
	for period := range 3 {
		var mostBytes int64
		var mostFiles int
		for passed := step; passed <= month; passed += step {
			must(b, g.pass(step, sentType, true))
			files, err := filepath.Glob(filepath.Join(dir, "state", "*"))
			must(b, err)
			mostBytes = max(mostBytes, sizeOf(dir))
			mostFiles = max(mostFiles, len(files))
			if passed%(5*record.Day) == 0 {
				progress("month %d, day %d: %d MiB in %d files", period+1, passed/record.Day, sizeOf(dir)/mib, len(files))
			}
		}
		b.ReportMetric(float64(mostBytes)/float64(volume.bytes), fmt.Sprint("volume-", period+1))
		b.ReportMetric(float64(mostFiles), fmt.Sprint("files-", period+1))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(g.rewrittenByErasure(c), "erasure-share")
}

// rewrittenByErasure deletes some payloads of the largest customer, and returns the part of the state that the scrub
// writes. Their number shrinks with the files.
func (g *generator) rewrittenByErasure(c *cluster) float64 {
	const events = 8
	for _, s := range g.shards {
		p, err := query.GetPartition(g.store.State(s.group), record.Part{Namespace: largest, Key: "events:"})
		must(c.b, err)
		if p == nil {
			continue
		}
		for i := range uint64(events) {
			offset := p.Trimmed + 1 + i*p.Len()/events
			must(c.b, s.batch.Delete(record.KeyInPartition(p, nil, record.KeyEntryPayload).U64(offset)))
		}
		s.index++
		s.batch.SetApplied(s.index)
		must(c.b, s.batch.Commit())
		c.idle(30 * time.Second) // the compactions that the fill has left
		before := g.store.Metrics().State
		always := func() bool { return true }
		must(c.b, g.store.ScrubState(c.ctx, []uint32{s.group}, storage.Urgency{Hurry: always, OutOfTime: always}))
		return float64(g.store.Metrics().State.CompactedBytes-before.CompactedBytes) / float64(before.DiskBytes)
	}
	c.b.Fatal("no shard has the largest customer")
	return 0
}
