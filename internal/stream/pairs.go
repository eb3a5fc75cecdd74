package stream

import "slices"

// Before apply version 15, each version of an event was an entry of its own. Such a pair may still be in a stream, in a
// log, or among the delayed publishes. A customer's endpoint gets the entry of its version, and every other
// subscription gets each entry that its filter lists.

// Paired reports whether the entry is only one version of its event.
func (e *Labels) Paired() bool { return len(e.Versions) > 0 && !e.Whole }

func (f *Filter) takesOneOfPair() bool { return f.ofEndpoint && !f.Versions.All }

// VersionAt returns the version in which the filter takes the event of the entry at an offset, if that is paired.
func (f *Filter) VersionAt(e Labels, offset uint64) string {
	switch {
	case !e.Paired() || !f.takesOneOfPair():
		return e.EventType
	case offset < f.earlier.Before:
		return e.Versions[max(newestOf(e.Versions, f.earlier.OptIn), 0)]
	}
	return e.Versions[max(newestOf(e.Versions, f.Versions.OptIn), 0)]
}

// matchesPaired is MatchesType for a paired entry.
func (f *Filter) matchesPaired(e Labels, offset uint64) bool {
	if !f.takesOneOfPair() {
		return f.listsType(e.EventType)
	}
	if f.VersionAt(e, offset) != e.EventType {
		return false
	}
	// A version takes the place of the older ones. The filter may name the version that is chosen now, although an
	// earlier choice holds for this entry.
	newest := max(slices.Index(e.Versions, e.EventType), newestOf(e.Versions, f.Versions.OptIn), 0)
	return slices.ContainsFunc(e.Versions[:newest+1], f.listsType)
}

// EarlierChoice is the OptIn that holds for the pairs of a partition from before an endpoint changed its choice. The
// relay may have taken one version of an event and not yet passed the other, which the new choice would send as well.
type EarlierChoice struct {
	OptIn  []string
	Before uint64 // the offset of the first entry after the change; 0 if there was no change
}

// With returns the filter for a partition in which an earlier choice holds.
func (f Filter) With(earlier EarlierChoice) *Filter {
	f.earlier = earlier
	return &f
}
