package integration

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// fleet is a cluster of three nodes in this process, each with a directory on the disk.
type fleet struct {
	*testnode.Cluster
	t *testnode.T
}

func newFleet(t testing.TB) *fleet {
	f := &fleet{t: testnode.OnSockets(t)}
	f.Cluster = f.t.NewCluster(3, func(cfg *server.Config) {
		cfg.InMemory, cfg.DataDir, cfg.DrainTimeout = false, t.TempDir(), time.Second
	})
	return f
}

// digests gives the digest of each shard, which all replicas must share.
func (f *fleet) digests(id string) map[uint32]string {
	f.t.Helper()
	out := map[uint32]string{}
	for _, t := range testapi.New(f.t, f.client(id)).VerifyDigests().GetTargets() {
		for _, d := range t.GetDigests() {
			out[t.GetShard()] = d.GetSha256()
		}
	}
	return out
}

func reasonOf(err error) string {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}
	return fmt.Sprint(err)
}

// client talks to one node. With the same key, it retries calls that got no verdict or found a shard without a leader.
func (f *fleet) client(id string) *client.Client {
	return f.t.Client(f.Node(id).GRPCAddr(), client.Options{Static: true, RetryFor: 5 * time.Minute})
}

func (f *fleet) submit(id string, m client.Message) client.Accepted {
	f.t.Helper()
	a, err := f.client(id).Submit(f.t.Context(), m)
	must(f.t, err)
	return a
}

// load submits through all nodes until it is stopped.
func (f *fleet) load() *testapi.Load {
	l := testapi.NewLoad(f.t, 0)
	for id := range f.Nodes() {
		l.Add(f.client(id), "ok")
	}
	return l
}

// TestRestoreOfBackupUnderLoad is the drill of docs/operating/backup.md: a backup of three nodes under load becomes three fresh nodes, while the old cluster
// goes on and keeps the same node ids.
func TestRestoreOfBackupUnderLoad(t *testing.T) {
	testscale.Check(t)
	r := testreceiver.Start(t, testreceiver.ByPath(map[string]int{"/hang": testreceiver.Hung}))
	old := newFleet(t)
	old.Start("n1", "n2", "n3")
	for _, name := range []string{"ok", "hang", "later"} {
		d := testapi.Webhook(name, r.URL+"/"+name)
		d.GetHttp().Timeout = durationpb.New(10 * time.Minute) // so that a hanging request is still in flight at the backup, even on a slow machine
		old.At("n1").Apply(d)
	}
	hanging := old.submit("n1", client.Message{Destination: "hang", Payload: []byte("in flight")})
	r.Await(t, 1, testreceiver.Under("/hang"))
	tomorrow := old.submit("n1", client.Message{Destination: "later", Payload: []byte("x"), DeliverAt: time.Now().Add(24 * time.Hour)})
	early := old.load()
	r.Await(t, 201, testreceiver.Under("/ok"))
	for shard := range uint32(4) { // a leadership transfer must not fail a submit or disturb the drill
		op := testapi.New(t, old.client("n2")).Try(`"transfer_leadership": {"shard": %d}`, shard)
		t.Logf("leadership of shard %d: %s", shard, op.GetState())
	}
	before := early.Stop()
	during := old.load()

	dir := filepath.Join(t.TempDir(), "backup")
	m, err := backup.Take(t.Context(), old.At("n2").Cluster(), dir, backup.TakeOptions{CreatedBy: "test"})
	must(t, err)
	during.Stop()
	after := old.load()
	testwait.Until(t, "more load", func() bool { return after.Count() > 200 })
	late := after.Stop()
	if _, problems, err := backup.Verify(t.Context(), dir, backup.VerifyOptions{}); err != nil {
		t.Fatalf("%v %v", problems, err)
	}

	restored := newFleet(t)
	for _, m := range restored.Machines { // they found nothing: one is restored, and the others join it
		m.Config.InitialCluster, m.Config.Shards = nil, 0
	}
	out, err := (&backup.Point{Backup: dir}).Restore(t.Context(), backup.RestoreOptions{DataDir: restored.Machines["n1"].Config.DataDir, NodeID: "n1", CreatedBy: "test", Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	if out.Settled == 0 || out.Duplicates < 2 || out.From != m.Incarnation || out.Incarnation == m.Incarnation {
		t.Errorf("restored %+v", out)
	}
	// The old cluster goes on, and the new one is started as it was: with its node ids, and with its peers' addresses. It has nothing more to send, so
	// every request from here on is the new one's.
	query := old.At("n1").Query()
	testwait.Until(t, "the old cluster to have delivered", func() bool {
		l, err := query.GetLane(t.Context(), &sealanev1.GetLaneRequest{Destination: "ok", Consistency: sealanev1.Consistency_linearizable})
		return err == nil && l.GetLane().GetScheduled()+l.GetLane().GetInFlight() == 0
	})
	sent := r.Count()
	cfg := &restored.Machines["n1"].Config
	cfg.InitialCluster = []string{"n1=" + cfg.PeerAddr, "n2=" + old.Machines["n2"].Config.PeerAddr, "n3=" + old.Machines["n3"].Config.PeerAddr}
	restored.Start("n1")
	for _, id := range []string{"n2", "n3"} {
		restored.Machines[id].Config.Join = cfg.PeerAddr
	}
	restored.Start("n2", "n3")
	restored.At("n3").AwaitStatus("three voters everywhere", testapi.Replicated(3))
	if c := restored.At("n3").Status(); !c.GetPaused() || c.GetRestored().GetBackupId() != m.ID || c.GetIncarnation() != out.Incarnation {
		t.Errorf("cluster: paused %t, restored %v", c.GetPaused(), c.GetRestored())
	}
	known(t, restored, before, late)
	sameLater(t, restored, hanging, tomorrow)
	sameDigests(t, restored)

	fresh := restored.submit("n2", client.Message{Destination: "ok", Payload: []byte("new")})
	if _, err := old.At("n2").Query().GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: fresh.MessageID}); reasonOf(err) != "FOREIGN_INCARNATION" {
		t.Errorf("the old cluster about an id of the new one: %v", err)
	}
	restored.StopAll()
	restored.Start("n1", "n2", "n3")
	if now := r.Count(); now != sent {
		t.Errorf("%d requests left the paused cluster", now-sent)
	}
	resume := func(id, name string) error {
		_, err := restored.At(id).Control().CreateOperation(t.Context(), &sealanev1.CreateOperationRequest{
			OperationId: name, Reason: "the old one is off", Parameters: &sealanev1.CreateOperationRequest_ResumeCluster{ResumeCluster: &sealanev1.ResumeCluster{}},
		})
		return err
	}
	must(t, resume("n3", "go"))
	restored.At("n1").AwaitState(fresh.MessageID, sealanev1.GenerationState_DELIVERED)
	if err := resume("n1", "go"); err != nil {
		t.Errorf("the same resume again: %v", err)
	}
	if err := resume("n1", "again"); reasonOf(err) != "CLUSTER_NOT_PAUSED" {
		t.Errorf("another resume: %v", err)
	}
	if restored.At("n2").Status().GetPaused() {
		t.Error("still paused")
	}
}

