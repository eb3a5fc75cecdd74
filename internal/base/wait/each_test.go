package wait

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachIsConcurrentWithinItsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		err := Each(make([]int, 2*AtOnce+1), func(int, int) error { return Pause(t.Context(), time.Second) })
		if took := time.Since(began); err != nil || took != 3*time.Second {
			t.Errorf("took %s with the error %v, want three rounds of a second", took, err)
		}
	})
}

func TestEachStopsAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := map[int]error{1: errors.New("earliest item"), AtOnce - 1: errors.New("earliest failure")}
		var ended atomic.Int64
		err := Each(make([]int, 2*AtOnce), func(i, _ int) error {
			defer ended.Add(1)
			return errors.Join(Pause(t.Context(), time.Duration(AtOnce-i)*time.Second), failures[i])
		})
		if !errors.Is(err, failures[1]) {
			t.Errorf("got %v, want %v", err, failures[1])
		}
		if n := ended.Load(); n != AtOnce {
			t.Errorf("%d visits have ended, want the %d that had begun", n, AtOnce)
		}
	})
}

func TestEachPanicsInTheCaller(t *testing.T) {
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, "planted") || !strings.Contains(text, "wait/each_test") {
			t.Errorf("got %q, want the visit's panic with its stack", text)
		}
	}()
	_ = Each(make([]int, 2), func(int, int) error { panic("planted") })
}
