package host

import (
	"sync/atomic"
	"time"
)

const (
	// smallPayload is what a lane with nothing in flight may always send, so that hanging receivers cannot stop it.
	// Its connection costs more memory than that.
	smallPayload = 16 << 10
	// payloadRetry is how soon a lane looks again for memory that other lanes hold.
	payloadRetry = 50 * time.Millisecond
)

// PayloadBudget bounds the payload bytes that the hosts which share it have in flight to receivers. Hosts that claim at
// the same moment can exceed it by one payload each.
type PayloadBudget struct {
	limit int64
	used  atomic.Int64
}

// NewPayloadBudget returns a budget of so many bytes. A larger payload is sent when half of it is free.
func NewPayloadBudget(bytes int64) *PayloadBudget { return &PayloadBudget{limit: bytes} }

// Usage returns the bytes in flight and their limit.
func (b *PayloadBudget) Usage() (used, limit int64) { return b.used.Load(), b.limit }

// allows gives a lane about half of what the others leave, so that a slow receiver does not take everything.
func (b *PayloadBudget) allows(l *laneState, size uint64) bool {
	if b == nil || l.inFlight == 0 && size <= smallPayload {
		return true
	}
	return int64(l.bytes)+min(int64(size), b.limit/2) <= b.limit-b.used.Load()
}

func (h *Host) countPayload(bytes int64) {
	if h.opt.Payloads != nil {
		h.payloadBytes += bytes
		h.opt.Payloads.used.Add(bytes)
	}
}
