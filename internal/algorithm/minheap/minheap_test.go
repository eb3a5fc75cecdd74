package minheap

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

type number struct{ value, position int }

func (n *number) Before(other *number) bool { return n.value < other.value }
func (n *number) SetPosition(i int)         { n.position = i }

func TestRandomChanges(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var h Heap[*number]
	for step := range 5000 {
		switch choice := random.IntN(4); {
		case choice < 2 || len(h) == 0:
			h.Push(&number{value: random.IntN(500)})
		case choice == 2:
			chosen := h[random.IntN(len(h))]
			if removed := h.Remove(chosen.position); removed != chosen || removed.position != -1 {
				t.Fatalf("step %d removed %v, want %v with position -1", step, removed, chosen)
			}
			if h[:len(h)+1][len(h)] != nil {
				t.Fatalf("step %d left an element behind the end", step)
			}
		default:
			chosen := h[random.IntN(len(h))]
			chosen.value = random.IntN(500)
			h.Fix(chosen.position)
		}
		for i, n := range h {
			if n.position != i {
				t.Fatalf("after step %d, element %d has position %d", step, i, n.position)
			}
		}
	}
	want := slices.SortedFunc(slices.Values(h), func(a, b *number) int { return cmp.Compare(a.value, b.value) })
	for i, n := range want {
		if got := h.Remove(0); got.value != n.value {
			t.Fatalf("value %d is %d, want %d", i, got.value, n.value)
		}
	}
}
