package catalog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
)

// An endpoint is a destination that owns the push subscription of the same name. The subscription's definition is
// marked as owned, and only commands on the destination change or delete it. There is one exception: the forced
// deletion of a stream removes all of the stream's subscriptions, and Destination.Subscribe then describes a
// subscription that no longer exists.

// ErrOwned means that a subscription belongs to an endpoint, and can be changed only through its destination.
var ErrOwned = errors.New("catalog: the subscription belongs to its destination")

// Subscribe selects the stream entries that an endpoint receives.
type Subscribe struct {
	Stream     string            `json:"stream"`
	EventTypes []string          `json:"event_types,omitempty"`
	Attributes []AttributeChoice `json:"attributes,omitempty"` // sorted by name
	OptIn      []string          `json:"opt_in,omitempty"`     // from apply version 14
}

// AttributeChoice is a filter on stream entries: the attribute Name must have one of Values.
type AttributeChoice struct {
	Name   string   `json:"name"`
	Values []string `json:"values"`
}

// The values of Destination.Profile, which may also be empty.
const (
	ProfileCustomer = "customer"
	ProfileNone     = "none"
)

// HasKeptFields reports whether a definition has a description, labels, a subscription or a profile, or is switched
// off. A call that applies the destination again keeps these fields unless it names them.
func (d *Destination) HasKeptFields() bool {
	return d.Description != "" || d.Labels != "" || d.Subscribe != nil || d.Profile != "" || d.SwitchedOff
}

// OwnedSubscription returns the newest version of the subscription that a destination owns, or false if the destination
// owns none.
func OwnedSubscription(r Reader, namespace, destination string) (Version, bool, error) {
	if stream.IsKey(destination) {
		return Version{}, false, nil
	}
	n, err := Subscriptions.Lookup(r, namespace, destination)
	if err != nil {
		return Version{}, false, err
	}
	if !n.Live {
		return Version{}, false, nil
	}
	v, _, err := Newest(r, namespace, n.Key)
	if err != nil {
		return Version{}, false, err
	}
	if !v.Spec.owned() {
		return Version{}, false, nil
	}
	return v, true, nil
}

// owned reports whether the definition is a subscription that an endpoint owns.
func (d *Destination) owned() bool {
	if d.kind() != stream.KindSubscription {
		return false
	}
	// A decoding error can be ignored, because the shards refuse a definition that does not decode.
	s, _ := stream.Decode[stream.Subscription](d.Target.Spec)
	return s.Owned
}

// RefuseOwned returns the verdict ErrOwned if key is the internal name of a subscription that an endpoint owns.
func RefuseOwned(r Reader, namespace, key string) (verdict, err error) {
	if !stream.IsSubscription(key) {
		return nil, nil
	}
	v, ok, err := OwnedSubscription(r, namespace, stream.Name(key))
	if !ok || v.Spec.Name != key {
		return nil, err
	}
	return fmt.Errorf("%w: change or remove `subscribe` of destination %q, or delete that destination", ErrOwned,
		stream.Name(key)), nil
}

// apply stores a definition and, for an endpoint, also creates, updates or deletes the subscription
// that the endpoint owns. If any part is refused, nothing changes.
func (c *ApplyDestination) apply(st State, m *meta) (Result, error) {
	if c.Spec.DeadLetter.ExportExpired && !m.version.Has(rules.ExpiredExports) {
		verdict := fmt.Errorf("%w: include_expired needs apply version %d", ErrUpgradeRequired, rules.ExpiredExports)
		return Result{Err: verdict}, nil
	}
	if !m.version.Has(rules.Endpoints) {
		if c.Subscription != nil || c.Spec.HasKeptFields() || c.Spec.FollowNewest {
			verdict := fmt.Errorf("%w: endpoints need apply version %d", ErrUpgradeRequired, rules.Endpoints)
			return Result{Err: verdict}, nil
		}
		return applyDestination(st, m, c)
	}
	if c.Spec.SwitchedOff && !m.version.Has(rules.SwitchingOff) {
		verdict := fmt.Errorf("%w: switched_off needs apply version %d", ErrUpgradeRequired, rules.SwitchingOff)
		return Result{Err: verdict}, nil
	}
	if verdict, err := c.checkAdoptedKey(st, m); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if verdict, err := c.checkEndpoint(st); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	return atomically(st, m, func(st State) (Result, error) {
		r, err := applyDestination(st, m, c)
		if err != nil {
			return r, err
		}
		if r.Err != nil {
			return r, nil
		}
		had, has, err := OwnedSubscription(st, c.Namespace, c.Spec.Name)
		if err != nil {
			return r, err
		}
		// The old subscription is deleted if the endpoint no longer subscribes, or if the new subscription has another
		// internal name, for example because it reads another stream.
		if has && (c.Spec.Subscribe == nil || c.Subscription != nil && c.Subscription.Name != had.Spec.Name) {
			one, err := deleteOwned(st, m, &had, c.Actor, &c.Accepted)
			r.include(&one)
			if err != nil {
				return r, err
			}
			if r.Err != nil {
				return r, nil
			}
		}
		if c.Subscription != nil {
			var one Result
			one, err = applyDestination(st, m, &ApplyDestination{
				Namespace: c.Namespace,
				Spec:      *c.Subscription,
				Actor:     c.Actor,
			})
			r.include(&one)
		}
		return r, err
	})
}

