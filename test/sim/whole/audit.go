package whole

import (
	"context"
	"fmt"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/audit"
)

// report holds the counts of a run. Violations are recorded as its problems.
type report struct {
	ledger          *audit.Report // nil if the run ended before its audit
	digests         int
	replayedDigests uint64
	rest            time.Duration
}

func (r report) String() string {
	return fmt.Sprintf("at rest after %s, digests %d, in replays %d, the audit:\n%v", r.rest, r.digests, r.replayedDigests, r.ledger)
}

// audit compares what clients were told, what receivers saw, and what the ledger says through all nodes in turn.
func (r *Run) audit() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	record, err := r.wholeRecord()
	if err != nil {
		r.problem("%v", err)
		return
	}
	var nodes []sealanev1.QueryServiceClient
	for _, id := range r.cluster.up() {
		nodes = append(nodes, r.cluster.door(id).query())
	}
	if r.report.ledger, err = audit.Run(ctx, record, nodes...); err != nil {
		r.problem("%v", err)
		return
	}
	for _, problem := range r.report.ledger.Problems() {
		r.problem("%s", problem)
	}
	if r.plan.site.sync > 0 && len(r.plan.faults) == 0 && r.timesDone(sentAhead) == 0 {
		r.problem("no attempt was committed ahead")
	}
	// Planned operations that keep a majority may lose no outcome.
	for _, lost := range r.report.ledger.Recovered {
		if r.plan.planned && !r.cluster.stoppedAlone(lost.Attempt) {
			r.problem("%s attempt %d became unknown by RECOVERY although everything was planned", lost.ID, lost.Attempt.Number)
		}
	}
}

// wholeRecord returns all evidence of the run.
func (r *Run) wholeRecord() (audit.Record, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	stream, err := r.subscribers.Record(ctx)
	if err != nil {
		return audit.Record{}, err
	}
	record := r.journal.record()
	record.Stream = stream
	record.Exporters = []string{exporter}
	record.ClockFaults = r.plan.clocks
	record.Derived = &audit.Derived{Entries: stream.Entries, FailedDials: r.receivers.failedDials()}
	record.Read = r.reader.Saw
	for _, q := range r.receivers.requests() {
		if !hasOwnAudit(q.dest) {
			record.Requests = append(record.Requests, q.forAudit())
		}
	}
	return record, nil
}
