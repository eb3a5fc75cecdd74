package control

import (
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// maxWithdrawalBytes bounds what one side's withdrawals take in a record. It has room for some thousands.
const maxWithdrawalBytes = 256 << 10

// Withdraw stores a withdrawal, or what takes one back. It replaces the earlier records that it covers, so that whoever
// has reached the limit can make room. The result is Deduplicated if an undo finds nothing to take back.
func (t *Tx) Withdraw(c *command.Withdraw) (command.Result, error) {
	w := c.Withdrawal
	w.Index = t.Entry.Index
	switch {
	case !t.Follows(rules.Withdrawals):
		rej := record.ErrNotSupported.With("withdrawal", "needs apply version %d", rules.Withdrawals)
		return command.Result{Rejected: rej}, nil
	case len(w.Namespace) > record.MaxDestinationName || len(w.EventTypes) > command.MaxSelectorBytes || w.Began <= 0:
		return command.Result{Rejected: record.ErrInvalidArgument.With("withdrawal", "is malformed")}, nil
	}
	all, err := record.GetWithdrawals(t.State, w.Namespace)
	if err != nil || slices.ContainsFunc(all, func(old record.Withdrawal) bool { return old.Order == w.Order }) {
		return command.Result{}, err
	}
	// A record for all namespaces cannot see those of each namespace, which it may take back too.
	undoesNothing := w.Undo && !slices.ContainsFunc(all, func(old record.Withdrawal) bool { return undoes(&w, &old) })
	if undoesNothing && (w.Namespace != "" || t.Meta.Withdrawn.Index == 0) {
		return command.Result{Deduplicated: true}, nil
	}
	all = append(slices.DeleteFunc(all, func(old record.Withdrawal) bool {
		return old.Namespace != w.Namespace || replaces(&w, &old)
	}), w)
	all.Sort()
	otherSide := func(old record.Withdrawal) bool { return old.ByCustomer != w.ByCustomer }
	own := slices.DeleteFunc(slices.Clone(all), otherSide)
	if len(record.EncodeWithdrawals(own)) > maxWithdrawalBytes {
		return command.Result{Rejected: record.ErrInvalidArgument.With("include_held", "%d withdrawals are stored, "+
			"which is the limit; undo the old ones, whose events are gone", len(own)-1)}, nil
	}
	t.Meta.Withdrawn.Began = max(t.Meta.Withdrawn.Began, w.Began)
	t.Meta.Withdrawn.Index = w.Index
	r := command.Result{Deduplicated: undoesNothing}
	return r, t.State.Set(record.WithdrawalsKey(w.Namespace), record.EncodeWithdrawals(all))
}

// undoes reports whether an undo may take back some of the events of a withdrawal.
func undoes(undo, w *record.Withdrawal) bool {
	names := func(a, b *record.Withdrawal) bool {
		return a.EventTypes == "" || slices.ContainsFunc(strings.Fields(b.EventTypes), func(pattern string) bool {
			return stream.Selects(a.EventTypes, pattern)
		})
	}
	overlaps := undo.After <= w.Last() && w.After <= undo.Last() && (names(undo, w) || names(w, undo))
	return !w.Undo && (w.ByCustomer || !undo.ByCustomer) && overlaps
}

// replaces reports whether a record leaves an earlier one of its namespace without any effect.
func replaces(w, old *record.Withdrawal) bool {
	covers := w.After <= old.After && w.Last() >= old.Last() && (w.EventTypes == "" || w.EventTypes == old.EventTypes)
	return covers && old.Order < w.Order && old.ByCustomer == w.ByCustomer && (w.Undo || !old.Undo)
}

// rewindWithdrawals keeps a withdrawal that began at a false time from selecting the events that are still to come.
func (t *Tx) rewindWithdrawals() error {
	if t.Meta.Withdrawn.Began < t.Now {
		return nil
	}
	t.Meta.Withdrawn.Began = t.Now - 1
	prefix := record.NewKey(record.KeyWithdrawals)
	var lists []record.Withdrawals
	err := record.ScanRecords(t.State, prefix, record.PrefixEnd(prefix), record.DecodeWithdrawals,
		func(all *record.Withdrawals) (bool, error) {
			lists = append(lists, *all)
			return true, nil
		})
	if err != nil {
		return err
	}
	for _, all := range lists {
		for i := range all {
			all[i].Began = min(all[i].Began, t.Now-1)
		}
		if err := t.State.Set(record.WithdrawalsKey(all[0].Namespace), record.EncodeWithdrawals(all)); err != nil {
			return err
		}
	}
	return nil
}

// refuseWithdrawn refuses to send the message of a withdrawn event again, unless a replay names the message and
// comes from the platform or from the customer that has withdrawn the event.
func (t *Tx) refuseWithdrawn(p *Page, m *record.Message) (*record.Rejection, error) {
	w, err := t.WithdrawalOf(m.Namespace, m.Publication())
	if err != nil || w == nil {
		return nil, err
	}
	byID := p.Action == record.ActionReplay && len(p.Selection.Messages) > 0
	if byID && (!t.isCustomer(p.Party, p.Actor) || w.ByCustomer && p.Party == record.PartyKey) {
		return nil, nil
	}
	return record.ErrWithdrawn.With("message_id", "%s is of an event that its sender has withdrawn", m.ID), nil
}
