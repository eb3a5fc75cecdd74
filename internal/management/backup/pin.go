package backup

import (
	"context"
	"errors"
	"sync"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	renewEvery    = 20 * time.Second
	releaseWithin = 2 * time.Second
	// pinLasts is how long a renewal is certain to keep the shards' retention from removing records. A node asks the
	// shards for 120 s, but skips a renewal that follows another within 15 s. That leaves 105 s, rounded down here.
	pinLasts = 100 * time.Second
	// pinTries bounds how often a backup is started, when its retention pin lapses or shards are added.
	pinTries = 3
)

var errPinLapsed = errors.New("the cluster was out of reach for too long to keep the states consistent")

// pin keeps retention from removing the records that a restore needs to make a backup's states consistent with each
// other. A node renews the pin while it sends a state, but storing that state may take minutes longer, so the backup
// renews it too.
type pin struct {
	id uint64 // BackupRequest.HoldId

	mu     sync.Mutex
	since  time.Time // when the last successful renewal was requested
	lapsed bool
}

// renew asks a node to renew the backup's pin on retention.
func (h *pin) renew(ctx context.Context, source Exporter) {
	ctx, cancel := context.WithTimeout(ctx, renewEvery)
	defer cancel()
	asked := time.Now()
	if source(ctx, &sealanev1.BackupRequest{HoldOnly: true, HoldId: h.id}, noResponse) == nil {
		h.renewed(asked)
	}
}

// release ends the pin. If that fails, the pin runs out by itself.
func (h *pin) release(ctx context.Context, source Exporter) {
	ctx, cancel := context.WithTimeout(ctx, releaseWithin)
	defer cancel()
	_ = source(ctx, &sealanev1.BackupRequest{HoldOnly: true, HoldId: h.id, Release: true}, noResponse)
}

func noResponse(*sealanev1.BackupResponse) error { return nil }

// renewed records a successful renewal that was requested at the given time. If the previous renewal is older than
// pinLasts, it marks the pin as lapsed.
func (h *pin) renewed(asked time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lapsed = h.lapsed || !h.since.IsZero() && time.Since(h.since) > pinLasts
	if asked.After(h.since) {
		h.since = asked
	}
}

// takeLapse reports whether the pin on retention may have lapsed since the last call.
func (h *pin) takeLapse() (lapsed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	lapsed = h.lapsed
	h.lapsed = false
	return lapsed
}
