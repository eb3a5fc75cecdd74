package history

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"time"
	"uuid"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// A month of customers' events would take days through the API. So a node whose clock is a month behind signs the
// customers up, and the shards' state machines then write the events straight into its stopped store.
const (
	month          = 30 * record.Day
	messagesKept   = 7 * record.Day
	monthCustomers = 2000
	// The endpoints take only sentType. An event whose message retention would have removed has unsentType.
	sentType, unsentType = "order.paid", "order.past"
	// perEntry is as many publishes as one log entry relays to endpoints.
	perEntry = 32
)

func customerAt(rank int) string {
	if rank == 0 {
		return largest
	}
	return fmt.Sprint("small-", rank-1)
}

// pastClock is the machine's clock, a month ago.
type pastClock struct{ stamp.Clock }

func (c pastClock) Read() (time.Duration, policy.Time) {
	mono, wall := c.Clock.Read()
	return mono, wall.Add(-month)
}

// signUpAMonthAgo creates the first node's data directory, with customers that have each had one event.
func (c *cluster) signUpAMonthAgo(released bool) {
	n := c.nodes[0]
	cfg := server.DefaultConfig()
	cfg.NodeID, cfg.DataDir, cfg.ClusterKey = n.ID, n.Dir, c.keyFile()
	cfg.GRPCAddr, cfg.HTTPAddr, cfg.PeerAddr = n.GRPC, n.HTTP, n.Peer
	cfg.AllowLoopbackDestinations = true
	cfg.HoldUpgrade = released
	cfg.Seams.Clock = pastClock{stamp.NewClock()}
	node, err := server.Open(c.ctx, cfg, slog.New(slog.DiscardHandler))
	must(c.b, err)
	c.client = c.nodes.Dial(client.Options{})
	c.define()
	for rank := range monthCustomers {
		if rank > smallCustomers {
			c.signUp(customerAt(rank))
		}
		_, err := c.send(rank, item{namespace: customerAt(rank)}, nil)
		must(c.b, err)
	}
	c.until(func() error {
		if arrived := c.receiver.Count(); arrived < monthCustomers {
			return fmt.Errorf("%d of %d first events have arrived", arrived, monthCustomers)
		}
		return nil
	})
	c.idle(5 * time.Second) // the leaders save the positions of the relays
	must(c.b, c.client.Close())
	must(c.b, node.Close(c.ctx))
}

// generator writes events into a stopped node's store. The customer of rank n gets 1/(n+1) of the largest one's share.
type generator struct {
	store     *storage.Store
	shards    []*generated
	now       policy.Time
	perSecond float64
	payload   func(i int) []byte
}

// generated is the part of a generator that writes one shard.
type generated struct {
	*generator
	group       uint32
	incarnation uint64
	machine     *shard.Machine
	batch       *storage.Batch
	index       uint64
	random      *rand.Rand
	customers   []customer
	share       float64 // of all events
	owed        float64 // events that are due, and not written yet
	written     int
}

type customer struct {
	record.Part
	lane   record.LaneID
	shares float64 // of this and the shard's earlier customers
}

func (c *cluster) newGenerator(o storage.Options, eventsInAMonth int, payload func(int) []byte) *generator {
	o.Dir = c.nodes[0].Dir
	store, err := storage.Open(o)
	must(c.b, err)
	g := &generator{store: store, perSecond: float64(eventsInAMonth) / month.Seconds(), payload: payload}
	groups, err := store.Groups()
	must(c.b, err)
	for _, number := range groups[1:] {
		s, err := g.openShard(number)
		must(c.b, err)
		g.shards = append(g.shards, s)
	}
	return g
}

