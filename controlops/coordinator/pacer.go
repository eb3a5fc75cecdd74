package coordinator

import (
	"sync"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/algorithm/fair"
	"github.com/sealane/sealane/shard/record"
)

// pagesPerSecond is how many pages (batches of an operation's items) a shard should get per second while a rate limits
// the operation. The number is low so that each page is large enough to be worth a log entry. A shard gets more pages
// if record.MaxControlPage or pacer.take limits their size.
const pagesPerSecond = 5

// pacer enforces an operation's rate over all its shards. A page is charged in full before it is proposed, and the
// items that it did not use are refunded afterwards. So an operation never runs ahead of its rate by more than one page
// per shard.
type pacer struct {
	every  time.Duration // the time that one item costs; 0: no limit
	page   uint32        // the most items in one page
	shared bool          // the items create messages, which is slow, so small pages let other namespaces in

	mu   sync.Mutex
	next time.Time // when the next page may be proposed
}

func newPacer(w *controlops.Work, shards int) *pacer {
	if w.DryRun || !w.Kind.Paced() {
		return &pacer{page: record.MaxControlPage}
	}
	rate := w.PerSecond()
	page := min(max(rate/uint32(pagesPerSecond*max(shards, 1)), 1), record.MaxControlPage)
	return &pacer{every: time.Second / time.Duration(rate), page: page, shared: w.Kind.CreatesMessages()}
}

// take charges for one page, and returns the page's size and how long the page must wait. lastStep is how long the
// shard took for the previous page.
func (p *pacer) take(now time.Time, lastStep time.Duration) (most uint32, wait time.Duration) {
	most = p.page
	if p.shared {
		// Creating messages is slow to apply, and other namespaces wait behind the page. So a page has only fair.Share
		// items. On a slow log that would throttle the operation, so the page gets another fair.Share for each
		// fair.Wait that the previous page took.
		most = min(most, fair.Share*uint32(1+lastStep/fair.Wait))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(now) {
		p.next = now
	}
	wait = p.next.Sub(now)
	p.next = p.next.Add(time.Duration(most) * p.every)
	return most, wait
}

// refund gives back the time that was charged for items that a page did not use.
func (p *pacer) refund(items uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = p.next.Add(-time.Duration(items) * p.every)
}
