package main

import (
	"errors"
	"testing"
)

func TestEveryDestinationFailsEquallyOften(t *testing.T) {
	var failures [lifelikeDestinations]int
	for serial := range uint64(100 * lifelikeDestinations) {
		if failsOnce(serial) {
			failures[serial%lifelikeDestinations]++
		}
	}
	for destination, n := range failures {
		if n != 2 {
			t.Fatalf("destination %d: %d of 100 fail", destination, n)
		}
	}
}

func TestLifelikeReceiverCountsOnlyValidDeliveries(t *testing.T) {
	var a arrivals
	to, err := a.serveLifelike(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	post := func(to target, size int) error {
		p, err := newPoster(to.String(), 1)
		if err != nil {
			t.Fatal(err)
		}
		defer p.close()
		return p.post(t.Context(), marked(size, markSerial, failOneIn))
	}
	for _, want := range []error{errRetry, nil} {
		if err := post(to, lifelikeBytes); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	otherSecret, otherPath := to, to
	otherSecret.Secret, otherPath.URL = "whsec_b3RoZXI=", to.URL+"/other"
	if post(otherSecret, lifelikeBytes) == nil || post(otherPath, lifelikeBytes) == nil || post(to, payloadBytes) == nil {
		t.Error("an invalid request was accepted")
	}
	if got := [3]uint64{a.requests.Load(), a.failed.Load(), a.invalid.Load()}; got != [3]uint64{1, 1, 3} {
		t.Errorf("delivered, failed, invalid: %v", got)
	}
}
