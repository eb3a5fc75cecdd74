package shard_test

import (
	"testing"

	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// TestCheckFinds checks that the recount notices damage. Every key whose loss it can detect is deleted once, and every
// index entry is duplicated under another generation.
func TestCheckFinds(t *testing.T) {
	testscale.Check(t)
	// Records whose absence cannot be detected, because nothing else in the state refers to them.
	alone := map[byte]string{1: "meta", 4: "destination", 5: "newest", 10: "dedup", 20: "operation", 21: "tombstone", 23: "incarnation"}
	index := map[byte]bool{11: true, 12: true, 13: true, 14: true, 15: true, 17: true, 18: true}
	tried := map[byte]int{}
	untried := func() (left []byte) {
		for kind := byte(1); int(kind) < len(kinds); kind++ {
			if kinds[kind] != "" && alone[kind] == "" && tried[kind] == 0 {
				left = append(left, kind)
			}
		}
		return left
	}
	for seed := uint64(0); seed < 3 || seed < 20 && len(untried()) > 0; seed++ {
		base := crowd(t, 10+seed).State
		for n := range base.Len() {
			k, v := nthKey(t, base, n)
			if alone[k[0]] == "" && !givenUp(t, base, k, v) {
				st := base.Clone()
				if err := st.Delete(k); err != nil {
					t.Fatal(err)
				}
				wantProblem(t, st, "without", k)
				tried[k[0]]++
			}
			if index[k[0]] {
				other := append([]byte(nil), k...)
				other[len(other)-1] += 7
				st := base.Clone()
				if err := st.Set(other, v); err != nil {
					t.Fatal(err)
				}
				wantProblem(t, st, "with a stray", other)
			}
		}
	}
	for _, kind := range untried() {
		t.Errorf("no key of kind %d (%s) was tried", kind, kinds[kind])
	}
}

// givenUp reports whether an ordering key's record names a message that was given up while none waited. Nothing refers
// to such a record either.
func givenUp(t *testing.T, st *shardtest.Mem, k, v []byte) bool {
	t.Helper()
	if k[0] != 19 {
		return false
	}
	id, err := record.IDFromBytes(v[1:31])
	if err != nil {
		t.Fatal(err)
	}
	g, err := query.GetGeneration(st, record.Ref{ID: id, Generation: uint32(v[31])})
	if err != nil || g == nil {
		t.Fatal(g, err)
	}
	return g.State.Terminal()
}

func wantProblem(t *testing.T, st *shardtest.Mem, what string, k []byte) {
	t.Helper()
	problems, err := check.Check(st)
	if err == nil && len(problems) == 0 {
		t.Errorf("%s key %x (%s) the books still balance", what, k, kinds[k[0]])
	}
}

// TestCheckFindsTheNewestAttemptTwice: it is in its generation's record, and then has none of its own.
func TestCheckFindsTheNewestAttemptTwice(t *testing.T) {
	s := tell(t, []string{"install d", "submit a", "admit a"})
	ref := record.Ref{ID: s.ID("a"), Generation: 1}
	g, err := query.GetGeneration(s.State, ref)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.State.Set(attemptRecord(ref, g.Newest)); err != nil {
		t.Fatal(err)
	}
	problems, err := check.Check(s.State)
	if err != nil || len(problems) != 1 {
		t.Errorf("%q %v, want one problem", problems, err)
	}
}