func (g *generator) openShard(number uint32) (*generated, error) {
	state := g.store.State(number)
	state.KeepRecent(record.HotKinds()...)
	state.KeepLasting(record.LastingKinds()...)
	if err := state.ExpectAbsent(record.NewKinds()...); err != nil {
		return nil, err
	}
	s := &generated{generator: g, group: number, batch: state.NewBatch(), random: rand.New(rand.NewPCG(uint64(number), 0))}
	_, s.incarnation, _ = g.store.Node()
	s.machine = shard.NewMachine(uint16(number-1), s.incarnation)
	s.index = state.DurableApplied()
	meta, err := record.ReadMeta(state)
	if err != nil {
		return nil, err
	}
	g.now = max(g.now, meta.Clock)
	var sum float64
	for rank := range monthCustomers {
		sum += 1 / float64(rank+1)
	}
	for rank := range monthCustomers {
		l, local, err := query.LaneByName(state, customerAt(rank), "hook", 0)
		if err != nil {
			return nil, err
		}
		if local {
			s.share += 1 / float64(rank+1) / sum
			part := record.Part{Namespace: customerAt(rank), Key: "events:"}
			s.customers = append(s.customers, customer{Part: part, lane: l.ID, shares: s.share})
		}
	}
	return s, nil
}

// pass writes the events of some time into all shards. With trim, retention then removes what is due.
func (g *generator) pass(d time.Duration, eventType string, trim bool) error {
	var all errgroup.Group
	all.SetLimit(2)
	for _, s := range g.shards {
		all.Go(func() error {
			if err := s.publish(d, eventType); err != nil || !trim {
				return err
			}
			return s.trim(g.now.Add(d))
		})
	}
	err := all.Wait()
	g.now = g.now.Add(d)
	return err
}

func (s *generated) apply(at policy.Time, commands ...command.Command) ([]command.Result, error) {
	s.index++
	defer s.batch.Reset()
	e := &command.Entry{Index: s.index, Stamp: at, Owner: record.Epoch{Node: "n1", Boot: 1, Term: 1}, Commands: commands}
	results, _, err := s.machine.ApplyEntry(s.batch, e)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(results, func(r command.Result) bool { return r.Rejected != nil }); i >= 0 {
		return nil, fmt.Errorf("%T: %w", commands[i], results[i].Err())
	}
	s.batch.SetApplied(s.index)
	return results, s.batch.Commit()
}

func (s *generated) publish(d time.Duration, eventType string) error {
	s.owed += s.perSecond * s.share * d.Seconds()
	count := int(s.owed)
	s.owed -= float64(count)
	for done := 0; done < count; done += perEntry {
		at := s.now.Add(d / time.Duration(count) * time.Duration(done))
		var publishes, outcomes []command.Command
		for range min(perEntry, count-done) {
			drawn := s.random.Float64() * s.share
			to := s.customers[sort.Search(len(s.customers)-1, func(i int) bool { return s.customers[i].shares > drawn })]
			publishes = append(publishes, s.event(to, eventType))
			if eventType == sentType {
				id := s.messageID(at)
				publishes = append(publishes, &command.Admit{ID: id, Generation: 1, Attempt: 1, PublishedTo: to.lane})
				outcomes = append(outcomes, &command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: accepted(at)})
			}
		}
		if _, err := s.apply(at, append(publishes, outcomes...)...); err != nil {
			return err
		}
	}
	return nil
}

// usersOfACustomer spreads a customer's events, so that one user of the largest has some dozen in the manual's example.
const usersOfACustomer = 500_000

func (s *generated) event(to customer, eventType string) *command.Publish {
	s.written++
	var key uuid.UUID
	binary.BigEndian.PutUint64(key[:], s.random.Uint64())
	binary.BigEndian.PutUint64(key[8:], s.random.Uint64())
	payload := s.payload(s.written<<8 | int(s.group))
	e := record.StreamEntry{
		IdempotencyKey: key.String(), ContentType: "application/json", Payload: payload, PayloadHash: sha256.Sum256(payload),
	}
	e.EventType = eventType
	users := max(int(usersOfACustomer*s.perSecond/50), 1)
	e.Attributes = []stream.Attribute{{Name: "user", Value: fmt.Sprint("u", s.random.IntN(users))}}
	return &command.Publish{Part: to.Part, Entry: e}
}

