//go:build linux

package outbox

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

const parkedKeys = 20_000

func (f *fixture) parkKeys(n int) {
	f.exec(`INSERT INTO sealane_outbox (stream, ordering_key, parked_at)
		SELECT 'orders', i, now() FROM generate_series(1, $1::int) i`, n)
}

// indexScans is PostgreSQL's count for the index of keys. A pass adds two for each key, and a poll a few in all.
func (f *fixture) indexScans() (n int) {
	query := "SELECT idx_scan FROM pg_stat_user_indexes WHERE indexrelname = 'sealane_outbox_keyed'"
	check(f.t, f.db.QueryRow(f.t.Context(), query).Scan(&n))
	return n
}

func TestParkedKeysAreLeftAloneUntilTheTableChanges(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	f := newFixture(t).startNode()
	f.exec("ALTER TABLE sealane_outbox DISABLE TRIGGER sealane_outbox_notify")
	f.parkKeys(parkedKeys)
	f.commit(order("7", "behind a parked row"))
	f.startRelay(outboxrelay.Options{}, nil)
	testwait.Until(t, "a pass", func() bool { return f.indexScans() > parkedKeys })
	// Sessions report their counts up to once a second, so this takes several rounds of polls without a pass.
	last, polls := 0, 0
	testwait.Until(t, "polls without a pass", func() bool {
		now := f.indexScans()
		if now-last > parkedKeys/100 {
			polls = 0
		} else if now > last {
			polls++
		}
		last = now
		return polls == 5
	})
	// Neither a notification nor the number of rows tells of this change.
	f.exec("UPDATE sealane_outbox SET ordering_key = 'free' WHERE parked_at IS NULL")
	f.awaitRows(1, "published_at IS NOT NULL")
}

// BenchmarkParkedKeys reports the share of a core that an idle relay makes PostgreSQL use. An iteration is one second.
func BenchmarkParkedKeys(b *testing.B) {
	for _, keys := range []int{0, parkedKeys} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			f := newFixture(b).startNode()
			f.parkKeys(keys)
			f.startRelay(outboxrelay.Options{}, nil)
			<-time.After(20 * time.Second) // the first passes
			before := f.relayCPU()
			for b.Loop() {
				<-time.After(time.Second)
			}
			b.ReportMetric(100*(f.relayCPU()-before).Seconds()/b.Elapsed().Seconds(), "%core")
		})
	}
}

// relayCPU sums the processor time of the relay's sessions.
func (f *fixture) relayCPU() (total time.Duration) {
	var pids []int
	query := "SELECT array_agg(pid) FROM pg_stat_activity WHERE application_name = 'sealane-outbox'"
	check(f.t, f.db.QueryRow(f.t.Context(), query).Scan(&pids))
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
		check(f.t, err)
		nanoseconds, err := strconv.ParseInt(strings.Fields(string(stat))[0], 10, 64)
		check(f.t, err)
		total += time.Duration(nanoseconds)
	}
	return total
}
