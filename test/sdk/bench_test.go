package sdk

import (
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/sdks"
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

// BenchmarkCallers compares the CPU time of a Python call among 128 threads or tasks with that of one caller alone.
// It needs Linux. Each iteration is one pair of runs, so run it with -benchtime 5x.
func BenchmarkCallers(b *testing.B) {
	const calls = 2000
	c := startCluster(b, sdks.Install(b))
	for _, name := range []string{"python", "asyncio"} {
		l := c.language(name)
		for _, write := range c.newScenario(b, l, "callers").writes() {
			b.Run(name+"/"+write.name, func(b *testing.B) {
				d := startDriver(b, l, c.direct, newJournal(b))
				compareCPU(b, side{"alone", d, write.repeat(calls, 1)}, side{"among-128", d, write.repeat(calls, 128)})
			})
		}
	}
}

// BenchmarkTypeScriptRelease compares the CPU time of a call with default options with that of the newest release's
// client. It is run like BenchmarkCallers, and needs the git history.
func BenchmarkTypeScriptRelease(b *testing.B) {
	const calls = 3000
	c := startCluster(b, sdks.Install(b))
	current, released := c.language("typescript"), releasedTypeScript(b)
	for _, write := range c.newScenario(b, current, "release").writes() {
		for _, callers := range []int{1, 128} {
			b.Run(fmt.Sprintf("%s/callers=%d", write.name, callers), func(b *testing.B) {
				job := write.repeat(calls, callers)
				compareCPU(b,
					side{"release", startDriver(b, released, c.direct, newJournal(b)), job},
					side{"current", startDriver(b, current, c.direct, newJournal(b)), job})
			})
		}
	}
}

func (c *cluster) language(name string) language {
	return c.languages[slices.IndexFunc(c.languages, func(l language) bool { return l.name == name })]
}

// releasedTypeScript compiles the newest release's client with this checkout's compiler, for this checkout's driver.
func releasedTypeScript(b *testing.B) language {
	names := strings.Fields(programs.MustRun("../compat/release", "names"))
	newest := names[len(names)-1]
	source := programs.MustRun("../compat/release", "source", newest)
	if source == "" {
		b.Skip("the release is not in the git history")
	}
	site := sdks.NewSite(b)
	site.Shell(b, `mkdir node_modules
		cp -R "$1/sdk/typescript" node_modules/sealane
		cd node_modules/sealane
		ln -s "$2/sdk/typescript/node_modules" .
		node build.mjs dist "$3"`, source, programs.Root(b), newest+".0")
	program := site.Add(b, "drivers/driver.mjs")
	return language{name: "release", command: func(t testing.TB) *exec.Cmd { return site.Command(t, program) }}
}

// write is a publish or a submit of one item.
type write struct {
	name string
	item item
}

// writes creates the scenario's stream and destination, and returns a write of 256 bytes to each.
func (s *scenario) writes() []write {
	s.stream(`{"partitions": 4}`)
	s.destination("3600s")
	payload := strings.Repeat("x", 256)
	return []write{
		{"publish", item{Stream: s.name, Payload: payload}},
		{"submit", item{Destination: s.name, Payload: payload}},
	}
}

func (w write) repeat(calls, callers int) command {
	return command{Do: "repeat", Items: []item{w.item}, Count: calls, Options: options{"concurrency": callers}}
}

// side is one half of a comparison.
type side struct {
	name   string
	driver *driver
	job    command
}

func (s side) microsecondsPerCall() float64 {
	_, cpu, _ := measure(s.driver, s.job)
	return float64(cpu.Microseconds()) / float64(s.job.Count)
}

// compareCPU runs both sides in each iteration, in alternating order, so that a change in the machine's speed affects
// both. It reports the medians of their CPU times and of the ratios within the pairs.
func compareCPU(b *testing.B, base, subject side) {
	base.driver.run(base.job) // warms up
	subject.driver.run(subject.job)
	var ofBase, ofSubject, ratios []float64
	for pair := 0; b.Loop(); pair++ {
		if pair%2 == 0 {
			ofBase = append(ofBase, base.microsecondsPerCall())
			ofSubject = append(ofSubject, subject.microsecondsPerCall())
		} else {
			ofSubject = append(ofSubject, subject.microsecondsPerCall())
			ofBase = append(ofBase, base.microsecondsPerCall())
		}
		ratios = append(ratios, ofSubject[pair]/ofBase[pair])
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(ofBase), base.name+"-µs/call")
	b.ReportMetric(median(ofSubject), subject.name+"-µs/call")
	b.ReportMetric(median(ratios), "ratio")
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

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
