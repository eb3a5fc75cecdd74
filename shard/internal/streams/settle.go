package streams

import (
	"cmp"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Settle applies a consumer's verdict. Once a lease has ended only an ack counts, as evidence for its own attempt.
func (t *Tx) Settle(c *command.Settle) (command.Result, error) {
	if c.Verdict == 0 {
		return command.Result{Rejected: record.ErrInvalidArgument.With("verdict", "is missing")}, nil
	}
	if c.Verdict > command.VerdictExtend {
		return command.Result{}, fmt.Errorf("%w: verdict %d", record.ErrUnknownCommand, c.Verdict)
	}
	if c.HasDelay && !t.Follows(rules.GroupFailures) { // a restored shard may be raised later than the cluster
		rej := record.ErrNotSupported.With("delay", "needs apply version %d", rules.GroupFailures)
		return command.Result{Rejected: rej}, nil
	}
	r, done, err := t.settleRow(c)
	if err != nil || done {
		return r, err
	}
	ref := c.Receipt.Ref
	g, a, l, err := t.findLease(c)
	if err != nil || l == nil {
		return command.Result{Rejected: invalidReceipt(c)}, err
	}
	o := query.SettleOutcome(c, t.Now)
	switch extend := c.Verdict == command.VerdictExtend; {
	case !a.Settled && extend && l.Gate != lane.GateClosed:
		length, err := t.extension(c, l)
		if err != nil {
			return command.Result{}, err
		}
		return t.extensionResult(ref, a.Lease.Consumer), t.moveLease(ref, g, length)
	case extend: // the lease has ended, or its lane is closed
	case !a.Settled:
		o = message.Legalised(o)
		if c.Verdict != command.VerdictAck && t.Follows(rules.DeadLetterErrors) {
			o.Evidence.Body = record.CutNack(c.FullError)
		}
		return t.FirstOutcome(ref, g, a, o)
	case a.SideEffect == o.SideEffect: // the verdict repeats the outcome
		return t.LateOutcome(ref, g, a, &o)
	case a.SideEffect == policy.Unknown && c.Verdict == command.VerdictAck:
		r, err := t.LateOutcome(ref, g, a, &o)
		if err != nil {
			return r, err
		}
		return r, t.NoteAck(l)
	}
	rej := record.ErrLeaseEnded.With("receipt", "is for attempt %d of %s, which is %s",
		a.Number, ref.ID, a.CurrentSideEffect())
	return command.Result{Ref: ref, Rejected: rej}, nil
}

// findLease loads the attempt that a receipt names. The lane is nil unless the subscription issued the receipt.
func (t *Tx) findLease(c *command.Settle) (*record.Generation, *record.Attempt, *record.LaneRecord, error) {
	g, a, rej, err := t.Find(c.Receipt.Ref, c.Receipt.Attempt)
	if err != nil || rej != nil || a.Lease == nil {
		return nil, nil, nil, err
	}
	hash := receiptHash(&t.Records, c.Receipt.Token)
	if !record.GrantedTo(a, hash) {
		return nil, nil, nil, nil
	}
	if len(t.Workspace.Past) > 0 { // only the message's record has the incarnation of its ID
		m, err := t.Message(c.Receipt.ID)
		if err != nil || m == nil {
			return nil, nil, nil, err
		}
	}
	l, err := t.Lane(g.Lane)
	if err != nil || l.Namespace != c.Namespace || l.Destination != c.Subscription {
		return nil, nil, nil, err
	}
	return g, a, l, nil
}

// receiptHash returns the hash of a token. It caches the last one, because the receipts of a read are settled together.
func receiptHash(s *txn.CachedRecords, k record.Token) [32]byte {
	if k != s.Token || s.Hash == [32]byte{} {
		s.Token = k
		s.Hash = record.HashToken(k)
	}
	return s.Hash
}

func invalidReceipt(c *command.Settle) *record.Rejection {
	return record.ErrInvalidReceipt.With("receipt", "names no lease of subscription %q", stream.Name(c.Subscription))
}

// extension is how long a lease runs from now on if it is extended.
func (t *Tx) extension(c *command.Settle, l *record.LaneRecord) (time.Duration, error) {
	d, _, err := t.SubscriptionDefinition(record.PartOfLane(l))
	if err != nil {
		return 0, err
	}
	return min(max(cmp.Or(c.Extension, d.Timeout), 0), stream.MaxLease), nil
}

// extensionResult names the consumer of an extended lease, which the request does not, so that the node can note the
// call.
func (t *Tx) extensionResult(ref record.Ref, consumer string) command.Result {
	if !t.Follows(rules.GroupStatus) {
		return command.Result{Ref: ref}
	}
	return command.Result{Ref: ref, Stream: command.NewStreamResult(record.KindSettle, 0, []byte(consumer))}
}

// moveLease sets the deadline of the open lease to length from now.
func (t *Tx) moveLease(ref record.Ref, g *record.Generation, length time.Duration) error {
	a := g.Newest
	if err := t.State.Delete(message.OpenKeyOf(a, t.KeyBuf(), ref)); err != nil {
		return err
	}
	a.Deadline = t.Now.Add(length)
	a.Lease.Term = t.Entry.Owner.Term
	if err := t.ArmLease(ref, g, a); err != nil {
		return err
	}
	return t.SaveGeneration(ref.ID, g)
}
