package stream

import "testing"

func TestASubscriptionGetsExactlyOneVersion(t *testing.T) {
	line := []string{"a", "a.v2", "a.v3"}
	event := func(known int, types ...string) Labels {
		e := Labels{EventType: types[0], Versions: line[:known], Whole: known > 0}
		for _, name := range types {
			e.Parts = append(e.Parts, Part{Type: name})
		}
		return e
	}
	for name, c := range map[string]struct {
		types, optIn []string
		event        Labels
		want         string
	}{
		"no choice":                         {event: event(3, "a", "a.v2", "a.v3"), want: "a"},
		"its own choice":                    {optIn: line[1:2], event: event(3, "a", "a.v2", "a.v3"), want: "a.v2"},
		"the version that the filter names": {types: line[2:], event: event(3, "a", "a.v2", "a.v3"), want: "a.v3"},
		"a choice before the filter":        {types: line[2:], optIn: line[:1], event: event(3, "a", "a.v3"), want: "a"},
		"a prefix of only newer versions":   {types: []string{"a.*"}, event: event(3, "a", "a.v2"), want: "a"},
		"the newest older one":              {optIn: line[2:], event: event(3, "a", "a.v2"), want: "a.v2"},
		"never a newer one than it asks":    {optIn: line[1:2], event: event(3, "a", "a.v3"), want: "a"},
		"the oldest after a retirement":     {types: line[:1], event: event(3, "a.v2", "a.v3"), want: "a.v2"},
		"a version from after the publish":  {types: line[2:], event: event(2, "a", "a.v2"), want: "a.v2"},
		"an event from before any version":  {types: line[2:], event: event(0, "a"), want: "a"},
	} {
		f := Filter{EventTypes: c.types, Versions: Versions{OptIn: c.optIn, Lines: [][]string{line}}}
		if !f.Matches(c.event) {
			t.Errorf("%s: the event is not selected", name)
		}
		if got := c.event.Parts[f.Choose(&c.event)].Type; got != c.want {
			t.Errorf("%s: it gets %s, want %s", name, got, c.want)
		}
	}
}

func TestAGivenIDNamesNoPosition(t *testing.T) {
	for partition := range uint32(MaxPartitions) {
		given := NewGivenID("ns", "orders:", partition, 7, 9)
		if at := given.Entry(); !at.IsGiven() || at.Home() != partition || !given.BelongsTo("ns", "orders:") {
			t.Errorf("the given ID in partition %d has the entry %v", partition, at)
		}
		if placed := NewEventID("ns", "orders:", EntryID{partition, 7}, 9); placed == given || placed.Entry().IsGiven() {
			t.Errorf("the ID of entry %d-7 is a given one", partition)
		}
	}
}
