package integration

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/internal/testscale"
	"github.com/sealane/sealane/internal/testwait"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/server/backup"
)

// fleet is a cluster of three nodes in this process, each with a directory on the disk.
type fleet struct {
	*testnode.Cluster
	t     *testnode.T
	nodes map[string]*node
}

func newFleet(t testing.TB) *fleet {
	f := &fleet{t: testnode.OnSockets(t), nodes: map[string]*node{}}
	f.Cluster = f.t.NewCluster(3, func(cfg *server.Config) {
		cfg.InMemory, cfg.DataDir, cfg.DrainTimeout = false, t.TempDir(), time.Second
	})
	return f
}

// start starts nodes at the same time.
func (f *fleet) start(ids ...string) {
	f.t.Helper()
	f.Start(ids...)
	for _, id := range ids {
		f.nodes[id] = connect(f.t, f.Node(id))
	}
}

func (f *fleet) cluster(id string) *sealanev1.Cluster {
	f.t.Helper()
	c, err := sealanev1.NewClusterServiceClient(f.nodes[id].conn).GetCluster(f.t.Context(), &sealanev1.GetClusterRequest{})
	if err != nil {
		f.t.Fatal(err)
	}
	return c.GetCluster()
}

// whole reports whether every shard has the given number of voters.
func (f *fleet) whole(id string, voters int) bool {
	c := f.cluster(id)
	for _, s := range append(c.GetShards(), c.GetControlGroup()) {
		n := 0
		for _, r := range s.GetReplicas() {
			if r.GetPlacement() == "VOTER" {
				n++
			}
		}
		if n != voters || !s.GetAvailable() {
			return false
		}
	}
	return true
}

// operate creates an operation and waits until it is done.
func (f *fleet) operate(id string, req *sealanev1.CreateOperationRequest) *sealanev1.Operation {
	f.t.Helper()
	req.Reason = "test"
	control := f.client(id).Control()
	if _, err := control.CreateOperation(f.t.Context(), req); err != nil {
		f.t.Fatal(err)
	}
	var op *sealanev1.Operation
	testwait.Until(f.t, "the end of "+req.OperationId, func() bool {
		resp, err := control.GetOperation(f.t.Context(), &sealanev1.GetOperationRequest{Id: req.OperationId})
		if err != nil {
			f.t.Fatal(err)
		}
		op = resp.GetOperation()
		return op.GetCompletedAt() != nil
	})
	return op
}

// digests gives the digest of each shard, which all replicas must share.
func (f *fleet) digests(id, name string) map[uint32]string {
	f.t.Helper()
	op := f.operate(id, &sealanev1.CreateOperationRequest{
		OperationId: name, Parameters: &sealanev1.CreateOperationRequest_VerifyDigests{VerifyDigests: &sealanev1.VerifyDigests{}},
	})
	if op.GetState() != sealanev1.OperationState_COMPLETED {
		f.t.Errorf("digests of the replicas: %v", op)
	}
	out := map[uint32]string{}
	for _, t := range op.GetTargets() {
		for _, d := range t.GetDigests() {
			out[t.GetShard()] = d.GetSha256()
		}
	}
	return out
}

// receiver counts requests by path, and never answers /hang.
type receiver struct {
	url  string
	mu   sync.Mutex
	seen map[string]int
}

func newReceiver(t testing.TB) *receiver {
	r := &receiver{seen: map[string]int{}}
	r.url = serve(t, func(w http.ResponseWriter, q *http.Request) {
		_, _ = io.Copy(io.Discard, q.Body)
		r.mu.Lock()
		r.seen[q.URL.Path]++
		r.mu.Unlock()
		if q.URL.Path == "/hang" {
			<-q.Context().Done()
		}
	})
	return r
}

func (r *receiver) total(path string) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, k := range r.seen {
		if strings.HasPrefix(p, path) {
			n += k
		}
	}
	return n
}

func reasonOf(err error) string {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}
	return fmt.Sprint(err)
}

// accepted is one acknowledged submit.
type accepted struct{ id, position, key string }

// client talks to one node. With the same key, it retries calls that got no verdict or found a shard without a leader.
func (f *fleet) client(id string) *client.Client {
	f.t.Helper()
	c, err := client.Dial(f.nodes[id].GRPCAddr(), client.Options{Static: true, RetryFor: 5 * time.Minute})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { c.Close() })
	return c
}

func (f *fleet) submit(id string, m client.Message) client.Accepted {
	f.t.Helper()
	a, err := f.client(id).Submit(f.t.Context(), m)
	if err != nil {
		f.t.Fatal(err)
	}
	return a
}

// load is a number of submitters, one for each node.
type load struct {
	cancel  context.CancelFunc
	workers sync.WaitGroup
	mu      sync.Mutex
	all     []accepted
}

