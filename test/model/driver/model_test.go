package driver

import (
	"flag"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/model"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testscale"
)

var (
	explore = flag.Duration("explore", 0, "play new random stories for this long")
	pairs   = flag.Bool("pairs", false, "aim at the pairs of steps that were not played yet, and fail if any is left")
	without = flag.String("without", "", "switch this departure off, so that random stories look for its fault")
)

func storyFiles(folder string) []string {
	paths, _ := filepath.Glob(filepath.Join("testdata", folder, "*.yaml")) // the pattern is valid
	return paths
}

func nameOfFile(path string) string { return strings.TrimSuffix(filepath.Base(path), ".yaml") }

// knownFaults returns the departures that are switched on, which are those that have a story.
func knownFaults(except ...string) (departures []model.Departure) {
	for _, path := range storyFiles("departures") {
		if name := nameOfFile(path); name != *without && !slices.Contains(except, name) {
			departures = append(departures, model.Departure(name))
		}
	}
	return departures
}

// runner plays a story on a new cluster.
type runner func(t *testing.T, s story, departures []model.Departure, watch ...func(*play)) *failure

// runnerFor returns the driver that can make a story's steps.
func runnerFor(s story) runner {
	if slices.ContainsFunc(s, func(step model.Step) bool { return !canSimulate(step) }) {
		return playWithOutbox
	}
	return simulate
}

// TestStories repeats the stories that have ever failed.
func TestStories(t *testing.T) {
	t.Parallel()
	for _, path := range storyFiles("stories") {
		t.Run(nameOfFile(path), func(t *testing.T) {
			t.Parallel()
			s := readStory(t, path)
			if failed := runnerFor(s)(t, s, knownFaults()); failed != nil {
				t.Errorf("%s%s", s[:failed.steps], failed.text)
			}
		})
	}
}

// TestDepartures requires that each known fault still exists, and that its switch is all that its story needs.
func TestDepartures(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for _, path := range storyFiles("departures") {
		t.Run(nameOfFile(path), func(t *testing.T) {
			t.Parallel()
			s := readStory(t, path)
			if runnerFor(s)(t, s, knownFaults(nameOfFile(path))) == nil {
				t.Errorf("the fault is gone: delete its departure from the model, and move %s to testdata/stories", path)
			}
			if failed := runnerFor(s)(t, s, knownFaults()); failed != nil {
				t.Errorf("it fails with the departure too:\n%s%s", s[:failed.steps], failed.text)
			}
		})
	}
}

// TestRandomStories plays the stories of a fixed seed, or with -explore those of a new one.
func TestRandomStories(t *testing.T) {
	t.Parallel()
	played := playRandomStories(t, simulate, canSimulate, 6)
	if missing := missingPairs(played, canSimulate); *pairs && !t.Failed() && len(missing) > 0 {
		t.Errorf("%d pairs of steps were never applied to one event or target: %q", len(missing), missing)
	}
}

// playRandomStories plays a number of stories, or explores, on all processors. It shrinks the first story that fails,
// and returns the pairs of steps that it has played.
func playRandomStories(t *testing.T, run runner, can func(model.Step) bool, count int) map[string]bool {
	seed, chosen := testscale.Chosen(t)
	if !chosen && *explore > 0 {
		seed = testscale.Seed(t)
	}
	a := newAuthor(seed, can, knownFaults())
	began := time.Now()
	played := map[string]bool{}
	var mu sync.Mutex
	var stories int
	var stopped bool
	next := func() (s story, number int) {
		mu.Lock()
		defer mu.Unlock()
		if stopped || stories >= count && time.Since(began) >= *explore {
			return nil, 0
		}
		stories++
		if *pairs {
			return a.write(missingPairs(played, can)), stories
		}
		return a.write(nil), stories
	}
	var players sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		players.Go(func() {
			for s, number := next(); s != nil; s, number = next() {
				t.Run(fmt.Sprint("story ", number), func(t *testing.T) {
					var p *play
					failed := run(t, s, a.departures, func(watched *play) { p = watched })
					mu.Lock()
					for _, pair := range p.pairs {
						played[pair] = true
					}
					first := failed != nil && !stopped
					stopped = stopped || first
					mu.Unlock()
					if first {
						took := time.Since(began).Round(time.Second)
						t.Logf("it fails after %s, in step %d: %s", took, failed.steps, failed.text)
						report(t, s, failed, func(s story) *failure { return run(t, s, a.departures) })
					}
				})
			}
		})
	}
	players.Wait()
	t.Logf("%d stories, with %d different pairs of steps", stories, len(played))
	return played
}

// report shrinks a story that has failed, and fails the test with it.
func report(t *testing.T, s story, failed *failure, run func(story) *failure) {
	s, failed = shrink(s, failed, run)
	testfile.Write(t, filepath.Join(t.ArtifactDir(), "story.yaml"), s.String())
	t.Errorf("save this story in testdata/stories; go test -artifacts keeps the trace of its runs:\n%s%s", s, failed.text)
}
