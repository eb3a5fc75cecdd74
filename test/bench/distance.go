package main

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"time"
)

// distance is what a run adds to loopback and to the local disk. The client and the receiver stay near every node.
type distance struct {
	RoundTrip time.Duration `json:"round_trip_ns"` // between any two nodes
	Sync      time.Duration `json:"sync_ns"`       // before each sync of a node
}

// maxDistance bounds both delays. Leaders would not keep their leases with much more.
const maxDistance = 200 * time.Millisecond

func (d distance) String() string { return fmt.Sprintf("%v + %v", d.RoundTrip, d.Sync) }

// or returns d, with each unset delay taken from usual.
func (d distance) or(usual distance) distance {
	return distance{RoundTrip: cmp.Or(d.RoundTrip, usual.RoundTrip), Sync: cmp.Or(d.Sync, usual.Sync)}
}

// check validates the delays. It also refuses a system to which they cannot be applied, since it would look faster.
func (d distance) check(systems []*contender) error {
	if d == (distance{}) {
		return nil
	}
	if min(d.RoundTrip, d.Sync) < 0 || max(d.RoundTrip, d.Sync) > maxDistance {
		return fmt.Errorf("-round-trip and -sync-delay: 0 to %v", maxDistance)
	}
	if runtime.GOOS != "linux" {
		return errors.New("distance and slow syncs need Linux")
	}
	for _, c := range systems {
		if c.peer && c.product != productJetStream {
			return fmt.Errorf("%s cannot run with distance or slow syncs; choose the systems with -only", c.name)
		}
	}
	return nil
}

// zones puts the nodes of one run at a distance, from outside their processes. Its zero value adds nothing.
type zones struct {
	distance
	relays []*relay
	syncs  *slowSyncs
}

func newZones(d distance) (z *zones, err error) {
	z = &zones{distance: d}
	if d.Sync > 0 {
		z.syncs, err = newSlowSyncs(d.Sync)
	}
	return z, err
}

// peerAddress returns the address that a node must advertise to its peers if it listens at the given one.
func (z *zones) peerAddress(listen string) (string, error) {
	if z.RoundTrip == 0 {
		return listen, nil
	}
	r, err := newRelay(listen, z.RoundTrip)
	if err != nil {
		return "", err
	}
	z.relays = append(z.relays, r)
	return r.address(), nil
}

// onDisk runs job so that its syncs, and those of the processes that it starts, take the run's delay.
func (z *zones) onDisk(job func() error) error {
	if z.syncs == nil {
		return job()
	}
	return z.syncs.do(job)
}

func (z *zones) checkNoBypass() error {
	for _, r := range z.relays {
		if err := r.checkNoBypass(); err != nil {
			return err
		}
	}
	return nil
}

func (z *zones) close() error {
	for _, r := range z.relays {
		r.close()
	}
	if z.syncs == nil {
		return nil
	}
	return z.syncs.close()
}
