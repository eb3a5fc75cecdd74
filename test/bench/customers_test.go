package main

import (
	"encoding/json"
	"testing"
)

func TestEvents(t *testing.T) {
	for serial := range uint64(10_000) {
		if e := event(serial); len(e) != lifelikeBytes || !json.Valid(e) || serialOf(e) != serial {
			t.Fatalf("event %d has %d bytes: %s", serial, len(e), e)
		}
	}
}
