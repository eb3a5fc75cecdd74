package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// refusal starts a node that must be refused, during its start or shortly afterwards, and returns the reason.
func (c *trio) refusal(cfg server.Config, disk *vfs.MemFS) error {
	c.t.Helper()
	m := c.t.NewMachine(cfg.NodeID)
	m.Config, m.Disk = cfg, disk
	return refusalOf(c.t, m)
}

func refusalOf(t *testnode.T, m *testnode.Machine) error {
	t.Helper()
	n, err := m.Open(t.Context())
	if err != nil {
		return err
	}
	defer m.Stop()
	select {
	case err = <-n.Failed():
	case <-time.After(patience):
		t.Errorf("%s was not refused within %s", m.Config.NodeID, patience)
	}
	return err
}

// command proposes an idempotent command to the control group, retrying while its leadership moves.
func (c *trio) command(ctx context.Context, through string, cmd catalog.Command) {
	c.t.Helper()
	testwait.NoError(c.t, fmt.Sprintf("%T", cmd), func() error {
		r, err := partsOf(c.Node(through)).Groups.Control.Do(ctx, cmd)
		c.t.Must(r.Err)
		return err
	})
}

// A removed directory is refused forever, even after another one has used its node id and was removed too.
func TestRemovedDirectoryReturns(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		ctx := testwait.Context(t, 2*patience)
		c.Stop("n3")
		old := c.Machines["n3"].Disk
		c.command(ctx, "n1", &catalog.SetNodeState{Node: "n3", State: catalog.NodeRemoved, Gone: true})
		if err := c.refusal(c.Machines["n3"].Config, old); !errors.Is(err, apierr.ErrRemoved) {
			t.Errorf("the removed directory returned: %v", err)
		}
		testwait.Until(t, "its connection is given up", func() bool {
			p := partsOf(c.Node("n1")).Peers
			return !p.Linked("n3") && p.Linked("n2")
		})
		c.Join("n3", "n1")
		if err := c.refusal(c.Machines["n3"].Config, old); err == nil { // its port is taken
			t.Error("two processes have one port")
		}
		c.Stop("n3")
		elsewhere := c.Machines["n3"].Config
		elsewhere.PeerAddr, elsewhere.Join = t.FreeAddress(), ""
		if err := c.refusal(elsewhere, old); !errors.Is(err, apierr.ErrRemoved) {
			t.Errorf("the removed directory returned beside its successor: %v", err)
		}
		c.command(ctx, "n1", &catalog.SetNodeState{Node: "n3", State: catalog.NodeRemoved, Gone: true})
		if err := c.refusal(elsewhere, old); !errors.Is(err, apierr.ErrRemoved) {
			t.Errorf("the removed directory returned after its successor: %v", err)
		}
	})
}

// emptyDisk creates a data directory and returns its replica id.
func (c *trio) emptyDisk(id string) (*vfs.MemFS, string) {
	c.t.Helper()
	disk, replica := vfs.NewMem(), ""
	c.withStore(disk, func(store *storage.Store) { replica = replication.ReplicaID(id, store.Identity().StoreID) })
	return disk, replica
}

func (c *trio) withStore(disk *vfs.MemFS, do func(*storage.Store)) {
	c.t.Helper()
	store, err := storage.Open(storage.Options{Dir: "memory", FS: disk, OnFatal: func(err error) { c.t.Error(err) }})
	c.t.Must(err)
	do(store)
	c.t.Must(store.Close())
}

// begin writes the control group's first log entry, its initial configuration, to a data directory.
func (c *trio) begin(disk *vfs.MemFS, voters ...string) {
	c.t.Helper()
	c.withStore(disk, func(store *storage.Store) {
		log, err := store.RaftLog(catalog.ControlGroup)
		c.t.Must(err)
		var first raft.Configuration
		for _, id := range voters {
			first.Servers = append(first.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
		}
		c.t.Must(log.StoreLogs([]*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(first)}}))
	})
}

// young makes the directory of a node that has joined and crashed when it had only the beginning of the control group's log, and registers it.
func (c *trio) young(ctx context.Context, cfg server.Config) *vfs.MemFS {
	c.t.Helper()
	disk, replica := c.emptyDisk(cfg.NodeID)
	c.begin(disk, partsOf(c.Node("n1")).Proc.Replica)
	c.command(ctx, "n1", &catalog.RegisterNode{Node: catalog.Node{
		ID: cfg.NodeID, Replica: replica, PeerAddress: "127.0.0.1:1", Boot: 7, LogVersion: logcodec.Version,
	}})
	return disk
}

