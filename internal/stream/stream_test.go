package stream

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/policy"
)

func TestMatches(t *testing.T) {
	e := Labels{EventType: "order.paid", Origin: "shop", Attributes: []Attribute{{"a", "1"}, {"b", "2"}}}
	for f, want := range map[*Filter]bool{
		{}: true,
		{EventTypes: []string{"user", "order.paid"}}:      true,
		{EventTypes: []string{"order.*"}, Origin: "shop"}: true,
		{EventTypes: []string{"*"}, Origin: "other"}:      false,
		{EventTypes: []string{"order", "order.paid.*"}}:   false,
		{Attributes: []Attribute{{"b", "2"}, {"a", "1"}}}: true,
		{Attributes: []Attribute{{"a", "1"}, {"b", "1"}}}: false,
		{Attributes: []Attribute{{"c", ""}}}:              false,
	} {
		if f.Matches(e) != want {
			t.Errorf("%+v: want %v", f, want)
		}
	}
}

func TestIndexAgreesWithMatches(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	eventType := func() string { return pick("", "a", "ab", "a.", "a.b", "a.bc", "a.b.", "a.b.c", ".") }
	attributes := func() (list []Attribute) {
		for range r.IntN(3) {
			list = append(list, Attribute{pick("x", "y", "", termType), pick("", "a")})
		}
		return list
	}
	var x Index[int]
	var filters [20]*Filter
	for range 5000 {
		n, f := r.IntN(len(filters)), &Filter{Origin: pick("", "", "shop"), Attributes: attributes()}
		f.OriginPrefix = pick("", "", "s", "shop", "shop-")
		for range r.IntN(3) {
			f.EventTypes = append(f.EventTypes, eventType()+pick("", "*"))
		}
		f.ofEndpoint = r.IntN(2) == 0
		f.Versions.OptIn = []string{eventType(), eventType()}
		if exact := pick(append(f.EventTypes, "*")...); !strings.HasSuffix(exact, "*") {
			f.Versions.Lines = [][]string{{eventType(), exact}}
		}
		if x.Set(n, f); r.IntN(4) == 0 {
			x.Remove(n)
			f = nil
		}
		filters[n] = f
		e := Labels{EventType: eventType(), Origin: pick("", "shop", "shop-17", "other"), Attributes: attributes()}
		if r.IntN(2) == 0 {
			e.Versions = []string{eventType(), e.EventType, eventType()}
			e.Whole = r.IntN(2) == 0
		}
		var got, want []int
		x.Match(e, 0, func(n int) { got = append(got, n) })
		for n, f := range filters {
			if f != nil && f.Matches(e) {
				want = append(want, n)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("%+v: the index finds %v, want %v", e, got, want)
		}
	}
	for n := range filters {
		x.Remove(n)
	}
	if len(x.buckets)+len(x.members) > 0 {
		t.Errorf("an empty index keeps %+v", x)
	}
}

func FuzzEntryID(f *testing.F) {
	for text, want := range map[string]bool{
		"0-0": true, "4294967295-9223372036854775807": true, "4294967296-1": false, "0-9223372036854775808": false,
		"": false, "1": false, "-1": false, "1-": false, "1-2-3": false, "+1-2": false, "1-2 ": false,
	} {
		if id, ok := ParseEntryID(text); ok != want || ok && id.String() != text {
			f.Errorf("%q is read as %s, %v", text, id, ok)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if id, ok := ParseEntryID(text); ok {
			if again, ok := ParseEntryID(id.String()); !ok || again != id {
				t.Fatalf("%s comes back as %s", id, again)
			}
		}
	})
}

func FuzzParseStart(f *testing.F) {
	for text, want := range map[string]*Start{
		"beginning": {}, "END": {At: policy.MaxTime}, "2-5": {Entry: EntryID{2, 5}}, "0001-01-01T00:00:00Z": {},
		"earliest": {}, "Latest": {At: policy.MaxTime}, "now": {At: policy.MaxTime},
		"1970-01-01T01:00:01.5+01:00": {At: 1_500_000_000}, "": nil, "2-0": nil, "2001-01-01": nil, "2263-01-01T00:00:00Z": nil,
	} {
		if got, ok := ParseStart(text); ok != (want != nil) || ok && got != *want {
			f.Errorf("%q is read as %+v, %v", text, got, ok)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if s, ok := ParseStart(text); ok {
			if again, ok := ParseStart(s.String()); !ok || again != s || s.At < 0 {
				t.Fatalf("%s comes back as %s", s, again)
			}
		}
	})
}
