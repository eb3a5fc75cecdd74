package query

import (
	"cmp"
	"fmt"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// OpenLease is a lease without an outcome.
type OpenLease struct {
	Ref       record.Ref
	Consumer  string
	Offset    uint64 // of its entry
	GrantedAt policy.Time

	Record record.MessageID // the lease record, if the lease is a row
}

// ScanLeases calls fn for the open leases of a group's lane, consumer by consumer, until it returns false.
func ScanLeases(r record.Reader, l record.LaneID, fn func(OpenLease) (bool, error)) error {
	return ScanLeaseIndex(r, record.OpenLeasePrefix(l), false, fn)
}

// ScanLeaseIndex is ScanLeases for the keys of the index of open leases that have a prefix.
func ScanLeaseIndex(r record.Reader, prefix []byte, reverse bool, fn func(OpenLease) (bool, error)) error {
	return r.Scan(prefix, record.PrefixEnd(prefix), reverse, func(k, v []byte) (bool, error) {
		ref, err := record.RefFromKey(k, v)
		if err != nil {
			return false, err
		}
		leases, err := LeasesOf(r, ref)
		if err != nil {
			return false, err
		}
		for _, o := range leases {
			if more, err := fn(o); err != nil || !more {
				return false, err
			}
		}
		return true, nil
	})
}

// LeasesOf reads the leases that an item of the index of open leases or of deadlines stands for: that of one message,
// or for generation 0 the open rows of a lease record.
func LeasesOf(r record.Reader, ref record.Ref) ([]OpenLease, error) {
	if ref.Generation == 0 {
		return openRows(r, ref)
	}
	m, g, err := Load(r, ref)
	if err != nil {
		return nil, err
	}
	if m == nil || m.Source == nil || g == nil || OpenAttemptOf(g) == nil {
		return nil, NoLeaseError(ref)
	}
	a := g.Newest
	return []OpenLease{{
		Ref:       ref,
		Consumer:  a.Lease.Consumer,
		Offset:    m.Source.Entry.Offset,
		GrantedAt: a.AdmittedAt,
	}}, nil
}

func openRows(r record.Reader, ref record.Ref) (leases []OpenLease, err error) {
	rec, err := record.LoadLeaseRecord(r, nil, ref.ID.Local())
	if err != nil {
		return nil, err
	}
	if rec == nil || rec.Deadline() == 0 {
		return nil, NoLeaseError(ref)
	}
	for i := range rec.Rows {
		if row := &rec.Rows[i]; row.Has(record.RowOpen) {
			leases = append(leases, OpenLease{
				Ref:       record.Ref{ID: rec.RowID(i), Generation: 1},
				Consumer:  rec.Consumer,
				Offset:    row.Offset,
				GrantedAt: rec.GrantedAt,
				Record:    rec.First,
			})
		}
	}
	return leases, nil
}

// NoLeaseError returns the error for an index item that names no open lease.
func NoLeaseError(ref record.Ref) error {
	return fmt.Errorf("%w: %s-%d is listed as an open lease and is none", record.ErrCorrupt, ref.ID, ref.Generation)
}

// FirstOpenRow returns the open row with the lowest offset above a bound, among the lanes. Its Offset is 0 if there is
// none.
func FirstOpenRow(r record.Reader, lanes []record.LaneRecord, above uint64) (first OpenLease, err error) {
	for i := range lanes {
		if lanes[i].Counts.OpenAttempts == 0 {
			continue
		}
		err := ScanLeases(r, lanes[i].ID, func(o OpenLease) (bool, error) {
			isRow := !o.Record.IsZero()
			if isRow && o.Offset > above && (first.Offset == 0 || o.Offset < first.Offset) {
				first = o
			}
			return true, nil
		})
		if err != nil {
			return first, err
		}
	}
	return first, nil
}

// The rules and error classes in the evidence of leases.
const (
	RuleAck      = "ACK"
	RuleNack     = "NACK"
	RuleReleased = "RELEASED"
)

// SettleOutcome is what a verdict other than VerdictExtend says about its attempt.
func SettleOutcome(c *command.Settle, now policy.Time) record.Outcome {
	o := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessageRetriable}
	if c.HasDelay && (c.Verdict == command.VerdictNack || c.Verdict == command.VerdictRelease) {
		o.RetryAfter = c.Delay
		o.HasRetryAfter = true
	}
	o.Evidence = record.Evidence{
		Rule: RuleNack, Statement: record.StatementReceiver, ErrorClass: RuleNack, Detail: c.Error, At: now,
	}
	switch c.Verdict {
	case command.VerdictAck:
		o.SideEffect = policy.Published
		o.Disposition = policy.OK
		o.Evidence = record.Evidence{Rule: RuleAck, Statement: "RECEIVER_ACCEPTED", At: now}
	case command.VerdictPermanent:
		o.Disposition = policy.MessagePermanent
	case command.VerdictRelease:
		o.Disposition = policy.Fenced
		o.Evidence.Rule = RuleReleased
		o.Evidence.ErrorClass = RuleReleased
	}
	return o
}

// OpenAttemptOf returns the generation's lease that has no outcome yet, or nil.
func OpenAttemptOf(g *record.Generation) *record.Attempt {
	if a := g.Newest; a != nil && a.Lease != nil && !a.Settled {
		return a
	}
	return nil
}

// RuleLeaseEnded is the evidence rule of a lease that ran out with no ack or nack.
const RuleLeaseEnded = "LEASE_ENDED"

// leaseSample bounds the leases that LeasedSince reads. They are those of the oldest messages.
const leaseSample = 32

// LeasedSince returns about when a consumer's oldest open lease in a group's lane was granted, or 0 if it has none.
func LeasedSince(r record.Reader, l record.LaneID, consumer string) (since policy.Time, err error) {
	seen := 0
	prefix := record.OpenLeasePrefix(l).Text(ConsumerName(consumer))
	err = ScanLeaseIndex(r, prefix, false, func(o OpenLease) (bool, error) {
		since = min(cmp.Or(since, o.GrantedAt), o.GrantedAt)
		seen++
		return seen < leaseSample, nil
	})
	return since, err
}
