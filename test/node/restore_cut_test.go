package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// TestBackupsAreConsistent takes a backup at a random moment and pace, under a load that makes every kind of hand-over
// between groups. Then it restores the backup, and audits what callers of the new cluster see.
func TestBackupsAreConsistent(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for _, seed := range testscale.Seeds(t, 1, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testnode.SimulateSeeded(t, seed, func(t *testnode.T) { backUpUnderLoad(t, seed, (*cutLoad).takeBackup) })
		})
	}
}

// TestRoundsAreConsistent does the same with a round of the log archive, whose writer hears late from one node.
func TestRoundsAreConsistent(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for _, seed := range testscale.Seeds(t, 1, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testnode.SimulateSeeded(t, seed, func(t *testnode.T) {
				at := t.NewLocation()
				backUpUnderLoad(t, seed, func(l *cutLoad, random *rand.Rand) string { return l.awaitRound(at, random) }, at.Continuous)
			})
		})
	}
}

// cutLoad is the load of one run, and what its callers were told.
type cutLoad struct {
	*streamer
	pace     time.Duration // about the time between the copies of two shards
	stop     atomic.Bool
	working  sync.WaitGroup
	receiver *moodyReceiver

	mu    sync.Mutex
	acked map[string][]string // the payloads that each destination or stream has accepted
}

// cutStreams are those of the load. The last is made while the backup runs.
var cutStreams = []string{"ledger", "dead", "events", "copy", "told", "late"}

// backUpUnderLoad restores the location that save returns.
func backUpUnderLoad(t *testnode.T, seed uint64, save func(*cutLoad, *rand.Rand) string, change ...func(*server.Config)) {
	random := rand.New(rand.NewPCG(seed, 41))
	c := startCluster(t, 3, change...)
	c.until(t.Context(), "n1", "all voters", replicated(3))
	l := &cutLoad{
		streamer: newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...), acked: map[string][]string{},
		pace: []time.Duration{200 * time.Millisecond, 3 * time.Second, 25 * time.Second}[seed%3], receiver: newMoodyReceiver(t, http.StatusOK),
	}
	l.define()
	l.start(random)
	time.Sleep(l.pace/2 + upTo(random, l.pace))

	l.mu.Lock()
	before := maps.Clone(l.acked)
	l.mu.Unlock()
	dir := save(l, random)
	time.Sleep(upTo(random, l.pace))
	synctest.Wait()
	l.stop.Store(true)
	l.working.Wait()
	old := map[string]string{}
	for _, name := range cutStreams {
		for _, e := range l.browsed(name, "all_partitions=true&page_size=1000") {
			old[name+" "+e.EntryId] = string(e.Payload)
		}
	}
	c.StopAll()

	s, restored := restoreAlone(t, dir)
	s.equal("missing", restored.Missing, "")
	t.Logf("%d entries were mended", restored.Mended)
	if restored.Replayed == nil {
		releaseLate(s) // an operation from the time of the backup must be repeated
	}
	// Attempts that were in flight are UNCERTAIN, and wait for an operator.
	s.operate(`"resolve":{"filter":{"destination":"crm"},"verdict":"RETRY","evidence":"the receiver has no record"}`)
	s.operate(`"resolve":{"filter":{"destination":"doomed"},"verdict":"NOT_PUBLISHED","evidence":"the receiver refuses all"}`)
	s.operate(`"resume_cluster":{}`)
	auditCut(s, before, old)
}

func upTo(random *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(d)))
}

// takeBackup takes a slow backup, during which definitions change.
func (l *cutLoad) takeBackup(random *rand.Rand) string {
	t := l.t
	dir, calls, midway := t.TempDir(), 0, 2+random.IntN(3)
	_, err := backup.Take(t.Context(), busyCluster{l.node().cluster, func() {
		if calls++; calls == midway {
			l.changeDefinitions()
		}
		if calls > 1 {
			time.Sleep(upTo(random, 2*l.pace))
		}
	}}, dir, backup.TakeOptions{Patience: time.Hour})
	t.Must(err)
	return dir
}

