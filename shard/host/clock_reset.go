package host

import (
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// ClockWasReset makes the stamps follow a shard clock that may have been set back, and drops the times that the Host
// has derived from the false clock. Call it on every replica after a command.ResetClock is committed, and after a
// snapshot is installed. The times of work, deadlines and circuits are corrected by the effects of the reset itself.
func (h *Host) ClockWasReset() error {
	h.anchoring.Lock()
	defer h.anchoring.Unlock()
	meta, err := record.ReadMeta(h.opt.Store.Reader())
	if err != nil {
		return err
	}
	// The loop is told before the Stamper is set back, so that the loop proposes no removal that it planned by the
	// false time.
	h.inbox.put(message{call: func() { h.forgetTimes(meta) }})
	h.opt.Stamper.SetBack(meta.Clock)
	return nil
}

// anchor reads the shard's metadata, and makes sure that new log entries are not stamped with a time before the shard
// clock. It holds the lock across both steps, because it could otherwise restore a false time that ClockWasReset has
// just corrected.
func (h *Host) anchor() (record.ShardMeta, error) {
	h.anchoring.Lock()
	defer h.anchoring.Unlock()
	meta, err := record.ReadMeta(h.opt.Store.Reader())
	if err != nil {
		return meta, err
	}
	h.opt.Stamper.Anchor(meta.Clock)
	return meta, nil
}

// forgetTimes is the part of ClockWasReset that runs on the loop.
func (h *Host) forgetTimes(meta record.ShardMeta) {
	if h.leading == 0 {
		return
	}
	h.shardClock = meta.Clock
	h.timers.passed = 0
	h.trimmer.ForgetTimes()
	h.fail(h.recovery.readDeadlines(h.opt.Store.Reader()))
}

// readDeadlines reads the deadlines of the open attempts again, because a reset of the clock changes how long their
// senders have to report.
func (r *recovery) readDeadlines(reader record.Reader) error {
	var cursor record.OpenCursor
	for len(r.waiting) > 0 {
		page, err := query.ScanOpenAttempts(reader, cursor, openPage)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, o := range page {
			cursor = o.Cursor
			if a := r.waiting[attemptKey{ref: o.Ref, export: o.Export, attempt: o.Attempt}]; a != nil {
				a.until = o.Deadline.Add(SendWindow)
			}
		}
	}
	return nil
}