// Whichever founders crash during the founding, the cluster is still formed with all of them.
func TestFoundingInterrupted(t *testing.T) {
	founders := []string{"n1", "n2", "n3"}
	for _, begun := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(begun), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := &trio{t.NewCluster(3, func(cfg *server.Config) { cfg.Shards = 2 }), t}
				replicas := make([]string, len(founders))
				for i, id := range founders {
					c.Machines[id].Disk, replicas[i] = c.emptyDisk(id)
				}
				for _, id := range founders[:begun] {
					c.begin(c.Machines[id].Disk, replicas...)
				}
				if begun == 1 { // a founder that was wiped after the bootstrap must be refused
					if err := c.refusedFounder("n3", "n1"); !errors.Is(err, apierr.ErrDirectoryLost) {
						t.Errorf("a founder that was wiped meanwhile: %v", err)
					}
				}
				c.StartAll()
				c.until(t.Context(), "n3", "every group has three voters", replicated(3))
			})
		})
	}
}

// refusedFounder starts one founder on an empty disk while another, already bootstrapped, waits. It returns why the
// first was refused.
func (c *trio) refusedFounder(id, waiting string) error {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := c.Machines[waiting].Open(ctx); err == nil {
			c.t.Errorf("%s founded a cluster alone", waiting)
		}
	}()
	err := c.refusal(c.Machines[id].Config, vfs.NewMem())
	cancel()
	<-ended
	return err
}

// A node that joined, crashed before it had any state and restarts at another address finds its cluster by --join, or
// learns that it was removed.
func TestYoungNodeMoves(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		ctx := testwait.Context(t, 2*patience)
		for _, id := range []string{"n2", "n3"} {
			m := c.Add(id)
			m.Config.Join = c.Machines["n1"].Config.PeerAddr
			m.Disk = c.young(ctx, m.Config)
		}
		c.command(ctx, "n1", &catalog.SetNodeState{Node: "n3", State: catalog.NodeRemoved, Gone: true})
		if err := c.refusal(c.Machines["n3"].Config, c.Machines["n3"].Disk); !errors.Is(err, apierr.ErrRemoved) {
			t.Errorf("a removed young node: %v", err)
		}
		c.Start("n2")
		c.until(ctx, "n1", "the node is known where it is", func(now *sealanev1.Cluster) bool {
			for _, n := range now.GetNodes() {
				if n.GetId() == "n2" {
					return n.GetReachable() && n.GetPeerAddress() == c.Machines["n2"].Config.PeerAddr
				}
			}
			return false
		})
	})
}

// When all nodes restart at other addresses, they find each other by the new --initial-cluster, or by one --join each.
func TestClusterMoves(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		ctx := testwait.Context(t, 4*patience)
		for _, how := range []string{"initial-cluster", "join"} {
			c.StopAll()
			var all []string
			for id, m := range c.Machines {
				m.Config.PeerAddr = t.FreeAddress()
				all = append(all, id+"="+m.Config.PeerAddr)
			}
			for _, m := range c.Machines {
				cfg := &m.Config
				cfg.InitialCluster, cfg.Shards = all, 0
				if how == "join" {
					cfg.InitialCluster, cfg.Join = nil, c.Machines["n1"].Config.PeerAddr
				}
				if cfg.Join == cfg.PeerAddr {
					cfg.Join = c.Machines["n2"].Config.PeerAddr
				}
			}
			t.Case("by "+how, c.StartAll)
			c.until(ctx, "n1", "everything is there, by "+how, replicated(3))
		}
	})
}

