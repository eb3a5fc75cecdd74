package client

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// ackCalls and nackCalls limit the concurrent calls that report results. Results accumulate while those calls are in
// progress, so batches grow with the load and no timer delays an ack. Nacks share a call only if their error texts are
// equal, so they may use more calls.
const (
	ackCalls  = 2
	nackCalls = 32
)

// outcome is the result to report for a lease: an ack, or a nack with its options. The zero value is an ack.
type outcome struct {
	nack, permanent, release bool
	text                     string
	delay                    time.Duration
	delayed                  bool // the handler chose the delay with RetryAfter
}

var released = outcome{nack: true, release: true}

// bothEnds shortens an error to about maxNackBytes. A stack trace says most in its first and its last lines.
func bothEnds(text string) string {
	if len(text) > maxNackBytes {
		text = text[:maxNackBytes/2] + "\n" + text[len(text)-maxNackBytes/2:]
	}
	return validPrefix(text, len(text))
}

func outcomeOf(err error) outcome {
	if err == nil {
		return outcome{}
	}
	o := released
	if !errors.Is(err, ErrNotHandled) {
		// Sprint survives an Error method that panics, such as that of a nil pointer.
		text := bothEnds(fmt.Sprint(err))
		o = outcome{nack: true, permanent: errors.As(err, new(permanentError)), text: text}
	}
	if e, ok := errors.AsType[delayedError](err); ok && !o.permanent {
		o.delay = e.delay
		o.delayed = true
	}
	return o
}

// finishLocked drops a lease's payload and queues its result.
func (m *member) finishLocked(l *lease, o outcome) {
	l.delivery = nil
	m.bufferedBytes -= l.size
	waiting := m.results[o]
	m.results[o] = append(waiting, l)
	if len(waiting) == 0 {
		m.outcomes = append(m.outcomes, o)
		if m.senders < ackCalls || len(m.outcomes) > 1 && m.senders < nackCalls {
			m.senders++
			m.settling.Go(m.sendResults)
		}
	}
	m.fillLocked()
}

// sendResults reports the queued results in batches, and returns when none are left.
func (m *member) sendResults() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.outcomes) > 0 {
		o := m.outcomes[0]
		m.outcomes = m.outcomes[1:]
		batch := m.results[o]
		delete(m.results, o)
		if len(batch) > maxBatch {
			batch, m.results[o] = batch[:maxBatch], batch[maxBatch:]
			m.outcomes = append(m.outcomes, o)
		}
		m.mu.Unlock()
		open, err := m.settle(o, batch)
		m.mu.Lock()
		if err != nil {
			// Retry in another goroutine, so that a partition without a leader does not delay the others' acks.
			m.settling.Go(func() { m.resend(o, open) })
		}
	}
	m.senders--
}

func (m *member) resend(o outcome, open []*lease) {
	err := m.retry(m.calls, func() (err error) {
		open, err = m.settle(o, open)
		return err
	})
	if err != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.failLocked(fmt.Errorf("results were not confirmed, so their messages may be delivered again: %w", err))
	}
}

// settle reports one outcome for a batch of leases in one call. It returns the leases whose result must be sent again,
// and the error that they failed with.
func (m *member) settle(o outcome, batch []*lease) (open []*lease, why error) {
	results, err := m.report(o, receiptsOf(batch))
	if err != nil {
		return batch, err
	}
	var late []*lease
	m.mu.Lock()
	for i, l := range batch {
		if err := receiptError(results, i); leaseIsGone(err) {
			late = append(late, l)
		} else if err != nil {
			open, why = append(open, l), err
			continue
		}
		delete(m.leases, l)
		m.settled++
	}
	m.fillLocked()
	m.mu.Unlock()
	if why != nil {
		m.reportError(why, nil)
	}
	if len(late) > 0 {
		m.log.Warn("leases ended before their results arrived", "count", len(late), "entry_id", late[0].entryID)
	}
	return open, why
}

func (m *member) report(o outcome, receipts []string) ([]*sealanev1.ReceiptResult, error) {
	if !o.nack {
		resp, err := m.api.Ack(m.calls, &sealanev1.AckRequest{Name: m.name, Receipts: receipts})
		return resp.GetResults(), err
	}
	req := &sealanev1.NackRequest{
		Name:      m.name,
		Receipts:  receipts,
		Error:     o.text,
		Permanent: o.permanent,
		Release:   o.release,
	}
	if o.delayed {
		req.Delay = durationpb.New(o.delay)
	}
	resp, err := m.api.Nack(m.calls, req)
	return resp.GetResults(), err
}

func receiptsOf(batch []*lease) []string {
	receipts := make([]string, len(batch))
	for i, l := range batch {
		receipts[i] = l.receipt
	}
	return receipts
}

var errNoResult = status.Error(codes.Internal, "the node sent no result for a receipt")

// receiptError returns the error for the i-th receipt of a call, or nil if the node confirmed that receipt.
func receiptError(results []*sealanev1.ReceiptResult, i int) error {
	if i >= len(results) {
		return errNoResult
	}
	if results[i].GetOk() {
		return nil
	}
	if err := status.ErrorProto(results[i].GetError()); err != nil {
		return err
	}
	return errNoResult
}

func leaseIsGone(err error) bool {
	if err == nil {
		return false
	}
	reason := reasonOf(err)
	return reason == ReasonLeaseEnded || reason == ReasonInvalidReceipt
}