func (s *generated) messageID(at policy.Time) record.MessageID {
	var random [10]byte
	binary.BigEndian.PutUint64(random[:], s.random.Uint64())
	return record.NewMessageID(s.incarnation, uint16(s.group-1), int64(at)/1_000_000, random)
}

func accepted(at policy.Time) record.Outcome {
	evidence := record.Evidence{Rule: "H1", Statement: "RECEIVER_ACCEPTED", At: at}
	return record.Outcome{SideEffect: policy.Published, Disposition: policy.OK, Evidence: evidence}
}

// trim does what the leader's two trimming tasks do.
func (s *generated) trim(now policy.Time) error {
	state := s.store.State(s.group)
	for _, c := range s.customers {
		oldest, found, err := query.OldestTerminal(state, c.lane, record.StateDelivered, 0)
		if err != nil {
			return err
		}
		trim := &command.Trim{Lane: c.lane, State: record.StateDelivered, Before: now.Add(-messagesKept), Max: record.MaxTrim}
		for more := found && oldest <= trim.Before; more; more = trim.After != nil {
			results, err := s.apply(now, trim)
			if err != nil {
				return err
			}
			trim.After = results[0].More
		}
		if err := s.trimEntries(state, c.Part, now); err != nil {
			return err
		}
	}
	return nil
}

func (s *generated) trimEntries(state *storage.State, name record.Part, now policy.Time) error {
	for {
		p, err := query.GetPartition(state, name)
		if err != nil {
			return err
		}
		plan, err := query.PlanTrim(state, p, now, record.MaxTrim)
		if err != nil || !plan.Due {
			return err
		}
		if _, err := s.apply(now, &plan.TrimEntries); err != nil {
			return err
		}
	}
}

// close lets each shard's log continue after the generated state, as it would after a snapshot.
func (g *generator) close(c *cluster) {
	must(c.b, g.store.Flush(c.ctx))
	self := replication.ReplicaID(c.nodes[0].ID, g.store.Identity().StoreID)
	for _, s := range g.shards {
		s.batch.Close()
		log, err := g.store.RaftLog(s.group)
		must(c.b, err)
		marker := replication.FoundingMarker(s.index, self)
		marker.Term, err = log.GetUint64([]byte("CurrentTerm"))
		must(c.b, err)
		must(c.b, g.store.SaveSnapshotMarker(s.group, marker))
		must(c.b, log.InstalledSnapshot(s.index, marker.Term))
	}
	must(c.b, g.store.SetNote("trusted-time", uint64(g.now))) // or the node would suspend retention, as after a long stop
	must(c.b, g.store.Close())
}

func (c *cluster) compactedBytes() float64 {
	return c.nodes[0].Metrics()["sealane_storage_compacted_bytes_total"]
}

// awaitCompactions waits for the work that a real month would have done on the way.
func (c *cluster) awaitCompactions() {
	c.until(func() error {
		before := c.compactedBytes()
		if c.idle(10 * time.Second); c.compactedBytes() > before+10*mib {
			return errors.New("the node is still compacting")
		}
		return nil
	})
}

func smallPayload(i int) []byte {
	return fmt.Appendf(nil, `{"order":%d,"lines":[%s{}]}`, i, strings.Repeat(`{"item":"anchor"},`, 2))
}

// fillAMonth gives the first node the state that a month of events leaves with the default retentions.
func (c *cluster) fillAMonth(released bool) {
	c.signUpAMonthAgo(released)
	g := c.newGenerator(storage.Options{CacheBytes: 1 << 30, NoSync: true}, *messages, smallPayload)
	const step = 10 * time.Minute
	for left := month; left > 0; left -= step {
		eventType := unsentType
		if left <= messagesKept {
			eventType = sentType
		}
		must(c.b, g.pass(step, eventType, false))
		if left%record.Day == 0 {
			progress("filling: day %d of 30", (month-left)/record.Day+1)
		}
	}
	g.close(c)
}
