package robustness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// mayGrow bounds how much a node's memory may grow during a replay, from just after the dead letters were made. It
// allows for one-time growth: the store's memtables and garbage between two collections. A replay that kept 4 KiB for
// each of 100 000 messages would exceed it.
const mayGrow = 256 << 20

// bulk is one replay of everything that a node has, which is interrupted by kills.
type bulk struct {
	node     *realnode.Node
	admin    *client.Client
	receiver *Receiver
	order    *sealanev1.CreateOperationRequest
	total    int
	began    time.Time
	story    strings.Builder
	most     int // memory seen during the replay, bytes
}

// TestReplayAudit replays dead letters at a set rate and kills the node twice meanwhile. The replay must resume by
// itself, and both the ledger and the receiver must show exactly one replay of each.
func TestReplayAudit(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	n, s := testscale.Pick(2000, 100_000), testscale.Seed(t)
	ctx := testwait.Context(t, 2*time.Minute+time.Duration(n)*10*time.Millisecond)
	receiver := startReceiver(t, s)
	node := realnode.Start(t, "--shards=4", "--cache-bytes=8388608") // so that a filling cache does not count as growth
	admin := node.Dial(client.Options{Static: true})
	var all []*sealanev1.Destination
	for i := range 8 { // enough to have some in several shards
		all = append(all, patient(fmt.Sprintf("refused-%d", i), receiver.URL()))
	}
	names := applyAll(ctx, t, admin, all...)
	rest := time.Minute + time.Duration(n)*5*time.Millisecond
	b := &bulk{node: node, admin: admin, receiver: receiver, total: n, began: time.Now()}
	b.point("empty")
	submitted := refuse(ctx, t, admin, names, n, s)
	settle(ctx, t, admin, names, rest)
	before := b.point(fmt.Sprintf("%d dead letters", n))
	receiver.Calm()
	b.replay(ctx, t, uint32(max(n/40, 600)))
	settle(ctx, t, admin, names, rest)
	b.point("at rest")
	report, err := auditNode(ctx, admin, submitted, receiver)
	must(t, err)
	t.Logf("%s%s", &b.story, report)
	if report.Failed() {
		t.Error("the audit failed")
	}
	b.once(ctx, t, report)
	if b.most > before+mayGrow {
		t.Errorf("the node held %d MiB before the replay and up to %d MiB during it", before>>20, b.most>>20)
	}
}

// refuse submits messages that the receiver refuses permanently.
func refuse(ctx context.Context, t *testing.T, admin *client.Client, names []string, n int, seed uint64) []audit.Submitted {
	t.Helper()
	load := &Load{Workers: 32, Seed: seed, Most: uint64(n), Pick: func(*rand.Rand) Submitter { return admin }}
	for _, name := range names {
		load.Streams = append(load.Streams, Stream{Destination: name})
	}
	load.Run(ctx, ctx)
	load.Wait()
	if f := load.Failures(); f != nil {
		t.Fatalf("submits failed: %v", f)
	}
	return load.Submitted()
}

