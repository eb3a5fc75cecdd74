package robustness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/test/support/testwait"
)

// ClusterOptions configures a Cluster.
type ClusterOptions struct {
	Binary string // of the fault build, unless signals are the only faults
	Dir    string // of data, certificates and logs
	Nodes  int    // founders
	Shards uint32
	Net    Net
	Env    []string // of every node
	Log    func(format string, args ...any)
}

// Cluster is a set of nodes that run as real processes, so that a test can inject faults into each.
type Cluster struct {
	o    ClusterOptions
	ca   *Authority
	mu   sync.Mutex
	all  []*Member // in order of creation, including those that have left
	dead []string  // unexplained process exits, which are findings
	logs []io.Closer

	flags []string // see Use
}

// Member is one node of a cluster.
type Member struct {
	*Process
	ID     string
	Site   *Site
	Dir    string
	Faults *Faults
	// MayEnd is set while an active fault may make the process exit by itself.
	MayEnd atomic.Bool
	// Gone is set when the node has left the cluster.
	Gone atomic.Bool

	static  *client.Client // talks to this node only
	watcher sync.WaitGroup // judges the exit of the latest process
}

// NewCluster prepares the founders; Start runs them.
func NewCluster(o ClusterOptions) (*Cluster, error) {
	c := &Cluster{o: o}
	if o.Net.TLS() {
		ca, err := NewAuthority(o.Dir)
		if err != nil {
			return nil, err
		}
		c.ca = ca
	}
	var members []*Member
	var founders []string
	for i := range o.Nodes {
		m, err := c.place(fmt.Sprintf("n%d", i+1))
		if err != nil {
			return nil, err
		}
		members, founders = append(members, m), append(founders, m.ID+"="+m.Site.Peer)
	}
	for _, m := range members {
		args := []string{"--shards", fmt.Sprint(o.Shards)}
		if o.Nodes > 1 {
			args = append(args, "--initial-cluster", strings.Join(founders, ","))
		}
		if err := c.equip(m, args...); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	return c, nil
}

// place creates the site of a node.
func (c *Cluster) place(id string) (*Member, error) {
	s, err := c.o.Net.Site(id)
	if err != nil {
		return nil, err
	}
	return &Member{ID: id, Site: s, Dir: filepath.Join(c.o.Dir, id), Faults: NewFaults(s)}, nil
}

// equip gives a node its flags, its log file and its clients, and adds it to the members.
func (c *Cluster) equip(m *Member, args ...string) error {
	args = append([]string{
		"--node-id", m.ID, "--data-dir", m.Dir, "--grpc-addr", m.Site.GRPC, "--http-addr", m.Site.HTTP, "--peer-addr", m.Site.Peer,
		"--allow-private-destinations", "--log-level", "info", "--min-free-bytes", "201326592", "--cache-bytes", "33554432",
	}, args...)
	if c.ca != nil {
		cert, key, err := c.ca.Issue(m.ID, m.Site.Peer)
		if err != nil {
			return err
		}
		args = append(args, "--tls-cert", cert, "--tls-key", key, "--tls-ca", c.ca.CA())
	}
	log, err := os.OpenFile(filepath.Join(c.o.Dir, m.ID+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.logs = append(c.logs, log)
	c.mu.Unlock()
	env := append([]string{fault.Variable + "=" + m.Site.Faults}, c.o.Env...)
	m.Process, err = NewProcessOf(Spec{
		Binary: c.o.Binary, Args: args, Env: env, GRPC: m.Site.GRPC, HTTP: m.Site.HTTP, Dial: c.dial, Launch: m.Site.Launch, Log: log,
	})
	if err != nil {
		return err
	}
	m.static, err = client.Dial(m.Site.GRPC, client.Options{Static: true, RetryFor: 2 * time.Second, TryFor: time.Second, DialOptions: c.dialOptions()})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = append(c.all, m)
	return err
}

func (c *Cluster) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithContextDialer(c.dial), grpc.WithTransportCredentials(insecure.NewCredentials())}
}

// Client makes a client that knows every founder and learns the others.
func (c *Cluster) Client(o client.Options) (*client.Client, error) {
	var addresses []string
	for _, m := range c.Members() {
		addresses = append(addresses, m.Site.GRPC)
	}
	o.DialOptions = append(o.DialOptions, c.dialOptions()...)
	return client.Dial(strings.Join(addresses, ","), o)
}

// Members are the nodes that have not left, by id.
func (c *Cluster) Members() []*Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []*Member
	for _, m := range c.all {
		if !m.Gone.Load() {
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b *Member) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Pick picks one of the members that run, nil if none does.
func (c *Cluster) Pick(random *rand.Rand) *Member {
	members := slices.DeleteFunc(c.Members(), func(m *Member) bool { return !m.Running() })
	if len(members) == 0 {
		return nil
	}
	return members[random.IntN(len(members))]
}

// Member is a node by id, nil for none.
func (c *Cluster) Member(id string) *Member {
	for _, m := range c.Members() {
		if m.ID == id {
			return m
		}
	}
	return nil
}

// Start runs all founders at once, and waits until each answers and every shard has a leader.
func (c *Cluster) Start(ctx context.Context) error {
	for _, m := range c.Members() {
		if err := c.Launch(m); err != nil {
			return err
		}
	}
	return c.AwaitReady(ctx)
}

// Use selects the binary, and additional flags of `serve`, for every node that is launched from now on. It must not be
// called while another goroutine launches nodes.
func (c *Cluster) Use(binary string, flags ...string) { c.o.Binary, c.flags = binary, flags }

// Launch starts one node without faults, and watches for its exit.
func (c *Cluster) Launch(m *Member) error {
	if m.Running() {
		return fmt.Errorf("%s is still running", m.ID)
	}
	m.watcher.Wait() // it reads MayEnd and the output of the previous process
	m.Faults.Forget()
	m.MayEnd.Store(false)
	if err := m.launch(c.o.Binary, c.flags); err != nil {
		return err
	}
	ended := m.Ended()
	m.watcher.Go(func() {
		<-ended
		if why := m.Why(); why != nil && !m.MayEnd.Load() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.dead = append(c.dead, fmt.Sprintf("%s ended by itself (%v), its last words:\n%s", m.ID, why, m.lastWords()))
		}
	})
	return nil
}

// Kill sends SIGKILL to a node. Its injected faults end with it.
func (c *Cluster) Kill(m *Member) error {
	m.MayEnd.Store(true)
	return m.Kill()
}

// Terminate stops a node with SIGTERM.
func (c *Cluster) Terminate(ctx context.Context, m *Member) error {
	m.MayEnd.Store(true)
	return m.Terminate(ctx)
}

// Ends returns the unexplained process exits.
func (c *Cluster) Ends() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.dead)
}

