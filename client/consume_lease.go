package client

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// lease is one message that a running Consume call has leased. Its mutable fields are guarded by member.mu.
type lease struct {
	receipt, entryID string
	size             int

	delivery  *Delivery // the leased message; nil once it has a result
	arrived   time.Time
	renewed   time.Time     // when the lease was granted or last extended
	length    time.Duration // duration of the lease, counted from renewed
	extending bool
	lost      bool
	cancel    context.CancelCauseFunc // cancels the message's handler; nil until the handler starts
}

func (l *lease) due() time.Time { return l.renewed.Add(l.length / renewalsPerLease) }

func (m *member) keepLocked(d *Delivery, now time.Time) *lease {
	l := &lease{
		receipt: d.GetReceipt(), entryID: d.GetEntryId(), size: len(d.GetPayload()), delivery: d, renewed: now,
		arrived: now, length: d.GetLease().AsDuration(),
	}
	m.leases[l] = struct{}{}
	m.bufferedBytes += l.size
	m.renewByLocked(l.due())
	return l
}

// renewByLocked makes sure that renew runs no later than at.
func (m *member) renewByLocked(at time.Time) {
	if m.calls.Err() != nil || !m.renewalAt.IsZero() && !at.Before(m.renewalAt) {
		return
	}
	m.renewalAt = at
	if m.renewal == nil {
		m.renewal = time.AfterFunc(time.Until(at), m.renew)
	} else {
		m.renewal.Reset(time.Until(at))
	}
}

// renew extends every lease that is at least halfway to its renewal time. Renewing early lets one call serve many
// leases.
func (m *member) renew() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.renewalAt = time.Time{}
	if m.calls.Err() != nil {
		return
	}
	now := time.Now()
	byLength := map[time.Duration][]*lease{}
	for l := range m.leases {
		switch {
		case l.extending || l.lost:
		case now.Sub(l.renewed) < l.due().Sub(now):
			m.renewByLocked(l.due())
		default:
			l.extending = true
			// Leases that arrived with part of their time used up differ slightly in length. One Extend call asks for
			// one length, so rounding lets them share a call.
			length := max(l.length.Truncate(shortestLease), m.definition.GetLease().AsDuration(), shortestLease)
			byLength[length] = append(byLength[length], l)
		}
	}
	for length, due := range byLength {
		for batch := range slices.Chunk(due, maxBatch) {
			m.extending.Go(func() { m.extend(batch, length) })
		}
	}
}

// extend renews a batch of leases with one Extend call. Leases that fail for a transient reason are retried by a later
// renew.
func (m *member) extend(batch []*lease, length time.Duration) {
	ctx, cancel := renewalContext(m.calls, length)
	defer cancel()
	sent := time.Now()
	resp, err := m.api.Extend(ctx, &sealanev1.ExtendRequest{
		Name: m.name, Receipts: receiptsOf(batch), Lease: durationpb.New(length),
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && m.calls.Err() == nil && m.final(err) {
		m.failLocked(err)
		for _, l := range batch {
			l.lose()
		}
		return
	}
	for i, l := range batch {
		l.extending = false
		switch err := receiptError(resp.GetResults(), i); {
		case err == nil:
			// The node extended the lease at some time after the request was sent, so counting from then is safe.
			l.renewed = sent
			l.length = length
			m.renewByLocked(l.due())
		case leaseIsGone(err):
			l.lose()
		default:
			m.renewByLocked(time.Now().Add(min(length/10, longestPause)))
		}
	}
}

func (l *lease) lose() {
	l.lost = true
	if l.cancel != nil {
		l.cancel(ErrLeaseEnded)
	}
}