// awaitRound changes definitions, and returns a copy of the location once a later round has been written.
func (l *cutLoad) awaitRound(at *testnode.Location, random *rand.Rand) string {
	l.t.Network.Slow("n1", "n3", upTo(random, 40*time.Millisecond), 0)
	l.changeDefinitions()
	time.Sleep(6*time.Second + upTo(random, 5*time.Second))
	synctest.Wait()
	dir := l.t.TempDir()
	l.must(os.CopyFS(dir, os.DirFS(at.Path)))
	return dir
}

// backUpAndRestore takes a backup, and returns a client of a single node that was restored from it.
func (s *streamer) backUpAndRestore() *streamer {
	s.t.Helper()
	restored, _ := restoreAlone(s.t, s.t.Backup(s.node().cluster))
	return restored
}

// restoreAlone restores a backup, checks the directory, and starts a node on it.
func restoreAlone(t *testnode.T, dir string) (*streamer, *backup.Restored) {
	m, restored := t.Restore(dir, "new")
	if report, err := offline.Verify(t.Context(), m.Config.DataDir, nil); err != nil || len(report.Problems) > 0 {
		t.Fatal(report.Problems, err)
	}
	return newStreamer(t, m.Start()), restored
}

func (l *cutLoad) define() {
	for _, name := range []string{"ledger", "dead", "copy"} {
		l.put("streams/"+name, `{"partitions":4}`)
	}
	l.put("streams/events", `{"partitions":4,"retention_maxlen":3}`)
	l.put("streams/local", `{"retention_maxlen":3}`)
	l.put("destinations/endpoint", `{"stream":{"name":"ledger"},"subscribe":{"stream":"local"}}`)
	l.put("streams/told", `{"notifications":"namespace"}`)
	l.put("destinations/to-ledger", `{"stream":{"name":"ledger"},"lane":{"spread":4},"payload_retention":"1s"}`)
	l.put("destinations/to-copy", `{"stream":{"name":"copy"},"lane":{"spread":2}}`)
	l.put("destinations/to-late", `{"stream":{"name":"ledger"},"lane":{"spread":4}}`)
	l.operate(`"pause_lane":{"destination":"to-late"}`)
	l.put("destinations/doomed", fmt.Sprintf(`{"http":{"url":%q},"lane":{"spread":4},"dead_letter":{"export":{"stream":"dead"}}}`,
		newMoodyReceiver(l.t, http.StatusBadRequest).URL))
	l.put("subscriptions/copier", `{"stream":"events","destination":"to-copy"}`)
	l.put("subscriptions/workers", `{"stream":"events"}`)
	l.push("crm", l.receiver.URL, `"lane":{"spread":3},`, `"stream":"events"`)
}

// changeDefinitions sends messages that were acknowledged earlier to a stream that the first copies do not know.
func (l *cutLoad) changeDefinitions() {
	l.put("streams/late", `{"partitions":4}`)
	l.put("subscriptions/late-readers", `{"stream":"late","start":"end"}`)
	l.put("destinations/to-late", `{"stream":{"name":"late"},"lane":{"spread":4}}`)
	releaseLate(l.streamer)
}

func releaseLate(s *streamer) {
	s.operate(`"repin_messages":{"destination":"to-late","version":"latest"}`)
	s.operate(`"resume_lane":{"destination":"to-late"}`)
}

func (l *cutLoad) start(random *rand.Rand) {
	loop := func(to string, send func(n int, payload string)) {
		random := rand.New(rand.NewPCG(random.Uint64(), 0))
		l.working.Go(func() {
			for n := 0; !l.stop.Load(); n++ {
				payload := fmt.Sprintf("%s/%d/%d", to, n%5, n)
				send(n, payload)
				l.mu.Lock()
				l.acked[to] = append(l.acked[to], payload)
				l.mu.Unlock()
				time.Sleep(time.Duration(random.Int64N(int64(l.pace / 6))))
			}
		})
	}
	keys := func(n int, payload string) []string {
		return []string{"Idempotency-Key", payload, "Sealane-Ordering-Key", strconv.Itoa(n % 5)}
	}
	// These wait, so that many are acknowledged before the backup and handed over during it.
	later := func(n int, payload string) []string {
		return append(keys(n, payload), "Sealane-Deliver-At", time.Now().Add(2*l.pace).Format(time.RFC3339Nano))
	}
	loop("to-ledger", func(n int, payload string) { l.submitTo("to-ledger", payload, later(n, payload)...) })
	loop("doomed", func(n int, payload string) { l.submitTo("doomed", payload, later(n, payload)...) })
	loop("to-late", func(n int, payload string) { l.submitTo("to-late", payload, keys(n, payload)...) })
	loop("ledger", func(n int, payload string) { l.publish("ledger", payload, keys(n, payload)...) })
	loop("local", func(n int, payload string) { l.publish("local", payload, keys(n, payload)...) })
	loop("events", func(n int, payload string) {
		l.publish("events", payload, keys(n, payload)...)
		if leased := l.read("workers", `{"consumer":"a","timeout_ms":0}`).Deliveries; len(leased) > 0 {
			l.settle("workers:ack", "", leased...)
		}
	})
}

