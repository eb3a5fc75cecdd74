package delivery

import (
	"fmt"
	"slices"
)

// Opener opens a target from the encoded description that a destination holds.
type Opener func(encoded []byte) (Target, error)

// Source is what a target is opened from.
type Source struct {
	// Namespace owns the destination. It decides which secrets the specification may refer to.
	Namespace string
	// Spec is the adapter's own encoding of the target.
	Spec []byte
	// Credentials is the specification of a newer version that sends to the same place. If it is set, the target uses
	// its credentials in place of those in Spec.
	Credentials []byte
	// RetriesUnknown says that an UNKNOWN attempt is retried rather than held. An adapter may then let requests share a
	// fate, such as that of one connection.
	RetriesUnknown bool
}

// SourceOpener is an Opener that is also told whose target it opens.
type SourceOpener func(Source) (Target, error)

// Registry finds the opener of an adapter kind. Fill it at start; afterwards it is only read, so it needs no lock.
type Registry struct{ openers map[string]SourceOpener }

// Register adds a kind. The same kind twice is a programmer's error and panics.
func (r *Registry) Register(kind string, open Opener) {
	var fromSource SourceOpener
	if open != nil {
		fromSource = func(s Source) (Target, error) { return open(s.Spec) }
	}
	r.RegisterSource(kind, fromSource)
}

// RegisterSource is Register for an adapter that needs more than the specification.
func (r *Registry) RegisterSource(kind string, open SourceOpener) {
	if kind == "" || open == nil {
		panic("delivery: register: kind and opener are needed")
	}
	if _, twice := r.openers[kind]; twice {
		panic("delivery: register: kind " + kind + " is registered twice")
	}
	if r.openers == nil {
		r.openers = make(map[string]SourceOpener)
	}
	r.openers[kind] = open
}

// Open opens a target. The error is ErrUnknownAdapter for a kind that is not registered; otherwise the adapter's.
func (r *Registry) Open(kind string, encoded []byte) (Target, error) {
	return r.OpenSource(kind, Source{Spec: encoded})
}

// OpenSource is Open for the target of a namespace.
func (r *Registry) OpenSource(kind string, s Source) (Target, error) {
	open, ok := r.openers[kind]
	if !ok {
		return nil, fmt.Errorf("%w: %q", ErrUnknownAdapter, kind)
	}
	return open(s)
}

// Kinds lists what is registered, sorted.
func (r *Registry) Kinds() []string {
	kinds := make([]string, 0, len(r.openers))
	for k := range r.openers {
		kinds = append(kinds, k)
	}
	slices.Sort(kinds)
	return kinds
}