// load submits through all nodes until it is stopped.
func (f *fleet) load(prefix string) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{cancel: cancel}
	for id := range f.nodes {
		c := f.client(id)
		l.workers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				a := accepted{key: fmt.Sprintf("%s-%s-%d", prefix, id, i)}
				out, err := c.Submit(ctx, client.Message{Destination: "ok", Payload: []byte(a.key), IdempotencyKey: a.key})
				if err != nil {
					if ctx.Err() == nil {
						f.t.Errorf("submit: %v", err)
					}
					return
				}
				a.id, a.position = out.MessageID, out.Position
				l.mu.Lock()
				l.all = append(l.all, a)
				l.mu.Unlock()
			}
		})
	}
	return l
}

// acknowledged counts the submits acknowledged so far.
func (l *load) acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.all)
}

// stop ends the load and returns the acknowledged submits.
func (l *load) stop() []accepted {
	l.cancel()
	l.workers.Wait()
	return l.all
}

// TestRestoreOfBackupUnderLoad is the drill of docs/operating/backup.md: a backup of three nodes under load becomes three fresh nodes, while the old cluster
// goes on and keeps the same node ids.
func TestRestoreOfBackupUnderLoad(t *testing.T) {
	testscale.Check(t)
	r := newReceiver(t)
	old := newFleet(t)
	old.start("n1", "n2", "n3")
	n1 := old.nodes["n1"]
	for _, name := range []string{"ok", "hang", "later"} {
		d := webhook(name, r.url+"/"+name)
		d.GetHttp().Timeout = durationpb.New(10 * time.Minute) // so that a hanging request is still in flight at the backup, even on a slow machine
		n1.apply(t, d)
	}
	hanging := old.submit("n1", client.Message{Destination: "hang", Payload: []byte("in flight")})
	testwait.Until(t, "a request in flight", func() bool { return r.total("/hang") == 1 })
	tomorrow := old.submit("n1", client.Message{Destination: "later", Payload: []byte("x"), DeliverAt: time.Now().Add(24 * time.Hour)})
	early := old.load("early")
	testwait.Until(t, "some load", func() bool { return r.total("/ok") > 200 })
	for shard := range uint32(4) { // a leadership transfer must not fail a submit or disturb the drill
		op := old.operate("n2", &sealanev1.CreateOperationRequest{OperationId: fmt.Sprintf("transfer-%d", shard), Parameters: &sealanev1.CreateOperationRequest_TransferLeadership{
			TransferLeadership: &sealanev1.TransferLeadership{Shard: shard},
		}})
		t.Logf("leadership of shard %d: %s", shard, op.GetState())
	}
	before := early.stop()
	during := old.load("during")

	dir := filepath.Join(t.TempDir(), "backup")
	m, err := backup.Take(t.Context(), sealanev1.NewClusterServiceClient(old.nodes["n2"].conn), dir, backup.TakeOptions{CreatedBy: "test"})
	if err != nil {
		t.Fatal(err)
	}
	during.stop()
	after := old.load("after")
	testwait.Until(t, "more load", func() bool { return after.acknowledged() > 200 })
	late := after.stop()
	if _, problems, err := backup.Verify(t.Context(), dir, nil); err != nil {
		t.Fatalf("%v %v", problems, err)
	}

	restored := newFleet(t)
	for _, m := range restored.Machines { // they found nothing: one is restored, and the others join it
		m.Config.InitialCluster, m.Config.Shards = nil, 0
	}
	out, err := backup.Restore(t.Context(), dir, backup.RestoreOptions{DataDir: restored.Machines["n1"].Config.DataDir, NodeID: "n1", CreatedBy: "test", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if out.Settled == 0 || out.Duplicates < 2 || out.From != m.Incarnation || out.Incarnation == m.Incarnation {
		t.Errorf("restored %+v", out)
	}
	// The old cluster goes on, and the new one is started as it was: with its node ids, and with its peers' addresses. It has nothing more to send, so
	// every request from here on is the new one's.
	testwait.Until(t, "the old cluster to have delivered", func() bool {
		l, err := old.nodes["n1"].query.GetLane(t.Context(), &sealanev1.GetLaneRequest{Destination: "ok", Consistency: sealanev1.Consistency_linearizable})
		return err == nil && l.GetLane().GetScheduled()+l.GetLane().GetInFlight() == 0
	})
	sent := r.total("/")
	cfg := restored.Machines["n1"].Config
	cfg.InitialCluster = []string{"n1=" + cfg.PeerAddr, "n2=" + old.Machines["n2"].Config.PeerAddr, "n3=" + old.Machines["n3"].Config.PeerAddr}
	restored.Machines["n1"].Config = cfg
	restored.start("n1")
	for _, id := range []string{"n2", "n3"} {
		cfg := restored.Machines[id].Config
		cfg.Join = restored.Machines["n1"].Config.PeerAddr
		restored.Machines[id].Config = cfg
	}
	restored.start("n2", "n3")
	testwait.Until(t, "three voters everywhere", func() bool { return restored.whole("n3", 3) })
	if c := restored.cluster("n3"); !c.GetPaused() || c.GetRestored().GetBackupId() != m.ID || c.GetIncarnation() != out.Incarnation {
		t.Errorf("cluster: paused %t, restored %v", c.GetPaused(), c.GetRestored())
	}
	known(t, restored, before, late)
	sameLater(t, restored, hanging, tomorrow)
	sameDigests(t, restored)

	fresh := restored.submit("n2", client.Message{Destination: "ok", Payload: []byte("new")})
	if _, err := old.nodes["n2"].query.GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: fresh.MessageID}); reasonOf(err) != "FOREIGN_INCARNATION" {
		t.Errorf("the old cluster about an id of the new one: %v", err)
	}
	restored.StopAll()
	restored.start("n1", "n2", "n3")
	if now := r.total("/"); now != sent {
		t.Errorf("%d requests left the paused cluster", now-sent)
	}
	resume := func(id, name string) error {
		_, err := restored.nodes[id].control.CreateOperation(t.Context(), &sealanev1.CreateOperationRequest{
			OperationId: name, Reason: "the old one is off", Parameters: &sealanev1.CreateOperationRequest_ResumeCluster{ResumeCluster: &sealanev1.ResumeCluster{}},
		})
		return err
	}
	if err := resume("n3", "go"); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "a delivery after the resume", func() bool {
		m, err := restored.nodes["n1"].query.GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: fresh.MessageID, Position: fresh.Position})
		if err != nil {
			t.Fatal(err)
		}
		return m.GetMessage().GetState() == sealanev1.GenerationState_DELIVERED
	})
	if err := resume("n1", "go"); err != nil {
		t.Errorf("the same resume again: %v", err)
	}
	if err := resume("n1", "again"); reasonOf(err) != "CLUSTER_NOT_PAUSED" {
		t.Errorf("another resume: %v", err)
	}
	if restored.cluster("n2").GetPaused() {
		t.Error("still paused")
	}
}

