package stream

import (
	"slices"
	"strings"
)

// Attribute is a name and a value. In a Filter, an entry must have that attribute with that value.
type Attribute struct{ Name, Value string }

// Choice is a filter condition that an entry meets if its attribute Name has any of Values.
type Choice struct {
	Name   string   `json:"name"`
	Values []string `json:"values"`
}

func (c Choice) matches(a Attribute) bool {
	return a.Name == c.Name && slices.Contains(c.Values, a.Value)
}

// Filter selects entries. Every part that is set must match.
type Filter struct {
	EventTypes []string    `json:"event_types,omitempty"` // exact, or a prefix that ends in ".*"
	Origin     string      `json:"origin,omitempty"`
	Attributes []Attribute `json:"attributes,omitempty"`
	// OriginPrefix is a prefix that the entry's origin must have.
	OriginPrefix string `json:"origin_prefix,omitempty"`
	// Choices are sorted by name.
	Choices []Choice `json:"choices,omitempty"`
	// None selects no entry, whatever the other parts are.
	None bool `json:"none,omitempty"`
	// Versions says which version of an event the subscription gets.
	Versions Versions `json:"versions,omitzero"`

	earlier    EarlierChoice
	ofEndpoint bool // set by Decode, because definitions from before apply version 14 have no Versions
}

// Labels are the parts of an entry that a filter can test.
type Labels struct {
	EventType, Origin string
	Attributes        []Attribute
	// Versions has all versions of EventType, oldest first, as the platform's catalog had them at the publish. It is
	// nil for a type without other versions.
	Versions []string
	// Whole is set with Versions if the entry is the whole event; see Paired. From apply version 15, like Parts.
	Whole bool
	// Parts are the versions that the payload has, beginning with EventType.
	Parts Parts
}

// SelectsAll reports whether the filter selects every entry of a partition. paired says that some of those entries may
// be Paired.
func (f *Filter) SelectsAll(paired bool) bool {
	conditions := len(f.EventTypes) + len(f.Origin) + len(f.OriginPrefix) + len(f.Attributes) + len(f.Choices)
	return !f.None && conditions == 0 && !(paired && f.takesOneOfPair())
}

