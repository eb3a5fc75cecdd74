package sdk

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	auditKeys  = 100
	auditCalls = 20 // of a publisher
	dropEvery  = 7
)

// audit has each client publish and consume while responses are dropped. When all have a publish under way, a node is
// killed and one of each client's two workers gets SIGTERM.
func (c *cluster) audit(t *testing.T) {
	entries := testscale.Pick(600, 5000)
	killed := make(chan struct{})
	var runs []*auditRun
	for _, l := range c.languages {
		runs = append(runs, startAudit(c.newScenario(t, l, "audit"), entries, killed))
	}
	for _, r := range runs {
		r.publisher.await("a third of the publishes, and both workers", func() bool {
			return r.count("publish") >= auditCalls/3 && len(r.leaver.read("handled")) > 0 && len(r.status().Consumers) == 2
		})
	}
	c.nodes[0].Kill()
	close(killed)
	for _, r := range runs {
		r.leaver.terminate()
	}
	for _, r := range runs {
		stream := r.checkStream(r.publisher.succeed())
		r.stayer.await("the group to settle", func() bool {
			status := r.status()
			return status.Status != "unknown" && status.GetLag() == 0 && status.GetPending() == 0
		})
		r.stayer.await("the first worker's end", func() bool { return len(r.stayer.read("end")) == 1 })
		r.stayer.terminate()
		r.stayer.await("the second worker's end", func() bool { return len(r.stayer.read("end")) == 2 })
		for _, end := range r.stayer.read("end") {
			equal(t, r.name+": a worker's error", end.Reason, "")
		}
		r.checkHandlers(stream, r.stayer.read("handled"))
	}
}

type auditRun struct {
	*scenario
	items                     []item
	publisher, leaver, stayer *driver
	drops                     int
}

func startAudit(s *scenario, entries int, killed <-chan struct{}) *auditRun {
	r := &auditRun{scenario: s}
	s.stream(`{"partitions": 4}`)
	s.subscribe(`{"lease": "5s", "max_retries": 1000, "retry_delay_seconds": 0.01, "circuit": {"disabled": true}}`)
	for i := range entries {
		word := "ok"
		if i%97 == 0 {
			word = "fail"
		}
		// Neighbours share a key, so that one request has several entries of it.
		r.items = append(r.items, item{Stream: s.name, OrderingKey: fmt.Sprint("key", i/3%auditKeys), Payload: fmt.Sprint(word, " ", i)})
	}
	var once sync.Once
	s.set(func(call string, n int) (f fault) {
		if call == "publish" && n >= auditCalls/3 {
			f.hold = func() {
				once.Do(func() {
					select {
					case <-killed:
					case <-s.t.Context().Done():
					}
				})
			}
		}
		if f.drop = n%dropEvery == 0; f.drop {
			r.drops++
		}
		return f
	})
	workers := newJournal(s.t)
	r.leaver, r.stayer = startDriver(s.t, s.language, s.proxied, workers), startDriver(s.t, s.language, s.proxied, workers)
	for _, worker := range []*driver{r.leaver, r.stayer} {
		worker.start(command{Do: "consume", Name: s.name, Options: options{"concurrency": 8}, TryTimeout: 3})
	}
	r.publisher = s.driver()
	r.publisher.start(command{Do: "publish", Items: r.items, Batch: entries / auditCalls, TryTimeout: 3})
	return r
}

// checkStream expects each entry once, in the order of its key, and under the ID that the publisher was told.
func (r *auditRun) checkStream(answers []event) *audit.Stream {
	equal(r.t, r.name+": answers", len(answers), len(r.items))
	stream := &audit.Stream{Name: r.name, Entries: r.stored(len(r.items))}
	for i, e := range answers {
		stream.Published = append(stream.Published, audit.Publish{
			Payload: r.items[i].Payload, Key: e.Key, OrderingKey: r.items[i].OrderingKey,
			Verdict: verdicts[e.Event], EntryID: e.ID,
		})
	}
	report := audit.Publishes(stream.Published, stream.Entries)
	equal(r.t, r.name+": violations", strings.Join(report.Problems(), "\n"), "")
	equal(r.t, r.name+": accepted", report.Stream.Acknowledged, len(r.items))
	return stream
}

// checkHandlers expects each entry in the order of its key, and a reason in the ledger for every repeat.
func (r *auditRun) checkHandlers(stream *audit.Stream, handled []event) {
	group := r.status()
	stream.Subscriptions = []*sealanev1.Subscription{group}
	for _, e := range handled {
		call := audit.Call{Subscription: r.name, EntryID: e.ID, Payload: e.Payload, MessageID: e.MessageID, Attempt: e.Attempt}
		if e.Attempt == 1 && strings.HasPrefix(e.Payload, "fail") {
			call.Result = audit.Failed
		}
		stream.Handled = append(stream.Handled, call)
	}
	report, err := audit.Run(r.t.Context(), audit.Record{Stream: stream, Destination: group.Lane}, r.client.Query())
	check(r.t, err)
	equal(r.t, r.name+": violations", strings.Join(report.Problems(), "\n"), "")
	equal(r.t, r.name+": dead letters", group.GetTotals().GetDeadLettered(), 0)
	r.script("") // ends the counting
	r.t.Logf("%s: %d responses dropped, %+v", r.name, r.drops, report.Stream)
}

var verdicts = map[string]audit.Verdict{
	"accepted": audit.WasAccepted, "refused": audit.WasNotAccepted, "maybe": audit.MaybeAccepted,
}

// stored returns the entries of the stream, partition after partition, once it has at least so many.
func (s *scenario) stored(atLeast int) []*sealanev1.Entry {
	s.t.Helper()
	var stream *sealanev1.Stream
	testwait.Until(s.t, fmt.Sprint("the stream to have ", atLeast, " entries"), func() bool {
		resp, err := s.client.Streams().GetStream(s.t.Context(), &sealanev1.GetStreamRequest{Name: s.name})
		stream = resp.GetStream()
		return err == nil && stream.GetLength() >= uint64(atLeast)
	})
	entries, err := audit.Entries(s.t.Context(), s.client.Streams(), s.name, stream.GetPartitions())
	check(s.t, err)
	return entries
}

// auditAnswers compares the stream with the events accepted, refused and maybe, each of which has a payload of its own.
// It returns how many were accepted.
func (s *scenario) auditAnswers(answers []event) (accepted int) {
	s.t.Helper()
	var published []audit.Publish
	for _, e := range answers {
		verdict, known := verdicts[e.Event]
		if !known {
			s.t.Errorf("%.40q was answered with %s %s", e.Payload, e.Event, e.Message)
		} else if verdict == audit.WasAccepted {
			accepted++
		}
		published = append(published, audit.Publish{Payload: e.Payload, Verdict: verdict, EntryID: e.ID})
	}
	equal(s.t, "violations", strings.Join(audit.Publishes(published, s.stored(accepted)).Problems(), "\n"), "")
	return accepted
}
