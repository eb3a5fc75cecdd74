package sdk

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/testscale"
	"github.com/sealane/sealane/internal/testwait"
	"github.com/sealane/sealane/test/internal/streamload"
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
		r.checkStream(r.publisher.succeed())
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
		r.checkHandlers(r.stayer.read("handled"))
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

func number(payload string) int { return must(strconv.Atoi(strings.Fields(payload)[1])) }

// inKeyOrder returns a function that takes each entry once, and reports one that overtook another of its key.
func (r *auditRun) inKeyOrder(where string) func(n int) {
	last := map[string]int{}
	return func(n int) {
		key := r.items[n].OrderingKey
		if n < last[key] {
			r.t.Errorf("%s: entry %d is %s after entry %d of its key", r.name, n, where, last[key])
		}
		last[key] = n
	}
}

// checkStream expects each entry once, under the ID that the publisher was told.
func (r *auditRun) checkStream(answers []event) {
	equal(r.t, r.name+": answers", len(answers), len(r.items))
	stored, next := r.stored(len(r.items)), r.inKeyOrder("stored")
	for _, entry := range stored {
		n := number(string(entry.Payload))
		equal(r.t, r.name+": the answer for a stored entry", answers[n].Event+" "+answers[n].ID, "accepted "+entry.EntryId)
		next(n)
	}
	equal(r.t, r.name+": stored entries", len(stored), len(r.items))
}

// stored returns the entries of the stream, partition after partition, once it has at least so many.
func (s *scenario) stored(atLeast int) (entries []*sealanev1.Entry) {
	s.t.Helper()
	var stream *sealanev1.Stream
	testwait.Until(s.t, fmt.Sprint("the stream to have ", atLeast, " entries"), func() bool {
		resp, err := s.client.Streams().GetStream(s.t.Context(), &sealanev1.GetStreamRequest{Name: s.name})
		stream = resp.GetStream()
		return err == nil && stream.GetLength() >= uint64(atLeast)
	})
	for partition := range stream.GetPartitions() {
		for req := (&sealanev1.ListEntriesRequest{Name: s.name, Partition: partition, PageSize: 1000}); ; {
			page, err := s.client.Streams().ListEntries(s.t.Context(), req)
			check(s.t, err)
			if len(page.Entries) == 0 {
				break
			}
			entries = append(entries, page.Entries...)
			req.After = page.NextAfter
		}
	}
	return entries
}

// auditAnswers compares the stream with the events accepted, refused and maybe, each of which has a payload of its own.
// An accepted entry is stored once under its ID, a refused one never, one in doubt at most once, and nothing else is.
// It returns how many were accepted.
func (s *scenario) auditAnswers(answers []event) (accepted int) {
	s.t.Helper()
	for _, e := range answers {
		if e.Event == "accepted" {
			accepted++
		}
	}
	ids := map[string][]string{}
	for _, entry := range s.stored(accepted) {
		ids[string(entry.Payload)] = append(ids[string(entry.Payload)], entry.EntryId)
	}
	for _, e := range answers {
		got := ids[e.Payload]
		delete(ids, e.Payload)
		right := map[string]bool{"accepted": slices.Equal(got, []string{e.ID}), "refused": len(got) == 0, "maybe": len(got) <= 1}
		if !right[e.Event] {
			s.t.Errorf("%.40q was answered with %s %s %s, and is stored as %v", e.Payload, e.Event, e.ID, e.Message, got)
		}
	}
	equal(s.t, "stored entries without an answer", len(ids), 0)
	return accepted
}

// checkHandlers expects each entry in the order of its key, and a reason in the ledger for every repeat.
func (r *auditRun) checkHandlers(handled []event) {
	calls, next := map[int][]event{}, r.inKeyOrder("handled")
	for _, e := range handled {
		n := number(e.Payload)
		if len(calls[n]) == 0 {
			next(n)
		}
		calls[n] = append(calls[n], e)
	}
	equal(r.t, r.name+": entries handled", len(calls), len(r.items))
	repeats := map[string]int{}
	for n, each := range calls {
		if len(each) == 1 && each[0].Attempt == 1 {
			continue
		}
		rules := strings.Fields(r.ledger(each[0].MessageID))
		for i, e := range each {
			rule, failed := rules[e.Attempt-1], e.Attempt == 1 && strings.HasPrefix(e.Payload, "fail")
			last := i == len(each)-1
			explained := rule == streamload.LeaseEnded || rule == streamload.Nacked && failed || rule == streamload.Acked && !failed && last
			if !explained || !last && each[i+1].Attempt == e.Attempt {
				r.t.Errorf("%s: entry %d was handled as %+v, and its ledger has %v", r.name, n, each, rules)
			}
			if !last {
				repeats[rule]++
			}
		}
	}
	totals := r.status().GetTotals()
	equal(r.t, r.name+": dead letters", totals.GetDeadLettered(), 0)
	r.script("") // ends the counting
	r.t.Logf("%s: %d entries, %d responses dropped, repeats by cause %v", r.name, len(r.items), r.drops, repeats)
}
