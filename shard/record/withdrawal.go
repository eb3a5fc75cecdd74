package record

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Withdrawal says that the selected events must not be sent any more, or takes that back. It changes no entry and no
// message: whatever would send one asks here first. So it costs the same for any number of events and customers, and
// holds for the subscriptions that are created later. From apply version 15.
type Withdrawal struct {
	Namespace     string      // empty: all
	Order         uint64      // the operation's place in the control group's log, so that all shards agree
	Index         uint64      // of the shard's log entry that has stored it
	EventTypes    string      // see stream.Selects
	After, Before policy.Time // published at or after, and before; 0: no bound
	Began         policy.Time // no later event is selected
	ByCustomer    bool
	Undo          bool
}

// Last returns the latest time of a selected event.
func (w *Withdrawal) Last() policy.Time {
	if w.Before == 0 {
		return w.Began
	}
	return min(w.Before-1, w.Began)
}

// Publication is what a withdrawal selects an event by.
type Publication struct {
	EventType string
	At        policy.Time // when its publisher sent it, which neither a delay nor a copy to another stream changes
}

// Publication returns what a withdrawal selects the entry by.
func (e *StreamEntry) Publication() Publication {
	event := OfEvent{Given: e.Given, OriginalAt: e.OriginalAt}
	return Publication{e.EventType, event.PublishedAt(e.At)}
}

// Publication returns what a withdrawal selects the message by.
func (m *Message) Publication() Publication {
	if m.Source == nil {
		return Publication{m.EventType(), m.OfEvent.PublishedAt(m.AcceptedAt)}
	}
	return Publication{m.Source.EventType, m.OfEvent.PublishedAt(m.Source.PublishedAt)}
}

// Withdrawals is a list in the order of Withdrawal.Order.
type Withdrawals []Withdrawal

// Of returns the withdrawal that holds for an event, or nil. The platform's comes before a customer's. Each side takes
// back its own, and the platform also a customer's if it acts in that namespace.
func (all Withdrawals) Of(p Publication) *Withdrawal {
	var ofPlatform, ofCustomer *Withdrawal
	for i := range all {
		w := &all[i]
		switch {
		case p.At < w.After || p.At > w.Last() || !stream.Selects(w.EventTypes, p.EventType):
		case !w.Undo && w.ByCustomer:
			ofCustomer = w
		case !w.Undo:
			ofPlatform = w
		case w.ByCustomer:
			ofCustomer = nil
		case w.Namespace == "":
			ofPlatform = nil
		default:
			ofPlatform, ofCustomer = nil, nil
		}
	}
	return cmp.Or(ofPlatform, ofCustomer)
}

// Have reports whether an entry is withdrawn.
func (all Withdrawals) Have(e *StreamEntry) bool {
	return len(all) > 0 && all.Of(e.Publication()) != nil
}

// Sort restores the order of the list.
func (all Withdrawals) Sort() {
	slices.SortFunc(all, func(a, b Withdrawal) int { return cmp.Compare(a.Order, b.Order) })
}

// WithdrawalsKey returns the key of one namespace's withdrawals, or with an empty name of those for all namespaces.
func WithdrawalsKey(namespace string) []byte { return NewKey(KeyWithdrawals).Text(namespace) }

// GetWithdrawals reads the withdrawals that concern a namespace.
func GetWithdrawals(r Reader, namespace string) (all Withdrawals, err error) {
	for _, scope := range slices.Compact([]string{"", namespace}) {
		list, err := GetRecord(r, WithdrawalsKey(scope), DecodeWithdrawals)
		if err != nil {
			return nil, err
		}
		if list != nil {
			all = append(all, *list...)
		}
	}
	all.Sort()
	return all, nil
}

func EncodeWithdrawals(all Withdrawals) []byte {
	e := NewRecord(64)
	e.Uint(uint64(len(all)))
	for _, w := range all {
		e.Texts(w.Namespace, w.EventTypes)
		e.Uints(w.Order, w.Index)
		e.times(w.After, w.Before, w.Began)
		e.Bool(w.ByCustomer)
		e.Bool(w.Undo)
	}
	return e.B
}

func DecodeWithdrawals(b []byte) (*Withdrawals, error) {
	d := OpenRecord("withdrawals", b)
	var all Withdrawals
	for range d.Count() {
		all = append(all, Withdrawal{
			Namespace:  d.Text(),
			EventTypes: d.Text(),
			Order:      d.Uint(),
			Index:      d.Uint(),
			After:      d.Time(),
			Before:     d.Time(),
			Began:      d.Time(),
			ByCustomer: d.Bool(),
			Undo:       d.Bool(),
		})
	}
	return &all, d.Finish()
}
