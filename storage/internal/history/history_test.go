package history

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestContradicts(t *testing.T) {
	own := History{{Term: 2, First: 2, Last: 9, Leader: 20}, {Term: 4, First: 10, Last: 30, Leader: 40}}
	for name, c := range map[string]struct {
		other Span
		want  bool
	}{
		"a later term after the commit index":   {Span{Term: 5, First: 31, Last: 99}, false},
		"a later term at the commit index":      {Span{Term: 5, First: 30, Last: 99}, true},
		"an earlier term that went on":          {Span{Term: 2, First: 2, Last: 10, Leader: 20}, true},
		"a term that this log never had":        {Span{Term: 3, First: 10, Last: 10}, true},
		"more of the same term":                 {Span{Term: 4, First: 50, Last: 99, Leader: 40}, false},
		"the same term, of an unknown leader":   {Span{Term: 4, First: 10, Last: 12}, false},
		"the same term, led by another process": {Span{Term: 4, First: 10, Last: 12, Leader: 41}, true},
	} {
		if got := own.Contradicts(c.other); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// Replicas learn any parts of one log in any order, and must never disagree.
func TestPartsOfOneLogAgree(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var log []Span
	for index, term := uint64(1), uint64(1); index <= 3000; index++ {
		term += uint64(random.IntN(5) / 4 * (1 + random.IntN(2)))
		log = append(log, Span{Term: term, First: index, Last: index, Leader: 100 + term})
	}
	var replicas [2]History
	var commits [2]uint64
	for range 5000 {
		r, entry := random.IntN(2), log[random.IntN(len(log))]
		entry.Leader *= uint64(random.IntN(2))
		before := slices.Clone(replicas[r])
		if !replicas[r].Add(entry) {
			before[len(before)-1].Last = replicas[r].Newest().Last
			if !slices.Equal(before, replicas[r]) {
				t.Fatalf("%v changed more than the commit index without saying so", entry)
			}
		}
		commits[r] = max(commits[r], entry.Last)
		if h := replicas[r]; h.Newest().Last != commits[r] || len(h) > MaxSpans || replicas[1-r].Contradicts(entry) {
			t.Fatalf("after %v: %v", entry, replicas)
		}
	}
	if replicas[0].Contradicts(replicas[1]...) {
		t.Errorf("the replicas disagree: %v", replicas)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Append(nil, Span{Term: 3, First: 7, Last: 900, Leader: 1 << 60}, Span{Term: 4, First: 901, Last: 901}))
	f.Add([]byte{1, 2})
	f.Fuzz(func(t *testing.T, b []byte) {
		spans, err := Decode(b)
		if err != nil {
			return
		}
		if again, err := Decode(Append(nil, spans...)); err != nil || !slices.Equal(again, spans) {
			t.Errorf("%v became %v, %v", spans, again, err)
		}
	})
}
