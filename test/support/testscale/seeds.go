package testscale

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
)

const seedVariable = "SEALANE_TEST_SEED"

// failedSeeds holds each seed that has ever failed, by the name of the test that calls Seeds. Add a seed with its fix.
var failedSeeds = map[string][]uint64{
	"TestArchive":   {2, 15},  // a shard had no replica; a delay passed for skew, and a stale head for a gap
	"TestGrowth":    {43},     // a restarted node took itself to be at the oldest apply version
	"TestLosses":    {31},     // a pause reached its shard after a later resume
	"TestPowerCuts": {59},     // an invited node gave up on a member that was behind
	"TestRestarts":  {34},     // a probe released a retry during the final audit
	"TestSpace":     {3, 100}, // space returned late; the audit read a replica that had just restarted

	"TestCleanupModel":             {186669006}, // the model missed an export that ended in the entry of its trim
	"TestCommitsUnderRandomFaults": {607289282}, // a follower truncated entries that it had never confirmed
	"TestGrowthSimulation":         {612519067}, // the test activated a node whose removal had just finished
	"TestRandomDays":               {359250243}, // a good event waited a whole pause behind a new bad one
	"TestResetClockUnderTraffic":   {135073616}, // a failure between two pages gave a lane the false time
	"TestSimulationWithZones":      {298750536}, // the model counted the vote of a removed node that had restarted
	"TestSlowSyncsCauseNoElection": {173561834}, // both followers answered a heartbeat just after its timeout
	"TestStreamModel":              {219289086}, // an entry that expired unread still counted as due
	"TestValidCalls":               {10, 21},    // a transfer outlived its replica; a deleted record seemed corrupt
}

// Chosen returns the seed in SEALANE_TEST_SEED, if that is set.
func Chosen(t testing.TB) (seed uint64, ok bool) {
	t.Helper()
	text := os.Getenv(seedVariable)
	if text == "" {
		return 0, false
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s is %q; it must be a whole number", seedVariable, text)
	}
	return seed, true
}

// Seed returns the seed that the environment names, or else a random one. It logs how to repeat the test. The line is
// logged at once, so that it survives a panic or a timeout under -v.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, ok := Chosen(t)
	if !ok {
		seed = rand.Uint64N(1e9)
	}
	t.Log(Repeat(t, seed))
	return seed
}

// nightlyShare divides a test's full count of seeds to give the count that make nightly runs.
const nightlyShare = 25

// Seeds returns the seeds of a test that runs several, or only the seed that the environment names.
//
// make test and make check get the seeds from 1 to normal, so that their result depends only on the source. From make
// nightly on, a test also gets each seed that it has ever failed with, and new ones: full of them at the full scale.
// The new seeds are consecutive, so a test that takes turns by the seed reaches all its cases. A failing test must
// name its seed.
func Seeds(t testing.TB, normal, full int) []uint64 {
	t.Helper()
	if seed, ok := Chosen(t); ok {
		return []uint64{seed}
	}
	seeds := consecutive(1, normal)
	if !reaches("nightly") {
		return seeds
	}
	seeds = append(seeds, failedSeeds[t.Name()]...)
	first := 1 + rand.Uint64N(1e9)
	count := Pick(max(normal, full/nightlyShare), full)
	t.Logf("%d new seeds from %d", count, first)
	seeds = append(seeds, consecutive(first, count)...)
	slices.Sort(seeds)
	return slices.Compact(seeds)
}

func consecutive(first uint64, count int) []uint64 {
	seeds := make([]uint64, count)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

// Repeat returns a line with the command that runs a test again with a seed.
func Repeat(t testing.TB, seed uint64) string {
	dir, _ := os.Getwd() // on failure, the command still works in the package's directory
	return fmt.Sprintf("to repeat: %s=%s %s=%d go test -count=1 -timeout 30m -run '^%s$' %s",
		scaleVariable, Pick("normal", "full"), seedVariable, seed, t.Name(), dir)
}