// checkEndpoint refuses a command that would break the tie between an endpoint and its subscription, or that could drop
// fields which the proposer has not seen.
func (c *ApplyDestination) checkEndpoint(r Reader) (verdict, err error) {
	if s := c.Subscription; s != nil && (c.Spec.Subscribe == nil || !s.owned() || stream.Name(s.Name) != c.Spec.Name) {
		return fmt.Errorf("%w: the subscription is not that of %q", ErrInvalid, c.Spec.Name), nil
	}
	if stream.IsKey(c.Spec.Name) {
		return RefuseOwned(r, c.Namespace, c.Spec.Name)
	}
	// A proposer that sets no Edit.Version did not start from the newest version, so its definition could drop the
	// fields that must be kept (see HasKeptFields).
	last, _, err := Newest(r, c.Namespace, c.Spec.Name)
	if c.Edit.Version == 0 && !last.Deleted && last.Spec.HasKeptFields() {
		verdict = fmt.Errorf("%w: it is at version %d now", ErrConcurrentEdit, last.Version)
	}
	return verdict, err
}

// AdoptsDefaults reports whether the command gives an endpoint other defaults than it had in before.
func (c *ApplyDestination) AdoptsDefaults(before *ApplyDestination) bool {
	wasEndpoint := before.Spec.Profile == ProfileCustomer && c.Spec.Profile == ProfileCustomer
	return wasEndpoint && !bytes.Equal(before.Spec.Defaults, c.Spec.Defaults)
}

// include merges the result of a command on an endpoint's subscription into the endpoint's result r. A refusal replaces
// r.
func (r *Result) include(one *Result) {
	if one.Err != nil {
		*r = Result{Err: one.Err}
		return
	}
	r.Subscriptions = append(r.Subscriptions, one.Version)
	r.Changed = r.Changed || one.Changed
}

func (c *DeleteDestination) apply(st State, m *meta) (Result, error) {
	return deleteWithSubscription(st, m, c, false, "")
}

// deleteWithSubscription deletes a definition and the subscription that it owns. If either deletion is refused, nothing
// changes.
func deleteWithSubscription(st State, m *meta, c *DeleteDestination, force bool, operation string) (Result, error) {
	had, has, err := OwnedSubscription(st, c.Namespace, c.Name)
	if err != nil {
		return Result{}, err
	}
	if !has {
		return deleteDestination(st, m, c, force, operation)
	}
	accepted := &c.Accepted
	if operation != "" { // an operation's deletion is forced, so the risk to unread entries is not checked
		accepted = nil
	}
	return atomically(st, m, func(st State) (Result, error) {
		one, err := deleteOwned(st, m, &had, c.Actor, accepted)
		if err != nil {
			return one, err
		}
		if one.Err != nil {
			return one, nil
		}
		r, err := deleteDestination(st, m, c, force, operation)
		if r.Err == nil {
			r.include(&one)
		}
		return r, err
	})
}

// deleteOwned deletes an endpoint's subscription. That needs no operation, because a push subscription has no lanes to
// close. The deletion is refused if it puts unread stream entries at a risk (Exposure) other than accepted, unless
// accepted is nil.
func deleteOwned(st State, m *meta, v *Version, actor string, accepted *Exposure) (Result, error) {
	if accepted != nil {
		e, err := ExposureOfDelete(st, v.Namespace, v.Spec.Name)
		if verdict := e.refuseUnless(*accepted, v.Spec.Name); verdict != nil || err != nil {
			return Result{Err: verdict}, err
		}
	}
	c := &DeleteDestination{Namespace: v.Namespace, Name: v.Spec.Name, Actor: actor}
	return deleteDestination(st, m, c, false, "")
}

// atomically calls change. If change returns a verdict, atomically undoes its writes to the state and to m.
func atomically(st State, m *meta, change func(State) (Result, error)) (Result, error) {
	j := &journal{State: st}
	before := *m
	r, err := change(j)
	if err != nil {
		return r, err
	}
	if r.Err == nil {
		return r, nil
	}
	*m = before
	for _, was := range slices.Backward(j.undo) {
		if was.existed {
			err = cmp.Or(err, st.Set(was.key, was.value))
		} else {
			err = cmp.Or(err, st.Delete(was.key))
		}
	}
	return r, err
}

// journal is a State that remembers the previous value of every state key that it writes or deletes, so that atomically
// can undo the writes.
type journal struct {
	State
	undo []overwritten
}

type overwritten struct {
	key, value []byte
	existed    bool
}

func (j *journal) remember(key []byte) error {
	value, existed, err := j.Get(key)
	j.undo = append(j.undo, overwritten{key: bytes.Clone(key), value: bytes.Clone(value), existed: existed})
	return err
}

func (j *journal) Set(key, value []byte) error {
	if err := j.remember(key); err != nil {
		return err
	}
	return j.State.Set(key, value)
}

func (j *journal) Delete(key []byte) error {
	if err := j.remember(key); err != nil {
		return err
	}
	return j.State.Delete(key)
}
