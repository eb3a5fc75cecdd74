package host

import (
	"context"
	"fmt"
	"time"
)

// StopAdmitting stops new admissions for a time, also if this process becomes the leader meanwhile. It returns, by the
// node that admitted them, how many attempts have an outcome that is worth waiting for. Leases do not count.
func (h *Host) StopAdmitting(ctx context.Context, lapse time.Duration) (map[string]int, error) {
	open := map[string]int{}
	err := h.runOnLoop(ctx, func() {
		h.stoppedUntil = max(h.stoppedUntil, h.mono+lapse)
		open[h.opt.Node] = h.sending
		for _, c := range h.flight {
			if c.state == claimReturned && h.mono < c.settleBy {
				open[h.opt.Node]++
			}
		}
		for _, a := range h.recovery.waiting {
			open[a.owner.Node]++
		}
		if h.recovery.phase == recoveryOpen {
			open[h.opt.Node]++ // the attempts of earlier terms are not all known yet
		}
	})
	if err != nil {
		return nil, err // the loop may still be writing to open
	}
	return open, nil
}

// draining reports whether StopAdmitting or Drain has stopped admissions.
func (h *Host) draining() bool { return h.mono < h.stoppedUntil }

// Drained reports what a Drain left behind.
type Drained struct {
	InFlight  int // requests still running
	Unsettled int // outcomes on which the log has not yet given a verdict
}

// Drain stops new admissions, and waits until no request is in flight and the log has every outcome. If ctx ends first,
// Drain returns what is left, with an error that wraps the context's. Drain prepares for the replica's removal and
// cannot be undone.
func (h *Host) Drain(ctx context.Context) (Drained, error) {
	done := make(chan struct{})
	begin := func() {
		h.stoppedUntil = never
		h.drains = append(h.drains, done)
	}
	if !h.inbox.put(message{call: begin}) {
		return Drained{}, ErrClosed
	}
	select {
	case <-done:
		return Drained{}, nil
	case <-h.done:
		return Drained{}, ErrClosed
	case <-ctx.Done():
	}
	var left Drained
	if err := h.runOnLoop(context.WithoutCancel(ctx), func() { left = h.unfinished() }); err != nil {
		return Drained{}, err
	}
	return left, fmt.Errorf("host: drain: %d in flight, %d unsettled: %w", left.InFlight, left.Unsettled, ctx.Err())
}

// unfinished counts the requests and outcomes that Drain waits for.
func (h *Host) unfinished() Drained {
	d := Drained{InFlight: h.sending}
	for _, c := range h.flight {
		if c.state == claimReturned {
			d.Unsettled++
		}
	}
	return d
}

// checkDrains lets the waiting calls of Drain return once no attempt is being admitted, sent or settled.
func (h *Host) checkDrains() {
	if len(h.drains) == 0 || h.sending > 0 || len(h.flight) > 0 {
		return
	}
	for _, done := range h.drains {
		close(done)
	}
	h.drains = nil
}