// replay starts the replay, kills the node at 10% and at 40% of it, and waits for the end.
func (b *bulk) replay(ctx context.Context, t *testing.T, rate uint32) {
	t.Helper()
	b.order = &sealanev1.CreateOperationRequest{OperationId: "bulk", Reason: "receiver repaired", Parameters: &sealanev1.CreateOperationRequest_Replay{
		Replay: &sealanev1.Replay{Filter: &sealanev1.DeadLetterFilter{}, RatePerSecond: rate},
	}}
	began := time.Now()
	if _, err := b.admin.Control().CreateOperation(ctx, b.order); err != nil {
		t.Fatal(err)
	}
	var op *sealanev1.Operation
	for tenth := 1; tenth <= 10; tenth++ {
		op = b.await(ctx, t, func(o *sealanev1.Operation) bool { return int(o.GetProgress().GetApplied()) >= b.total*tenth/10 })
		b.point(fmt.Sprintf("%d replayed", op.GetProgress().GetApplied()))
		if tenth != 1 && tenth != 4 {
			continue
		}
		if op.GetCompletedAt() != nil {
			t.Fatalf("the replay was over before it could be interrupted: %v", op)
		}
		b.node.Kill()
		b.node.Start()
		b.point("killed and started")
	}
	op = b.await(ctx, t, func(o *sealanev1.Operation) bool { return o.GetCompletedAt() != nil })
	took := time.Since(began)
	fmt.Fprintf(&b.story, "replayed at %.0f a second, the limit was %d\n", float64(b.total)/took.Seconds(), rate)
	// Each process may be ahead of the rate by one page per shard, a fifth of a second's worth in total. A slow machine
	// only lowers the rate.
	if float64(b.total) > (took.Seconds()+1)*float64(rate) {
		t.Errorf("%d were replayed within %s, at most %d a second were asked for", b.total, took, rate)
	}
	want := &sealanev1.OperationProgress{Matched: uint64(b.total), Applied: uint64(b.total), Total: uint64(b.total)}
	if op.GetState() != sealanev1.OperationState_COMPLETED || !proto.Equal(op.GetProgress(), want) {
		t.Errorf("the operation ended as %v, want all of %d applied", op, b.total)
	}
	if r, err := b.admin.Control().CreateOperation(ctx, b.order); err != nil || !proto.Equal(r.GetOperation().GetRegisteredAt(), op.GetRegisteredAt()) {
		t.Errorf("the same order again: %v %v, want the first receipt", r, err)
	}
}

// await polls the operation until it is as wanted or has ended.
func (b *bulk) await(ctx context.Context, t *testing.T, enough func(*sealanev1.Operation) bool) (op *sealanev1.Operation) {
	t.Helper()
	testwait.NoError(t, "progress of the replay", func() error {
		r, err := b.admin.Control().GetOperation(ctx, &sealanev1.GetOperationRequest{Id: b.order.GetOperationId()})
		op = r.GetOperation()
		if err == nil && op.GetCompletedAt() == nil && !enough(op) {
			return fmt.Errorf("the operation is %v", op)
		}
		return err
	})
	return op
}

// point records the node's memory and the receiver's progress.
func (b *bulk) point(when string) int {
	resident := int(b.node.Metrics()["process_resident_memory_bytes"])
	fmt.Fprintf(&b.story, "  %6.1f s  %-24s %4d MiB resident, %d requests seen\n",
		time.Since(b.began).Seconds(), when, resident>>20, b.receiver.Count())
	if b.order != nil {
		b.most = max(b.most, resident)
	}
	return resident
}

// once checks that everything was replayed exactly once, according to the messages, the lanes' counters and the
// receiver.
func (b *bulk) once(ctx context.Context, t *testing.T, report *audit.Report) {
	t.Helper()
	if want := "SUBMIT; REPLAY bulk; "; len(report.Histories) != 1 || report.Histories[want] != b.total {
		t.Errorf("messages by their generations: %v, want %d of %q", report.Histories, b.total, want)
	}
	lanes, err := b.admin.Query().ListLanes(ctx, &sealanev1.ListLanesRequest{PageSize: 1000})
	must(t, err)
	kept, replayed := uint64(0), uint64(0)
	for _, l := range lanes.GetLanes() {
		for _, f := range l.GetKept().GetFailed() {
			kept, replayed = kept+f.GetKept(), replayed+f.GetReplayed()
		}
	}
	if kept != uint64(b.total) || replayed != kept {
		t.Errorf("the lanes count %d dead letters and %d replayed, want %d of both", kept, replayed, b.total)
	}
	accepted := map[string]int{}
	for _, s := range b.receiver.Requests() {
		if s.Took() {
			accepted[s.WebhookID]++
			if s.Generation != 2 {
				t.Errorf("the receiver accepted generation %d of %s, want the replay", s.Generation, s.WebhookID)
			}
		}
	}
	for id, times := range accepted {
		if times > 1 {
			t.Errorf("the receiver accepted %s %d times", id, times)
		}
	}
	if unknown := report.UnknownBy["RECOVERY"]; len(accepted) > b.total || len(accepted) < b.total-unknown {
		t.Errorf("the receiver accepted %d of %d, and only %d are unknown to the ledger", len(accepted), b.total, unknown)
	}
}
