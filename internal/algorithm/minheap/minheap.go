// Package minheap is a heap whose elements know their position, so that any of them can be moved or removed.
package minheap

import "container/heap"

// Element is what a Heap holds.
type Element[E any] interface {
	Before(other E) bool
	// SetPosition tells the element its index in the heap, or -1 when it leaves.
	SetPosition(i int)
}

// Heap has its first element at index 0. The zero value is empty.
type Heap[E Element[E]] []E

// Push adds an element.
func (h *Heap[E]) Push(e E) { heap.Push((*adapter[E])(h), e) }

// Remove takes out the element at a position, and returns it.
func (h *Heap[E]) Remove(i int) E { return heap.Remove((*adapter[E])(h), i).(E) }

// Fix moves the element at a position to its place, after its order has changed.
func (h *Heap[E]) Fix(i int) { heap.Fix((*adapter[E])(h), i) }

// adapter implements heap.Interface.
type adapter[E Element[E]] []E

func (a *adapter[E]) Len() int           { return len(*a) }
func (a *adapter[E]) Less(i, j int) bool { return (*a)[i].Before((*a)[j]) }

func (a *adapter[E]) Swap(i, j int) {
	all := *a
	all[i], all[j] = all[j], all[i]
	all[i].SetPosition(i)
	all[j].SetPosition(j)
}

func (a *adapter[E]) Push(x any) {
	x.(E).SetPosition(len(*a))
	*a = append(*a, x.(E))
}

func (a *adapter[E]) Pop() any {
	last := len(*a) - 1
	removed := (*a)[last]
	removed.SetPosition(-1)
	clear((*a)[last:]) // the array must not keep the element alive
	*a = (*a)[:last]
	return removed
}
