package main

import (
	"fmt"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// job is one process, which runs all tests of a suite or a share of them.
type job struct {
	*suite
	share []string
	flags []string
}

// run runs the suites, which start in their order, and reports whether all have passed. There is one process more than
// there are cores, because many tests wait for a node or a timer.
func run(suites []*suite, simulated, serial *regexp.Regexp) bool {
	cores := runtime.GOMAXPROCS(0)
	jobs := make(chan job)
	var failed atomic.Bool
	var workers sync.WaitGroup
	for range cores + 1 {
		workers.Go(func() {
			for j := range jobs {
				if !j.run() {
					failed.Store(true)
				}
			}
		})
	}
	for _, s := range suites {
		processes := 1
		var flags []string
		if serial.MatchString(s.ImportPath) {
			processes = cores
		}
		// On fake time goroutines mostly hand work to each other, which costs a quarter less within one thread.
		if simulated.MatchString(s.ImportPath) {
			processes = cores
			flags = []string{"-test.cpu=1"}
		}
		for _, share := range deal(s.tests, processes) {
			jobs <- job{suite: s, share: share, flags: flags}
		}
	}
	close(jobs)
	workers.Wait()
	return !failed.Load()
}

// deal divides tests into at most n shares.
func deal(tests []string, n int) [][]string {
	shares := make([][]string, min(n, len(tests)))
	for i, test := range tests {
		shares[i%n] = append(shares[i%n], test)
	}
	return shares
}

func (j job) run() (passed bool) {
	only := "-test.run=^(" + strings.Join(j.share, "|") + ")$"
	command := exec.Command(j.binary, append([]string{only, "-test.paniconexit0", "-test.timeout=30m"}, j.flags...)...)
	command.Dir = j.Dir
	command.WaitDelay = time.Minute // a process that a test has left behind keeps the output open
	began := time.Now()
	output, err := command.CombinedOutput()
	summary := fmt.Sprintf("%s\t%.3fs", j.ImportPath, time.Since(began).Seconds())
	if ended := command.ProcessState; ended != nil {
		summary += fmt.Sprintf("\tCPU %.1fs", (ended.UserTime() + ended.SystemTime()).Seconds())
	}
	if len(j.share) < len(j.tests) {
		summary += fmt.Sprintf(" (%d of %d tests)", len(j.share), len(j.tests))
	}
	if err != nil {
		fmt.Printf("%s%v\nFAIL\t%s\n", strings.ReplaceAll(string(output), renamedSuffix, "_test.go"), err, summary)
		return false
	}
	fmt.Printf("ok  \t%s\n", summary)
	return true
}