// A wiped node whose configured peers are gone learns why it is refused from the members that call it.
func TestWipedNodeWithoutSeeds(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		c.Stop("n3")
		for name, change := range map[string]func(*server.Config){
			"joining":  func(cfg *server.Config) { cfg.Join, cfg.Shards, cfg.InitialCluster = t.FreeAddress(), 0, nil },
			"founding": func(cfg *server.Config) { cfg.InitialCluster = []string{"n3=" + cfg.PeerAddr, "n9=" + t.FreeAddress()} },
		} {
			cfg := c.Machines["n3"].Config
			change(&cfg)
			if err := c.refusal(cfg, vfs.NewMem()); !errors.Is(err, apierr.ErrDirectoryLost) || !strings.Contains(err.Error(), "cluster remove n3 --gone") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// Founders with different settings found no cluster, and each reports what differs on which node.
func TestFoundersDiffer(t *testing.T) {
	for name, test := range map[string]struct {
		change func(cfg *server.Config)
		want   string
	}{
		"shards": {func(cfg *server.Config) { cfg.Shards = 8 }, "shards"},
		"nodes":  {func(cfg *server.Config) { cfg.InitialCluster = append(cfg.InitialCluster[:2:2], "n9=127.0.0.1:9") }, "initial-cluster n"},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := t.NewCluster(3, func(cfg *server.Config) { cfg.Shards = 0 })
				test.change(&c.Machines["n2"].Config)
				var wg sync.WaitGroup
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				for id, m := range c.Machines {
					wg.Go(func() {
						_, err := m.Open(ctx)
						if !errors.Is(err, apierr.ErrFoundersDiffer) && !errors.Is(err, context.Canceled) || err != nil && id == "n2" && !strings.Contains(err.Error(), test.want) {
							t.Errorf("%s: %v", id, err)
						}
						if id == "n2" {
							time.AfterFunc(time.Second, cancel) // a founder that started late would correctly wait forever
						}
					})
				}
				wg.Wait()
			})
		})
	}
}

// A wrong join address fails the start with an explanation.
func TestJoinAtTheWrongPlace(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		web := t.NewServer(nil)
		var wg sync.WaitGroup
		defer wg.Wait()
		for at, want := range map[string]string{
			c.Node("n1").GRPCAddr():                               "no peer port",
			c.Node("n1").HTTPAddr():                               "speaks HTTP",
			strings.TrimPrefix(web.URL, "http://"):                "speaks HTTP",
			"localhost:" + port(c.Machines["n1"].Config.PeerAddr): "",
		} {
			cfg := t.NewMachine("n2").Config
			cfg.Join = at
			if want == "" {
				cfg.NodeID, want = "n1", "has the id of this node"
			}
			wg.Go(func() {
				if err := c.refusal(cfg, vfs.NewMem()); !errors.Is(err, apierr.ErrJoin) || !strings.Contains(err.Error(), want) {
					t.Errorf("%s: %v, want %q", at, err, want)
				}
			})
		}
	})
}

func port(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// Adding a node is refused if its address is invalid or belongs to another node. An addition whose node never comes can
// be cancelled.
func TestAddAndCancel(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		control := sealanev1.NewControlServiceClient(c.conn("n1"))
		add := func(id, node, address string) (*sealanev1.Operation, error) {
			request := testapi.Request(id, `"add_node": {"node_id": %q, "peer_address": %q}`, node, address)
			out, err := control.CreateOperation(ctx, request)
			return out.GetOperation(), err
		}
		for address, code := range map[string]codes.Code{
			"": codes.InvalidArgument, "127.0.0.1": codes.InvalidArgument, "127.0.0.1:0": codes.InvalidArgument, "127.0.0.1:99999": codes.InvalidArgument,
			"0.0.0.0:7452": codes.InvalidArgument, "10.0.0.1:7452": codes.InvalidArgument, "node.example:7452": codes.InvalidArgument,
			c.Machines["n1"].Config.PeerAddr: codes.AlreadyExists,
		} {
			if _, err := add("bad", "n2", address); status.Code(err) != code {
				t.Errorf("add n2 at %q: %v, want %s", address, err, code)
			}
		}
		if _, err := add("bad", "n1", "127.0.0.1:9"); status.Code(err) != codes.AlreadyExists {
			t.Errorf("add n1 elsewhere: %v", err)
		}
		if _, err := add("never", "n2", "127.0.0.1:9"); err != nil {
			t.Fatal(err)
		}
		stop := testapi.Request("stop", `"reason": "it does not come", "cancel_operation": {"operation_id": "never"}`)
		for range 2 { // the repeat returns the same operation
			out, err := control.CreateOperation(ctx, stop)
			if err != nil || out.GetOperation().GetState() != sealanev1.OperationState_COMPLETED || out.GetOperation().GetCancelOperation().GetOperationId() != "never" {
				t.Errorf("cancel: %v, %v", out, err)
			}
		}
		got, err := control.GetOperation(ctx, &sealanev1.GetOperationRequest{Id: "never"})
		if err != nil || got.GetOperation().GetState() != sealanev1.OperationState_CANCELLED || !strings.Contains(got.GetOperation().GetError().GetMessage(), "it does not come") {
			t.Errorf("after the cancellation: %v, %v", got, err)
		}
	})
}

