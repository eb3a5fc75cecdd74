package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// probeEvery is the pause between two probes, long enough that they add no load to speak of.
const probeEvery = 100 * time.Millisecond

// measuredDistance is what a round trip and a sync took while one system ran. Both exceed the added delay by the time
// of loopback or the disk, and by the wait for a core.
type measuredDistance struct {
	Part      string       `json:"part"`
	System    string       `json:"system"`
	Added     distance     `json:"added"`
	RoundTrip *percentiles `json:"round_trip"`
	Sync      *percentiles `json:"sync"`
}

// watchDistance probes the distance of a running system. The function that it returns ends the probes and records
// their result. Call that function before the nodes stop.
func (b *bench) watchDistance(ctx context.Context, z *zones, system string) (finish func() error) {
	if z.distance == (distance{}) {
		return func() error { return nil }
	}
	ctx, cancel := context.WithCancel(ctx)
	m := measuredDistance{Part: b.part.name, System: system, Added: z.distance}
	roundTrips := make(chan error, 1)
	syncs := make(chan error, 1)
	go func() { roundTrips <- m.probeRoundTrips(ctx, z) }()
	go func() { syncs <- m.probeSyncs(ctx, z, b.dir) }()
	return func() error {
		cancel()
		if err := errors.Join(<-roundTrips, <-syncs); err != nil {
			return err
		}
		b.results.Distances = append(b.results.Distances, m)
		return z.checkNoBypass()
	}
}

// probeRoundTrips times the echo of a byte through a relay like those of the nodes.
func (m *measuredDistance) probeRoundTrips(ctx context.Context, z *zones) error {
	echo, err := listenEcho()
	if err != nil {
		return err
	}
	defer echo.Close()
	address, err := z.peerAddress(echo.Addr().String())
	if err != nil {
		return err
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	message := make([]byte, 1)
	m.RoundTrip, err = sample(ctx, func() (time.Duration, error) {
		began := time.Now()
		if _, err := conn.Write(message); err != nil {
			return 0, err
		}
		_, err := conn.Read(message)
		return time.Since(began), err
	})
	return err
}

// listenEcho returns a listener that echoes its first connection.
func listenEcho() (net.Listener, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			_, _ = io.Copy(conn, conn) // the caller notices a missing echo
		}
	}()
	return listener, nil
}

// probeSyncs times the sync of one overwritten block on the nodes' disk.
func (m *measuredDistance) probeSyncs(ctx context.Context, z *zones, dir string) error {
	f, err := os.CreateTemp(dir, "probe-")
	if err != nil {
		return err
	}
	defer f.Close()
	m.Sync, err = sample(ctx, func() (took time.Duration, err error) {
		if _, err := f.WriteAt(unmarked(payloadBytes), 0); err != nil {
			return 0, err
		}
		err = z.onDisk(func() error {
			began := time.Now()
			err := syncData(f)
			took = time.Since(began)
			return err
		})
		return took, err
	})
	return err
}

// sample repeats a probe until the context ends, and at least once.
func sample(ctx context.Context, probe func() (time.Duration, error)) (*percentiles, error) {
	var all []time.Duration
	for {
		took, err := probe()
		if err != nil {
			return nil, err
		}
		all = append(all, took)
		if !pause(ctx, probeEvery) {
			return percentilesOf(all), nil
		}
	}
}

func (r *results) measuredDistances(b *strings.Builder) {
	t := table{
		title: "ROUND TRIP AND SYNC in ms, as probes measured them beside each system's load.",
		head:  []string{"added", "round trip p50", "p90", "sync p50", "p90"},
	}
	for i, first := range r.Distances {
		same := func(m measuredDistance) bool { return m.Part == first.Part && m.System == first.System }
		if slices.ContainsFunc(r.Distances[:i], same) {
			continue
		}
		var columns [4][]float64
		for _, m := range r.Distances {
			if !same(m) {
				continue
			}
			for c, value := range []float64{m.RoundTrip.P50, m.RoundTrip.P90, m.Sync.P50, m.Sync.P90} {
				columns[c] = append(columns[c], value)
			}
		}
		cells := []string{first.Added.String()}
		for _, rounds := range columns {
			cells = append(cells, estimateOf(rounds).median())
		}
		t.add(first.Part+": "+first.System, cells...)
	}
	t.write(b)
}