// keepsPin does not pass on the release of a backup's pin, which would change the states that the backup has copied.
type keepsPin struct{ sealanev1.ClusterServiceClient }

func (c keepsPin) Backup(ctx context.Context, m *sealanev1.BackupRequest, o ...grpc.CallOption) (sealanev1.ClusterService_BackupClient, error) {
	if m.Release {
		return nil, errors.New("the pin is kept")
	}
	return c.ClusterServiceClient.Backup(ctx, m, o...)
}

// sameDigests checks that the digests in a backup equal those that the replicas compute. Nothing is sent, but a change
// of leader adds an entry and so changes the time in the state; then both are read again.
func sameDigests(t *testing.T, f *fleet) {
	t.Helper()
	testwait.Until(t, "a backup with the digests of the replicas", func() bool {
		m, err := backup.Take(t.Context(), keepsPin{f.At("n3").Cluster()}, filepath.Join(t.TempDir(), "again"), backup.TakeOptions{})
		must(t, err)
		same := true
		for shard, digest := range f.digests("n2") {
			same = same && m.States[shard+1].Digest == digest
		}
		return same
	})
}

// known checks that what was acknowledged before the backup is found by id, position and key, and that what came after
// it is refused with an explanation.
func known(t *testing.T, f *fleet, before, late []testapi.Sent) {
	t.Helper()
	n := f.At("n2")
	for _, a := range before {
		m, err := n.Query().GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: a.MessageID, Position: a.Position, Consistency: sealanev1.Consistency_position})
		if err != nil || m.GetRead().GetStatus() != sealanev1.ReadStatus_ANSWERED {
			t.Fatalf("%s at %s: %v %v", a.MessageID, a.Position, m.GetRead(), err)
		}
		if g := m.GetMessage(); g.GetState() != sealanev1.GenerationState_DELIVERED && !g.GetGenerations()[0].GetPossibleDuplicate() {
			t.Fatalf("%s is %s and not marked as a possible duplicate", a.MessageID, g.GetState())
		}
	}
	first := before[0]
	again := f.submit("n2", client.Message{Destination: "ok", Payload: []byte(first.Key), IdempotencyKey: first.Key})
	if !again.Deduplicated || again.MessageID != first.MessageID || again.Position != first.Position {
		t.Errorf("the first submit again: %+v, want %+v", again, first)
	}
	for _, a := range late {
		if _, err := n.Query().GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: a.MessageID}); reasonOf(err) != "NOT_IN_BACKUP" {
			t.Fatalf("%s of after the backup: %v", a.MessageID, err)
		}
		if _, err := n.Query().GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: first.MessageID, Position: a.Position}); reasonOf(err) != "NOT_IN_BACKUP" {
			t.Fatalf("position %s of after the backup: %v", a.Position, err)
		}
	}
}

// sameLater checks that what was in flight is UNKNOWN with the reason, and that what is scheduled for later is marked
// as possibly delivered.
func sameLater(t *testing.T, f *fleet, hanging, tomorrow client.Accepted) {
	t.Helper()
	get := f.At("n3").Message
	m := get(hanging.MessageID)
	if o := m.GetGenerations()[0].GetAttempts()[0].GetOutcome(); m.GetState() != sealanev1.GenerationState_UNCERTAIN || o.GetEvidence().GetRule() != "RESTORED" {
		t.Errorf("in flight at the backup: %s, %v", m.GetState(), o)
	}
	if m := get(tomorrow.MessageID); m.GetState() != sealanev1.GenerationState_SCHEDULED || !m.GetGenerations()[0].GetPossibleDuplicate() {
		t.Errorf("scheduled at the backup: %v", m)
	}
}
