package history

import (
	"fmt"
	"slices"
	"sync"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const loadInterval = time.Second / 50

// submitted is one item of the load.
type submitted struct {
	key       string
	namespace string
	lookup    *sealanev1.ListMessagesRequest
	took      time.Duration // with the client's retries
	err       error
}

// loadDuring sends items at a fixed rate, however long each takes. It leaves out those that are meant to fail.
func (c *cluster) loadDuring(work func()) (load []*submitted) {
	var sending sync.WaitGroup
	defer sending.Wait()
	repeatDuring(work, loadInterval, func() {
		c.loaded++
		i := *messages + c.loaded
		it := itemAt(i)
		if it.destination == "payments" || it.namespace == largest && c.spareLargest {
			it = item{namespace: "default", destination: "direct"}
		}
		s := &submitted{key: fmt.Sprint(i), namespace: it.namespace}
		load = append(load, s)
		began := time.Now()
		sending.Go(func() {
			s.lookup, s.err = c.send(i, it, map[string]string{"load": s.key})
			s.took = time.Since(began)
		})
	})
	return load
}

// audit checks that every item of the load was accepted and has arrived, and that the ledger explains each duplicate.
func (c *cluster) audit(load []*submitted) {
	for _, s := range load {
		if s.err != nil {
			c.b.Fatalf("item %s was not accepted: %v", s.key, s.err)
		}
		c.until(func() error {
			if len(c.receiver.attemptsOf(s.key)) == 0 {
				return fmt.Errorf("item %s has not arrived: %v in %s", s.key, s.lookup, s.namespace)
			}
			return nil
		})
	}
	for _, s := range load {
		if arrived := c.receiver.attemptsOf(s.key); len(arrived) > 1 {
			c.until(func() error { return c.explain(s, arrived) })
		}
	}
}

// explain checks that each request had an attempt of its own, and that all but one ended with an unknown outcome.
func (c *cluster) explain(s *submitted, arrived []string) error {
	in := c.client.In(s.namespace)
	var attempts []*sealanev1.Attempt
	for summary, err := range in.Messages(c.ctx, s.lookup) {
		if err != nil {
			return err
		}
		resp, err := in.Query().GetMessage(c.ctx, &sealanev1.GetMessageRequest{Id: summary.Id})
		if err != nil {
			return err
		}
		attempts = resp.Message.Generations[0].Attempts
	}
	var admitted, uncertain int
	for _, a := range attempts {
		if slices.Contains(arrived, fmt.Sprint(a.Number)) {
			admitted++
			if a.GetOutcome().GetSideEffect() == sealanev1.SideEffect_UNKNOWN {
				uncertain++
			}
		}
	}
	if admitted != len(arrived) || uncertain < len(arrived)-1 {
		return fmt.Errorf("item %s arrived as the attempts %v, and the ledger has %v", s.key, arrived, attempts)
	}
	return nil
}

// measure runs a step's work under the load, audits the load, and reports the figures.
func (c *cluster) measure(work func()) {
	var used usage
	var took time.Duration
	data := sizeOf(c.nodes[0].Dir)
	load := c.loadDuring(func() {
		c.idle(2 * time.Second) // so that requests are in flight when the work begins
		began := time.Now()
		used = c.meter.measure(work)
		took = time.Since(began)
	})
	c.audit(load)
	var times []time.Duration
	for _, s := range load {
		times = append(times, s.took)
	}
	slices.Sort(times)
	var states float64
	for _, n := range c.nodes {
		states += n.Metrics()["sealane_snapshot_installs_total"]
	}
	c.report.ReportMetric(0, "ns/op")
	c.report.ReportMetric(took.Seconds(), "s")
	c.report.ReportMetric(used.cpu.Seconds(), "cpu-s")
	c.report.ReportMetric(float64(data)/mib, "data-MiB")
	c.report.ReportMetric(float64(used.read)/mib, "read-MiB")
	c.report.ReportMetric(float64(used.peak)/mib, "peak-MiB")
	c.report.ReportMetric(times[len(times)*99/100].Seconds()*1000, "p99-ms")
	c.report.ReportMetric(states, "states")
	if used.peak > memoryLimit && !*ofRelease {
		c.b.Errorf("a process reached %d MiB, and the limit is %d", used.peak/mib, memoryLimit/mib)
	}
}
