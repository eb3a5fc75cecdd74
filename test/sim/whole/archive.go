package whole

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
)

// In a run with the log archive, the cluster begins at the apply version before the archive's, and is upgraded under
// load. After the faults, restore points from all through the run are restored and audited. Every replay must also have
// the digests of the comparisons that it passes. No fault lasts long enough to excuse a gap in the archive.

var archiving = []fault{
	{"location fails", (*nemesis).failLocation}, {"location fails", (*nemesis).failLocation},
	{"writer crashes", (*nemesis).crashWriter}, {"writer is cut off", (*nemesis).isolateWriter},
	{"distant node", (*nemesis).distantNode}, {"distant node", (*nemesis).distantNode},
	{"urgent erasure", (*nemesis).eraseUrgently}, {"full disks", (*nemesis).fillDisks},
	{"comparison", (*nemesis).compare}, {"comparison", (*nemesis).compare},
}

// changing is a destination that keeps getting new versions. A round that reads the control group too early lacks one.
const changing = "good-changing"

// archiveRun is the part of a run that concerns the log archive.
type archiveRun struct {
	*testnode.Location

	mu sync.Mutex
	// notBefore holds, by round name, a time at which the round was not yet in the location.
	notBefore map[string]time.Time
	rounds    []string // in the order of their appearance
}

// holdAtFloor has a founder keep the cluster at the previous release's apply version, so that the archive spans an
// upgrade.
func (r *Run) holdAtFloor(m *member) {
	m.Config.HoldUpgrade = true
	r.held.Store(true)
}

// beginArchive upgrades the cluster, and starts the work that only a run with the archive has.
func (r *Run) beginArchive() {
	time.Sleep(2 * time.Second)
	if status, err := r.status(); err != nil || status.GetApplyVersion() != uint32(rules.Floor) {
		r.problem("the cluster is not held at the floor: %v, %v", status, err)
	}
	if _, err := r.load.operation(testapi.Request("upgrade", `"upgrade_cluster": {}`), time.Minute); err != nil {
		r.problem("upgrade: %v", err)
	}
	r.held.Store(false)
	r.awaitWithin("create a namespace", operationWait, time.Second, func(ctx context.Context) error {
		create := &sealanev1.CreateNamespaceRequest{Name: erasingNamespace, Reason: "simulation", AllowExisting: true}
		_, err := r.load.client.Access().CreateNamespace(ctx, create)
		return err
	})
	r.background.Go(r.watchRounds)
	r.background.Go(r.changeDefinition)
	r.awaitArchive(func(p *sealanev1.RecoveryPoint) bool { return p.GetContinuous() })
}

func (r *Run) awaitArchive(holds func(*sealanev1.RecoveryPoint) bool) {
	r.awaitWithin("the archive", restWithin, 250*time.Millisecond, func(context.Context) error {
		status, err := r.status()
		if err == nil && !holds(status.GetRecoveryPoint()) {
			err = fmt.Errorf("the recovery point is %v", status.GetRecoveryPoint())
		}
		return err
	})
}

// watchRounds notes when rounds appear, by the true time.
func (r *Run) watchRounds() {
	// The rounds that the first look finds were stored at an unknown time, possibly while the load was already running.
	for a, looked := r.archive, time.Unix(1, 0); !isClosed(r.load.stop); r.load.pause(500 * time.Millisecond) {
		files, _ := filepath.Glob(filepath.Join(a.Path, "archive-*", "*", "*.round"))
		a.mu.Lock()
		for _, file := range files {
			var chain, sequence int
			_, _ = fmt.Sscanf(filepath.Base(file), "%d-%d", &chain, &sequence)
			if name := fmt.Sprint(chain, "-", sequence); a.notBefore[name].IsZero() {
				a.notBefore[name] = looked
				a.rounds = append(a.rounds, name)
			}
		}
		a.mu.Unlock()
		if len(files) > 0 {
			looked = time.Now()
		}
	}
}

