package record

import "testing"

func TestFullMarkForgetsOnlyPassedSkips(t *testing.T) {
	skip := func(n uint64) RelaySkip { return RelaySkip{Through: 10 + n, From: 1, Operation: n} }
	var m RelayMark
	for n := range uint64(MaxSkips) {
		m.AddSkip(skip(n))
	}
	if m.AddSkip(skip(MaxSkips)) {
		t.Fatal("a skip has replaced one whose entries are still held")
	}
	m.Offset = 10
	if !m.AddSkip(skip(MaxSkips)) {
		t.Fatal("a passed skip was not replaced")
	}
	if m.Skips[0] != skip(1) {
		t.Errorf("the oldest skip is %+v", m.Skips[0])
	}
}
