package sdk

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/test/internal/sdks"
)

var benchEntries = flag.Int("entries", 300_000, "how many entries BenchmarkClients sends with each client, in whole thousands")

// BenchmarkClients has one process of each client publish entries of 256 bytes to three nodes, and then consume them.
// It needs Linux. Run it with -benchtime 1x -v.
func BenchmarkClients(b *testing.B) {
	entries := max(1, *benchEntries/1000) * 1000
	c := startCluster(b, sdks.Install(b))
	table := "\n| Client | Job | Entries/s | Of Go | CPU µs/entry | Peak MiB, second quarter | Last quarter |\n|---|---|---|---|---|---|---|\n"
	ofGo := map[string]float64{}
	for _, l := range c.languages {
		s := c.newScenario(b, l, "bench")
		s.stream(`{"partitions": 4}`)
		s.subscribe(`{}`)
		d := startDriver(b, l, c.direct, newJournal(b))
		for _, job := range []struct{ name, do string }{{"publish", "flood"}, {"consume", "drain"}} {
			sized := func(n int) command {
				return command{Do: job.do, Name: s.name, Count: n, Options: options{"concurrency": 8, "limit": n}}
			}
			d.run(sized(10_000)) // warms up
			took, cpu, memory := measure(d, sized(entries))
			rate := float64(entries) / took.Seconds()
			if l.name == "go" {
				ofGo[job.name] = rate
			}
			quarter := func(i int) int { return slices.Max(memory[len(memory)*i/4 : (len(memory)*(i+1)+3)/4]) }
			table += fmt.Sprintf("| %s | %s | %.0f | %.2f | %.1f | %d | %d |\n",
				l.name, job.name, rate, rate/ofGo[job.name], float64(cpu.Microseconds())/float64(entries), quarter(1), quarter(3))
		}
	}
	b.Log(table)
}

// measure runs a command, and samples the driver's resident memory in MiB meanwhile.
func measure(d *driver, c command) (took, cpu time.Duration, memory []int) {
	begun, before := time.Now(), d.Usage(d.t).CPU
	d.start(c)
	d.await("the job", func() bool {
		memory = append(memory, d.Usage(d.t).Resident>>20)
		return len(d.read("")) > d.seen
	})
	took, cpu = time.Since(begun), d.Usage(d.t).CPU-before
	d.succeed()
	return took, cpu, memory
}