func (r *Run) changeDefinition() {
	for n := 0; !isClosed(r.load.stop); n++ {
		d := destination(changing, 1)
		d.Description = new(fmt.Sprint("version ", n))
		ctx, cancel := context.WithTimeout(context.Background(), callWait)
		_, err := r.load.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
		cancel()
		if err == nil {
			r.load.submitOnce(audit.Submitted{Key: fmt.Sprint("changing-", n), Destination: changing})
		}
		r.load.pause(100 * time.Millisecond)
	}
}

func (n *nemesis) failLocation() {
	n.archive.Fail()
	n.dice.rest(3000, 15_000)
	n.archive.Mend()
}

// writer returns the node that writes the archive, or any.
func (n *nemesis) writer() string {
	status, _ := n.status()
	if _, node, ok := strings.Cut(status.GetRecoveryPoint().GetDetail(), "by node "); ok {
		return node
	}
	return n.dice.pick(n.cluster.all())
}

func (n *nemesis) crashWriter() {
	id := n.writer()
	n.crash(id)
	n.dice.rest(0, 12_000)
	n.cluster.start(id)
}

// isolateWriter cuts the archive's writer off from the other nodes. It still reaches the location, so two nodes write.
func (n *nemesis) isolateWriter() {
	writer, all := []string{n.writer()}, n.cluster.all()
	n.between(writer, all, n.t.Network.Hold)
	n.dice.rest(6000, 14_000)
	n.between(writer, all, n.t.Network.Release)
}

// distantNode slows one node's links, so that a round takes long to collect while the other nodes keep writing.
func (n *nemesis) distantNode() {
	all, writer := n.cluster.all(), n.writer()
	distant := []string{n.dice.pick(slices.DeleteFunc(slices.Clone(all), func(id string) bool { return id == writer }))}
	delay := n.dice.span(100, 300)
	n.between(distant, all, func(a, b string) { n.t.Network.Slow(a, b, delay, 0) })
	n.dice.rest(6000, 14_000)
	n.between(distant, all, func(a, b string) { n.t.Network.Slow(a, b, 0, 0) })
}

// eraseUrgently erases an entry of a separate stream with the urgent option, which makes the nodes truncate their logs.
func (n *nemesis) eraseUrgently() {
	ctx, cancel := context.WithTimeout(context.Background(), callWait)
	defer cancel()
	streams := n.load.client.In(erasingNamespace).Streams()
	_, err := streams.ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Name: "people", Stream: &sealanev1.Stream{}})
	if err != nil {
		return
	}
	entry, err := streams.Publish(ctx, &sealanev1.PublishRequest{Stream: "people", Payload: []byte("personal")})
	if err != nil {
		return
	}
	erase := testapi.Request(n.name("erase"), `"erase": {"stream": "people", "entry_id": %q, "urgent": true}`, entry.GetEntryId())
	if _, err := n.load.client.In(erasingNamespace).Control().CreateOperation(ctx, erase); err == nil {
		n.count("erased")
	}
}

const erasingNamespace = "erasing"

// fillDisks leaves every node less than its reserve, so that the nodes cut their logs as far as they may.
func (n *nemesis) fillDisks() {
	setFree := func(bytes int64) {
		n.cluster.mu.Lock()
		defer n.cluster.mu.Unlock()
		for _, m := range n.cluster.members {
			if m.process != nil {
				m.SetFreeSpace(bytes)
			}
		}
	}
	setFree(90 << 20)
	n.dice.rest(3000, 8000)
	setFree(n.plan.volumeBytes)
}

func (n *nemesis) compare() {
	n.operateWithin(testapi.Request(n.name("digests"), `"verify_digests": {}`), 5*time.Second)
}