// AwaitReady waits until every member answers and knows a leader of every shard.
func (c *Cluster) AwaitReady(ctx context.Context) error {
	for _, m := range c.Members() {
		if err := m.Ready(ctx); err != nil {
			return fmt.Errorf("%s: %w\n%s", m.ID, err, m.lastWords())
		}
	}
	return c.AwaitLeaders(ctx)
}

// AwaitLeaders waits until some node knows a leader for every shard.
func (c *Cluster) AwaitLeaders(ctx context.Context) error {
	for shard := range c.o.Shards {
		if _, err := c.AwaitLeader(ctx, shard); err != nil {
			return err
		}
	}
	return nil
}

// AwaitLeader waits for the leader of a shard. A shard that takes writes may be without one a moment later, because
// leaderships move back to a node that has returned.
func (c *Cluster) AwaitLeader(ctx context.Context, shard uint32) (leader *Member, err error) {
	err = testwait.Poll(ctx, func() error {
		leader = c.Leader(ctx, shard)
		if leader == nil {
			return fmt.Errorf("shard %d has no leader", shard)
		}
		return nil
	})
	return leader, err
}

// View asks every running member for the cluster. Those that do not answer in time are left out.
func (c *Cluster) View(ctx context.Context) []*sealanev1.Cluster {
	members := c.Members()
	out := make([]*sealanev1.Cluster, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if !m.Running() {
			continue
		}
		wg.Go(func() {
			if view, err := m.view(ctx); err == nil {
				out[i] = view
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(out, func(v *sealanev1.Cluster) bool { return v == nil })
}

// Leader is the running member that leads a shard by the newest term anybody knows, nil where there is none.
func (c *Cluster) Leader(ctx context.Context, shard uint32) *Member {
	var leader string
	var term uint64
	for _, v := range c.View(ctx) {
		for _, s := range v.GetShards() {
			if s.GetNumber() == shard && s.GetTerm() >= term && s.GetLeader() != "" {
				leader, term = s.GetLeader(), s.GetTerm()
			}
		}
	}
	if m := c.Member(leader); m != nil && m.Running() {
		return m
	}
	return nil
}

// Close kills what runs.
func (c *Cluster) Close() error {
	c.mu.Lock()
	all, logs := slices.Clone(c.all), c.logs
	c.logs = nil
	c.mu.Unlock()
	var errs []error
	for _, m := range all {
		m.MayEnd.Store(true)
		errs = append(errs, m.Close())
		if m.static != nil {
			errs = append(errs, m.static.Close())
		}
	}
	for _, l := range logs {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// positionIndex is the index of a position `shard:index`, 0 for none.
func positionIndex(position string) uint64 {
	_, index, _ := strings.Cut(position, ":")
	n, err := strconv.ParseUint(index, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// unfinished describes what a view's placement still lacks. Every shard needs the given number of voters, and no
// replica may be joining or leaving.
func unfinished(v *sealanev1.Cluster, voters int) string {
	for _, s := range v.GetShards() {
		n := 0
		for _, p := range s.GetReplicas() {
			switch p.GetPlacement() {
			case "VOTER":
				n++
			case "ADDING", "REMOVING":
				return fmt.Sprintf("shard %d: %s is %s", s.GetNumber(), p.GetNodeId(), p.GetPlacement())
			}
		}
		if n != voters {
			return fmt.Sprintf("shard %d has %d voters, want %d", s.GetNumber(), n, voters)
		}
	}
	return ""
}
