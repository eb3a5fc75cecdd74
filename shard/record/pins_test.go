package record

import (
	"testing"

	"github.com/sealane/sealane/policy"
)

func TestPins(t *testing.T) {
	var pins Pins
	want := func(now, since, until policy.Time) {
		t.Helper()
		if pins.Since(now) != since || pins.Until() != until {
			t.Fatalf("at %d: %+v, want them since %d and until %d", now, pins, since, until)
		}
	}
	want(5, policy.MaxTime, 0)
	pins = pins.Renew(1, 10, 100).Renew(2, 20, 110).Renew(1, 30, 120)
	want(30, 10, 120)
	pins = pins.Renew(1, 40, 40)
	want(40, 20, 110)
	want(110, policy.MaxTime, 110)

	// A backup that began before the upgrade goes on under its ID.
	pins = Pins{{Until: 200}}.Renew(3, 150, 300)
	want(250, 0, 300)

	pins = nil
	for id := range uint64(3 * maxPins) {
		pins = pins.Renew(id+1, 10, 100+policy.Time(id))
	}
	want(10, 10, 100+3*maxPins-1)
	if len(pins) > maxPins+1 {
		t.Errorf("%d pins are stored", len(pins))
	}
}