// auditArchive restores several points of the log archive and audits each one. The running cluster is not affected.
func (r *Run) auditArchive() {
	time.Sleep(6 * time.Second) // lets the archive reach the last comparison of digests
	r.awaitArchive(func(p *sealanev1.RecoveryPoint) bool { return p.GetContinuous() && p.GetAge().AsDuration() == 0 })
	all, err := backup.List(context.Background(), r.archive.Path)
	r.t.Must(err)
	spans, err := backup.Spans(context.Background(), r.archive.Path, all)
	if err != nil || len(spans) != 1 || len(spans[0].Problems) > 0 {
		r.problem("the archive is not one whole chain: %+v, %v", spans, err)
	}
	if r.bad() {
		return
	}
	// The newest point has everything, the stream and the exports too.
	restored := r.withRestored(backup.Goal{}, func(_ *backup.Restored, node testapi.Services) {
		record, err := r.wholeRecord()
		r.t.Must(err)
		record.Restored = true
		record.Derived = nil
		record.Read = nil
		r.auditRestored("the newest point", record, node)
	})
	// With frequent backups, the newest base may be later than the last comparison, so no digests are required then.
	if groups := uint64(r.shards) + 1; r.plan.backupEvery > time.Hour && (restored.Replayed == nil || restored.Replayed.Compared < groups) {
		r.problem("the newest point has passed too few digests for %d groups: %+v", groups, restored.Replayed)
	}
	for i, round := range r.archive.rounds {
		if _, err := backup.FindPoint(context.Background(), r.archive.Path, backup.Goal{Round: round}, nil); err != nil {
			r.count("rounds that are no point")
			continue
		}
		r.withRestored(backup.Goal{Round: round}, func(restored *backup.Restored, node testapi.Services) {
			until := restored.Began
			if r.plan.clocks { // clocks may be wrong, so use a true time from before the previous round was stored
				until = r.archive.notBefore[r.archive.rounds[max(i-1, 0)]]
			}
			if len(restored.Replayed.PartialShards) > 0 {
				r.count("partial points")
				until = time.Unix(1, 0)
			}
			r.auditPoint("round "+round, until, node)
		})
		r.count("audited points")
	}
	if r.timesDone("audited points") == 0 {
		r.problem("none of the rounds %v is a restore point", r.archive.rounds)
	}
}

// withRestored runs a paused node on a restored point.
func (r *Run) withRestored(goal backup.Goal, use func(*backup.Restored, testapi.Services)) *backup.Restored {
	m, restored := r.t.RestoreTo(r.archive.Path, goal, "restored")
	if restored.Replayed != nil {
		r.report.replayedDigests += restored.Replayed.Compared
		for _, text := range restored.Replayed.Differing {
			r.problem("round %s: %s", restored.Replayed.Round, text)
		}
	}
	conn := r.t.Conn(m.Start().GRPCAddr())
	defer m.Stop()
	defer conn.Close()
	use(restored, testapi.Direct{Conn: conn})
	return restored
}

// auditPoint audits the destinations that take submits, for all that happened before a time.
func (r *Run) auditPoint(name string, until time.Time, node testapi.Services) {
	journal, requests := r.journal.record(), r.receivers.requests()
	byDestination := map[string]*audit.Record{}
	destinationOf := map[string]string{} // by message
	for _, s := range journal.Submitted {
		if byDestination[s.Destination] == nil {
			byDestination[s.Destination] = &audit.Record{
				Destination: s.Destination, Restored: true, RestoredTo: until, ClockFaults: r.plan.clocks,
			}
		}
		byDestination[s.Destination].Submitted = append(byDestination[s.Destination].Submitted, s)
		destinationOf[s.MessageID] = s.Destination
	}
	for _, c := range journal.Changes {
		if record := byDestination[destinationOf[c.MessageID]]; record != nil {
			record.Changes = append(record.Changes, c)
		}
	}
	for _, q := range requests {
		if record := byDestination[q.dest]; record != nil {
			record.Requests = append(record.Requests, q.forAudit())
		}
	}
	for destination, record := range byDestination {
		d, err := node.Destinations().GetDestination(context.Background(), &sealanev1.GetDestinationRequest{Name: destination})
		record.Read = func(m *sealanev1.Message) {
			if version := m.Generations[0].DestinationVersion; version > d.GetDestination().GetVersion() {
				r.problem("%s: %s has version %d of %s, which the control group lacks (%v)", name, m.Id, version, destination, err)
			}
		}
		r.auditRestored(name, *record, node)
	}
}

func (r *Run) auditRestored(name string, record audit.Record, node testapi.Services) {
	report, err := audit.Run(context.Background(), record, node.Query())
	if err != nil {
		r.problem("%s: %v", name, err)
		return
	}
	for _, problem := range report.Problems() {
		r.problem("%s: %s", name, problem)
	}
}