// A node that returns with an older copy of its data directory has forgotten what it confirmed since. The others refuse
// it before it can vote, however often it tries. With its current directory it is accepted.
func TestOlderCopyIsRefused(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		ctx := testwait.Context(t, 4*patience)
		c.Stop("n3")
		older := vfs.NewMem()
		if ok, err := vfs.Clone(c.Machines["n3"].Disk, older, "memory", "memory"); !ok || err != nil {
			t.Fatal(ok, err)
		}
		c.Start("n3")
		c.until(ctx, "n1", "everything is there", replicated(3))
		c.Stop("n3")
		for range 3 {
			if err := c.refusal(c.Machines["n3"].Config, older); !errors.Is(err, apierr.ErrTwoProcesses) || !strings.Contains(err.Error(), "cluster remove n3 --gone") {
				t.Errorf("with an older copy: %v", err)
			}
		}
		for id, n := range c.Nodes() { // the nodes that refuse it keep running
			select {
			case err := <-n.Failed():
				t.Errorf("%s has failed: %v", id, err)
			default:
			}
		}
		c.Stop("n1") // the others remember it, even across a restart
		c.Start("n1")
		if err := c.refusal(c.Machines["n3"].Config, older); !errors.Is(err, apierr.ErrTwoProcesses) {
			t.Errorf("with an older copy, later: %v", err)
		}
		c.Start("n3")
		c.until(ctx, "n1", "everything is there again", replicated(3))
	})
}

// A watch continues when the replica that notified it leaves its node, and so does a watch on a node that had no
// replica.
func TestWatchOutlivesTheReplica(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		c := startCluster(t, 4)
		ctx := testwait.Context(t, 2*patience)
		c.apply(ctx, "n1", "hook", recv.URL+"/ok")
		c.until(ctx, "n1", "every shard has three voters", func(now *sealanev1.Cluster) bool {
			return !slices.ContainsFunc(now.GetShards(), func(sh *sealanev1.Shard) bool { return len(testapi.Voters(sh)) != 3 || sh.GetLeader() == "" })
		})
		delivery := sealanev1.NewDeliveryServiceClient(c.conn("n1"))
		m, err := delivery.Submit(ctx, &sealanev1.SubmitRequest{Destination: "hook", DeliverAt: timestamppb.New(time.Now().Add(time.Hour))})
		t.Must(err)
		number, err := record.ParsePosition(m.GetPosition())
		t.Must(err)
		shardNow := func() *sealanev1.Shard { return c.status(ctx, "n1").GetShards()[number.Shard] }
		sh, from, to := shardNow(), "", ""
		for id := range c.Nodes() {
			switch voters := testapi.Voters(sh); {
			case !slices.Contains(voters, id):
				to = id
			case id != sh.GetLeader():
				from = id
			}
		}
		var watches sync.WaitGroup
		for _, id := range []string{from, to} {
			stream, err := sealanev1.NewQueryServiceClient(c.conn(id)).WatchMessage(ctx, &sealanev1.WatchMessageRequest{Id: m.GetMessageId()})
			if err == nil {
				_, err = stream.Recv()
			}
			t.Must(err)
			watches.Go(func() {
				var last sealanev1.GenerationState_Value
				for out, err := stream.Recv(); !errors.Is(err, io.EOF); out, err = stream.Recv() {
					if err != nil {
						t.Errorf("through %s, last seen %s: %v", id, last, err)
						return
					}
					last = out.GetMessage().GetState()
				}
				if last != sealanev1.GenerationState_DELIVERED {
					t.Errorf("through %s it ended as %s", id, last)
				}
			})
		}
		const move = `"move_replica": {"shard": %d, "from_node_id": %q, "to_node_id": %q}`
		c.order(ctx, "n1", testapi.Request("move", move, number.Shard, from, to))
		testwait.Until(t, "the replica has left", func() bool { return partsOf(c.Node(from)).Groups.Shards()[number.Shard].Replica.Load() == nil })
		if _, err := delivery.Reschedule(ctx, &sealanev1.RescheduleRequest{Id: m.GetMessageId(), DeliverAt: timestamppb.Now(), RequestId: "now"}); err != nil {
			t.Fatal(err)
		}
		watches.Wait()
	})
}