// sameDigests checks that the digests in a backup equal those that the replicas compute. Nothing is sent, but a change
// of leader adds an entry and so changes the time in the state; then both are read again.
func sameDigests(t *testing.T, f *fleet) {
	t.Helper()
	tries := 0
	testwait.Until(t, "a backup with the digests of the replicas", func() bool {
		tries++
		m, err := backup.Take(t.Context(), sealanev1.NewClusterServiceClient(f.nodes["n3"].conn), filepath.Join(t.TempDir(), "again"), backup.TakeOptions{})
		if err != nil {
			t.Fatal(err)
		}
		same := true
		for shard, digest := range f.digests("n2", fmt.Sprintf("digests-%d", tries)) {
			same = same && m.States[shard+1].Digest == digest
		}
		return same
	})
}

// known checks that what was acknowledged before the backup is found by id, position and key, and that what came after
// it is refused with an explanation.
func known(t *testing.T, f *fleet, before, late []accepted) {
	t.Helper()
	n := f.nodes["n2"]
	for _, a := range before {
		m, err := n.query.GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: a.id, Position: a.position, Consistency: sealanev1.Consistency_position})
		if err != nil || m.GetRead().GetStatus() != sealanev1.ReadStatus_ANSWERED {
			t.Fatalf("%s at %s: %v %v", a.id, a.position, m.GetRead(), err)
		}
		if g := m.GetMessage(); g.GetState() != sealanev1.GenerationState_DELIVERED && !g.GetGenerations()[0].GetPossibleDuplicate() {
			t.Fatalf("%s is %s and not marked as a possible duplicate", a.id, g.GetState())
		}
	}
	first := before[0]
	again := f.submit("n2", client.Message{Destination: "ok", Payload: []byte(first.key), IdempotencyKey: first.key})
	if !again.Deduplicated || again.MessageID != first.id || again.Position != first.position {
		t.Errorf("the first submit again: %+v, want %+v", again, first)
	}
	for _, a := range late {
		if _, err := n.query.GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: a.id}); reasonOf(err) != "NOT_IN_BACKUP" {
			t.Fatalf("%s of after the backup: %v", a.id, err)
		}
		if _, err := n.query.GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: first.id, Position: a.position}); reasonOf(err) != "NOT_IN_BACKUP" {
			t.Fatalf("position %s of after the backup: %v", a.position, err)
		}
	}
}

// sameLater checks that what was in flight is UNKNOWN with the reason, and that what is scheduled for later is marked
// as possibly delivered.
func sameLater(t *testing.T, f *fleet, hanging, tomorrow client.Accepted) {
	t.Helper()
	n := f.nodes["n3"]
	get := func(id string) *sealanev1.Message {
		m, err := n.query.GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: id})
		if err != nil {
			t.Fatal(err)
		}
		return m.GetMessage()
	}
	m := get(hanging.MessageID)
	if o := m.GetGenerations()[0].GetAttempts()[0].GetOutcome(); m.GetState() != sealanev1.GenerationState_UNCERTAIN || o.GetEvidence().GetRule() != "RESTORED" {
		t.Errorf("in flight at the backup: %s, %v", m.GetState(), o)
	}
	if m := get(tomorrow.MessageID); m.GetState() != sealanev1.GenerationState_SCHEDULED || !m.GetGenerations()[0].GetPossibleDuplicate() {
		t.Errorf("scheduled at the backup: %v", m)
	}
}
