package stream

import (
	"slices"
	"strings"
)

// An event type can replace an older one. One entry then has the event in several versions, and each subscription gets
// one of them. Apply cannot read the platform's catalog, so the node that takes a publish writes the type's versions
// into the entry, and the node that takes a subscription's definition writes them into the filter.

// MaxVersions is how many versions an event type may have.
const MaxVersions = 8

// Versions is a subscription's choice among the versions of event types.
type Versions struct {
	// OptIn lists the chosen versions.
	OptIn []string `json:"opt_in,omitempty"`
	// All is set for an endpoint that is not a customer's, which gets both entries of a pair.
	All bool `json:"all,omitempty"`
	// Lines has a list for each newer version that the subscription names: the versions up to that one, oldest first.
	// An entry from before that version existed does not list it. From apply version 15.
	Lines [][]string `json:"lines,omitempty"`
}

// lineOf returns all versions of an entry's type that the entry or the filter knows, oldest first.
func (f *Filter) lineOf(e *Labels) []string {
	line := e.Versions
	for _, own := range f.Versions.Lines {
		if len(own) > len(line) && slices.Contains(own, e.EventType) {
			line = own
		}
	}
	return line
}

// Wanted returns the index of the version that a subscription asks for: the one that it has chosen, or else the one
// that its filter names, or else the oldest.
func (f *Filter) Wanted(versions []string) int {
	if chosen := newestOf(versions, f.Versions.OptIn); chosen >= 0 {
		return chosen
	}
	return max(newestOf(versions, f.EventTypes), 0)
}

// Choose returns the index in e.Parts of the version that a subscription gets: the one that it asks for, or else the
// newest older one, or else the oldest that the event has.
func (f *Filter) Choose(e *Labels) int {
	line := f.lineOf(e)
	for i, part := range slices.Backward(e.Parts) {
		if at := slices.Index(line, part.Type); at >= 0 && at <= f.Wanted(line) {
			return i
		}
	}
	return 0
}

// newestOf returns the index of the newest version that names lists, or -1.
func newestOf(versions, names []string) int {
	for i, version := range slices.Backward(versions) {
		if slices.Contains(names, version) {
			return i
		}
	}
	return -1
}

// Part is one version within the payload of an event.
type Part struct {
	Type  string
	Bytes uint32
	Hash  [32]byte // SHA-256
}

// Parts divides a payload that has several versions, one after another and oldest first. Storage, retention and erasure
// thus see one payload. It is nil for a payload with one version.
type Parts []Part

// Start returns where the version with an index begins.
func (p Parts) Start(index int) (n uint64) {
	for _, part := range p[:index] {
		n += uint64(part.Bytes)
	}
	return n
}

// Split returns the oldest version of a payload, and the newer ones by their types. A payload that was not read, or was
// removed, has none.
func (p Parts) Split(payload []byte) (oldest []byte, newer map[string][]byte) {
	if len(p) == 0 || uint64(len(payload)) != p.Start(len(p)) {
		return payload, nil
	}
	newer = map[string][]byte{}
	for i := 1; i < len(p); i++ {
		newer[p[i].Type] = payload[p.Start(i):p.Start(i+1)]
	}
	return payload[:p[0].Bytes], newer
}

// Selects reports whether a selector takes an event type. A selector is a pattern as for TypeMatches, followed by the
// other versions of the types that it matches, each after a space. An empty selector takes every type.
func Selects(selector, eventType string) bool {
	for pattern := range strings.FieldsSeq(selector) {
		if TypeMatches(pattern, eventType) {
			return true
		}
	}
	return selector == ""
}