// auditCut checks a restored cluster. before has what was acknowledged before the backup began, and old the payload of
// every entry of the old cluster.
func auditCut(s *streamer, before map[string][]string, old map[string]string) {
	s.until("the lanes drain", func() bool {
		lanes := rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?consistency=linearizable", "").Lanes
		time.Sleep(time.Second)
		// A lease that was open at the backup waits for a consumer, and none reads here.
		return !slices.ContainsFunc(lanes, func(l *sealanev1.Lane) bool { return l.Pending > 0 && l.Destination != "events:workers" })
	})
	s.caughtUp("crm", "copier", "endpoint")
	for _, name := range cutStreams[:4] {
		s.fill(name, 8)
	}
	time.Sleep(65 * time.Second) // the last failed messages are told
	have, entries := map[string]int{}, map[string]string{}
	for _, name := range cutStreams {
		newest := map[string]int{}
		for _, e := range s.browsed(name, "all_partitions=true&page_size=1000") {
			payload := string(e.Payload)
			if e.ErasedAt != nil {
				s.t.Errorf("%s %s reads as erased", name, e.EntryId)
			}
			if was, used := old[name+" "+e.EntryId]; used && was != payload {
				s.t.Errorf("%s %s was %.60q, and is %.60q", name, e.EntryId, was, payload)
			}
			entries[name+" "+e.EntryId] = payload
			if name == "dead" {
				payload = exportedPayload(e.Payload)
			}
			have[name+" "+payload]++
			if at := strings.LastIndex(payload, "/"); at > 0 && (name == "ledger" || name == "late") {
				n, _ := strconv.Atoi(payload[at+1:])
				if n < newest[payload[:at]] {
					s.t.Errorf("%s has %s after number %d of its key", name, payload, newest[payload[:at]])
				}
				newest[payload[:at]] = n
			}
		}
	}
	for from, to := range map[string]string{"to-ledger": "ledger", "ledger": "ledger", "doomed": "dead", "to-late": "late", "events": "copy", "local": "ledger"} {
		for _, payload := range before[from] {
			// A relay that is repeated makes a new message, and so a second entry.
			if n := have[to+" "+payload]; n == 0 || n > 1 && from != "events" {
				s.t.Errorf("%s has %s %d times", to, payload, n)
			}
		}
	}
	for id := range old {
		name, entry, _ := strings.Cut(id, " ")
		if _, restored := entries[id]; !restored && name == "ledger" { // its offset is in a gap, or has a placeholder
			s.refused("GET streams/ledger/entries/"+entry, "", "OFFSET_OUT_OF_RANGE", "")
		}
	}
	auditCutLedger(s, before, entries)
	checkShards(s.t, s.nodes[0].n)
}

func auditCutLedger(s *streamer, before map[string][]string, entries map[string]string) {
	pushed := map[string]bool{}
	for _, row := range s.listed("destination=crm&state=DELIVERED") {
		pushed[string(s.message(row.Id).Payload)] = true
	}
	for _, payload := range before["events"] {
		if !pushed[payload] {
			s.t.Errorf("%s was not pushed", payload)
		}
	}
	for _, row := range s.listed("destination=to-late&state=DELIVERED") {
		m := s.message(row.Id)
		attempts := m.Generations[len(m.Generations)-1].Attempts
		id := attempts[len(attempts)-1].Outcome.Evidence.Details["entry_id"]
		s.equal("the entry that the evidence names", entries["late "+id], string(m.Payload))
	}
	s.equal("entries that the late subscription has yet to read", s.subscription("late-readers").GetLag(), s.stream("late").GetLength())
	var told uint64
	for _, n := range s.told("told", "doomed") {
		if n.Messages != nil {
			told += n.Messages.DeadLettered
		}
	}
	if dead := len(s.listed("destination=doomed&state=DEAD_LETTERED")); told < uint64(dead) {
		s.t.Errorf("%d dead letters were told of %d", told, dead)
	}
}

