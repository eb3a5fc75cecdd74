package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// These tests assert only lower bounds of times, which hold on a busy machine too.
const testDelay = 100 * time.Millisecond

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openZones(t *testing.T, d distance) *zones {
	t.Helper()
	z, err := newZones(d)
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EBUSY) { // an old kernel, or a container's own listener
		t.Skip(err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, z.close()) })
	return z
}

func TestRelayKeepsBytesAndNoticesABypass(t *testing.T) {
	z := openZones(t, distance{RoundTrip: time.Millisecond})
	echo, err := listenEcho()
	must(t, err)
	defer echo.Close()
	address, err := z.peerAddress(echo.Addr().String())
	must(t, err)
	conn, err := net.Dial("tcp", address)
	must(t, err)
	defer conn.Close()

	sent := unmarked(1 << 20)
	go conn.Write(sent)
	got := make([]byte, len(sent))
	_, err = io.ReadFull(conn, got)
	must(t, err)
	if !bytes.Equal(got, sent) {
		t.Error("the relay changed the bytes")
	}
	must(t, z.checkNoBypass())

	direct, err := net.Dial("tcp", echo.Addr().String())
	must(t, err)
	defer direct.Close()
	// A listing of sockets can miss one while other programs close theirs.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, poll(ctx, watchEvery, func() (bool, error) { return z.checkNoBypass() != nil, nil }))
}

func TestChildProcessesHaveSlowSyncs(t *testing.T) {
	z := openZones(t, distance{Sync: testDelay})
	for call, args := range map[string][]string{"fsync": {t.TempDir()}, "fdatasync": {"-d", t.TempDir()}} {
		began := time.Now()
		must(t, z.onDisk(exec.Command("sync", args...).Run))
		if took := time.Since(began); took < testDelay {
			t.Errorf("%s took only %v", call, took)
		}
	}
}

func TestResultsStateTheMeasuredDistance(t *testing.T) {
	z := openZones(t, distance{RoundTrip: testDelay, Sync: testDelay})
	b := &bench{dir: t.TempDir(), results: &results{}, part: part{name: partRegions}}
	finish := b.watchDistance(t.Context(), z, "sealane-3")
	must(t, finish())
	m := b.results.Distances[0]
	for what, took := range map[string]float64{"round trip": m.RoundTrip.P50, "sync": m.Sync.P50} {
		if took <= float64(testDelay.Milliseconds()) {
			t.Errorf("a %s took only %v ms", what, took)
		}
		if page := b.results.page(); !strings.Contains(page, estimateOf([]float64{took}).median()) {
			t.Errorf("the page lacks the %s of %v ms:\n%s", what, took, page)
		}
	}
}

func TestDistanceRefusesSystemsThatIgnoreIt(t *testing.T) {
	rabbit := []*contender{rabbitMQ(3, 1)}
	must(t, distance{}.check(rabbit))
	must(t, acrossZones.check(append(sealanes(options{}), jetStreams()...)))
	if acrossZones.check(rabbit) == nil {
		t.Error("RabbitMQ would have run without the distance")
	}
}