// AttributeNames returns the sorted names of the attributes that the filter tests.
func (f *Filter) AttributeNames() (names []string) {
	for _, a := range f.Attributes {
		names = append(names, a.Name)
	}
	for _, c := range f.Choices {
		names = append(names, c.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Matches reports whether the filter selects a new entry.
func (f *Filter) Matches(e Labels) bool { return f.MatchesAt(e, 1<<64-1) }

// MatchesAt reports whether the filter selects the entry at an offset.
func (f *Filter) MatchesAt(e Labels, offset uint64) bool {
	if f.None || f.Origin != "" && f.Origin != e.Origin || !strings.HasPrefix(e.Origin, f.OriginPrefix) {
		return false
	}
	_, refused := f.RefusingAttribute(e)
	return !refused && f.MatchesType(e, offset)
}

// RefusingAttribute returns the name of the first attribute for which an entry has no value that the filter wants.
func (f *Filter) RefusingAttribute(e Labels) (name string, refused bool) {
	for _, want := range f.Attributes {
		if !slices.Contains(e.Attributes, want) {
			return want.Name, true
		}
	}
	for _, want := range f.Choices {
		if !slices.ContainsFunc(e.Attributes, want.matches) {
			return want.Name, true
		}
	}
	return "", false
}

// MatchesType reports whether the filter selects the type of the entry at an offset. Any version selects the event.
func (f *Filter) MatchesType(e Labels, offset uint64) bool {
	if e.Paired() {
		return f.matchesPaired(e, offset)
	}
	return f.listsType(e.EventType) || slices.ContainsFunc(f.lineOf(&e), f.listsType)
}

func (f *Filter) listsType(eventType string) bool {
	return len(f.EventTypes) == 0 || slices.ContainsFunc(f.EventTypes, func(pattern string) bool {
		return TypeMatches(pattern, eventType)
	})
}

// TypeMatches reports whether an event type is the pattern, or begins with what precedes the pattern's final *.
func TypeMatches(pattern, eventType string) bool {
	prefix, wild := strings.CutSuffix(pattern, "*")
	return eventType == pattern || wild && strings.HasPrefix(eventType, prefix)
}

// Index finds the filters that match an entry, at a cost that grows with the matches and not with the number of
// filters. It is an inverted index: each filter is listed under the terms (name and value pairs) of one of its
// conditions, and Match tests only the filters that are listed under a term of the entry. The zero value is empty.
type Index[T comparable] struct {
	buckets map[Attribute][]*indexed[T]
	members map[T]*indexed[T]
	round   uint64
}

type indexed[T comparable] struct {
	value  T
	filter *Filter
	terms  []Attribute // the index keys of the filter; every matching entry has at least one of them
	round  uint64      // number of the last Match call that tested the filter, so that no call tests it twice
}

// The terms for event types and origins use names that no attribute can have. Every entry has the zero term, under
// which filters without conditions are listed.
const (
	termType         = ":type"
	termPrefix       = ":prefix"
	termOrigin       = ":origin"
	termOriginPrefix = ":origin-prefix"
)

// Set adds a value to the index with the filter that selects its entries, or replaces the value's filter. The filter is
// indexed by the condition that the fewest other filters share, so that Match has few filters to test for each entry.
func (x *Index[T]) Set(value T, f *Filter) {
	x.Remove(value)
	if x.members == nil {
		x.buckets = map[Attribute][]*indexed[T]{}
		x.members = map[T]*indexed[T]{}
	}
	m := &indexed[T]{value: value, filter: f, terms: []Attribute{{}}}
	fewest := -1
	for _, terms := range f.conditions() {
		sharing := 0
		for _, term := range terms {
			sharing += len(x.buckets[term])
		}
		if fewest < 0 || sharing < fewest {
			m.terms = terms
			fewest = sharing
		}
	}
	x.members[value] = m
	for _, term := range m.terms {
		x.buckets[term] = append(x.buckets[term], m)
	}
}

// conditions lists the filter's conditions, all of which must hold. Each condition is a list of terms, of which a
// matching entry has at least one.
func (f *Filter) conditions() (all [][]Attribute) {
	for _, a := range f.Attributes {
		all = append(all, []Attribute{a})
	}
	for _, c := range f.Choices {
		var terms []Attribute
		for _, value := range c.Values {
			terms = append(terms, Attribute{c.Name, value})
		}
		all = append(all, terms)
	}
	if f.Origin != "" {
		all = append(all, []Attribute{{termOrigin, f.Origin}})
	}
	if f.OriginPrefix != "" {
		all = append(all, []Attribute{{termOriginPrefix, f.OriginPrefix}})
	}
	var types []Attribute
	for _, pattern := range f.EventTypes {
		if prefix, wild := strings.CutSuffix(pattern, "*"); wild {
			types = append(types, Attribute{termPrefix, prefix[:strings.LastIndexByte(prefix, '.')+1]})
		} else {
			types = append(types, Attribute{termType, pattern})
		}
	}
	if types != nil {
		for _, version := range slices.Concat(f.Versions.Lines...) {
			types = append(types, Attribute{termType, version})
		}
		all = append(all, types)
	}
	return all
}

// Remove drops a value, if the index has it.
func (x *Index[T]) Remove(value T) {
	m := x.members[value]
	if m == nil {
		return
	}
	delete(x.members, value)
	for _, term := range m.terms {
		x.buckets[term] = slices.DeleteFunc(x.buckets[term], func(other *indexed[T]) bool { return other == m })
		if len(x.buckets[term]) == 0 {
			delete(x.buckets, term)
		}
	}
}

// Match calls found once for each value whose filter selects the entry at an offset.
func (x *Index[T]) Match(e Labels, offset uint64, found func(T)) {
	x.round++
	try := func(term Attribute) {
		for _, m := range x.buckets[term] {
			if m.round != x.round {
				m.round = x.round
				if m.filter.MatchesAt(e, offset) {
					found(m.value)
				}
			}
		}
	}
	try(Attribute{})
	tryType := func(eventType string) {
		try(Attribute{termType, eventType})
		for end := range len(eventType) + 1 {
			if end == 0 || eventType[end-1] == '.' {
				try(Attribute{termPrefix, eventType[:end]})
			}
		}
	}
	tryType(e.EventType)
	for _, version := range e.Versions {
		tryType(version)
	}
	try(Attribute{termOrigin, e.Origin})
	for last := range len(e.Origin) {
		try(Attribute{termOriginPrefix, e.Origin[:last+1]})
	}
	for _, a := range e.Attributes {
		try(a)
	}
}