func exportedPayload(body []byte) string {
	var letter struct{ Payload []byte }
	_ = json.Unmarshal(body, &letter) // the entries that the audit adds have none
	return string(letter.Payload)
}

// An ID from before a restore names no other entry, and whatever counts entries leaves the gap out.
func TestOffsetsAfterARestore(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newMoodyReceiver(t, http.StatusOK)
		s := newStreamer(t, t.StartNode())
		s.put("streams/people", `{}`)
		s.put("subscriptions/mailer", `{"stream":"people"}`)
		s.push("crm", r.URL, "", `"stream":"people"`)
		s.publish("people", "a")
		s.publish("people", "b")
		s.until("pushes", func() bool { return r.bodies() == "a b" })
		dir := t.Backup(s.node().cluster)
		lost := s.publish("people", "lost")
		s.until("pushes", func() bool { return r.bodies() == "a b lost" })

		s, _ = restoreAlone(t, dir)
		s.equal("erased before the next publish", s.eraseEntry("e1", `"entry_id":"0-3"`).Progress.Matched, 0)
		if crm := s.subscription("crm"); crm.GetLag() == 0 || !strings.Contains(crm.StatusReason, "after the restore") {
			t.Errorf("the lag of %d is explained as %q", crm.GetLag(), crm.StatusReason)
		}
		s.operate(`"resume_cluster":{}`)
		next := s.publish("people", "c")
		s.publish("people", "d")
		s.equal("the next ID", next.EntryId, "0-3153600000001") // 100,000 for each second of 2025
		s.equal("erased by entry ID", s.eraseEntry("e2", `"entry_id":"0-3"`).Progress.Matched, 0)
		s.equal("erased by event ID", s.eraseEntry("e3", fmt.Sprintf(`"entry_id":%q`, lost.EventId)).Progress.Matched, 0)
		s.refused("GET streams/people/entries/0-3", "", "OFFSET_OUT_OF_RANGE", "restored from")
		s.put("streams/new", `{}`)
		s.equal("the first ID of a new stream", s.publish("new", "x").EntryId, next.EntryId)
		s.refused("POST operations", fmt.Sprintf(`{"operation_id":"e4","reason":"test","erase":{"stream":"new","entry_id":%q}}`, next.EventId),
			"INVALID_REQUEST", `no event of stream "new"`)

		people := s.stream("people")
		s.equal("length, published, lag", []uint64{people.GetLength(), people.PartitionStatus[0].Published, s.subscription("mailer").GetLag()}, "[4 4 4]")
		s.until("pushes", func() bool { return r.bodies() == "a b c d lost" })
		s.equal("browsed", len(s.browsed("people", "newest_first=true&page_size=1")), 4)
		s.put("subscriptions/view", `{"stream":"people","type":"event_store"}`)
		s.equal("an event store", payloadsOf(s.read("view", `{"consumer":"a"}`).Deliveries), "[a b c d]")
		s.operate(`"delete_subscription":{"subscription":"view","force":true}`)
		s.equal("lag in the partition", s.subscription("mailer").Positions[0].Lag, 4)
		s.complete("POST operations", fmt.Sprintf(
			`{"operation_id":"skip","reason":"test","seek":{"subscription":"mailer","to":%q}}`, next.EntryId))
		skip := rest(s, &sealanev1.Operation{}, "GET operations/skip", "")
		s.equal("skipped across the gap", skip.Progress.Moves[0].Entries, 2)
		s.operate(`"seek":{"subscription":"mailer","to":"0-3"}`)
		s.equal("lag after a seek into the gap", s.subscription("mailer").GetLag(), 2)
		leased := s.take("mailer", 2)
		s.equal("read", payloadsOf(leased), "[c d]")
		s.put("streams/people", `{"retention_maxlen":1}`)
		time.Sleep(2 * time.Minute)
		s.awaitLength("people", 2) // the leased entries stay
		s.settle("mailer:ack", "", s.take("mailer", 2)...)
		s.awaitLength("people", 1)
		checkShards(t, s.nodes[0].n)
	})
}
