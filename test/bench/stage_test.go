package main

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// A system that never answers must end a run with an error, and an interrupt must end it at once.
func TestATallyDoesNotWaitForEver(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	s := &stage{engine: silent{}}
	load := &tally{permits: make(chan struct{}, 4)}
	for range 3 {
		if err := s.send(ctx, load, nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	err := load.wait(ctx, 3)
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "3 of 3 submits") {
		t.Fatalf("got %v", err)
	}
}

func TestATallyKnowsWhatFailed(t *testing.T) {
	load := &tally{permits: make(chan struct{}, 4)}
	full := errors.New("full")
	load.permits <- struct{}{}
	load.permits <- struct{}{}
	load.answer(full)
	load.answer(nil)
	if err := load.wait(context.Background(), 2); !errors.Is(err, full) {
		t.Fatalf("got %v", err)
	}
}

// Inserters share a channel. One that waited for more while holding a batch would block the others' acknowledgements
// forever.
func TestABatchOfRiverTakesOnlyWhatIsThere(t *testing.T) {
	e := &riverEngine{jobs: make(chan riverJob, 4)}
	e.jobs <- riverJob{}
	e.jobs <- riverJob{}
	if got := len(e.waiting([]riverJob{{}})); got != 3 {
		t.Fatalf("a batch of %d", got)
	}
}

// silent takes every message and answers none.
type silent struct{ engine }

func (silent) submit(context.Context, []byte, func(error)) error { return nil }
