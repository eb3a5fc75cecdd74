package peers

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/replication/peer"
	"github.com/sealane/sealane/storage"
)

// Peers holds this node's connections to the other nodes, and what it knows of their addresses, health and clocks.
type Peers struct {
	cfg   *config.Config
	log   *slog.Logger
	proc  *process.Process
	store *storage.Store
	state catalog.Reader // of the control group

	Network  *peer.Network
	listener net.Listener
	required atomic.Uint32 // apply version of the control group, as last read

	// addressMu guards the five fields below. It is separate from mu, because the transport resolves addresses while a
	// link is being created under mu.
	addressMu   sync.Mutex
	configured  map[string]string // addresses from the configuration, by node id or JoinName
	reported    map[string]reportedAddress
	tried       map[string]attempt
	called      map[string]string // addresses of members of a cluster that called while this node belonged to none
	foundingErr error             // why the founding cannot succeed: another founder has different settings

	mu        sync.Mutex
	links     map[string]*Link
	lastHello map[string]HelloResult
	silent    map[string]bool // nodes that did not answer last time
	contact   map[string]contact
	lowDisks  map[string]uint32 // the levels of the nodes whose disks are low
	heard     map[string]Heard
	reach     map[string]reach
	skews     map[string]skew
	refused   map[string]time.Time // when each node's machine last refused a connection

	vitals   atomic.Pointer[peerv1.Vitals]
	Refusals chan struct{} // signalled when another node's machine refuses a connection; capacity 1
	NewClock func()        // called when another node's clock becomes known; set it before Listen

	anyLowDisk atomic.Bool
	ownDisk    atomic.Uint32 // the level that this node announces

	starts starts // the newest known boot ID of each other node

	storing sync.Mutex // held while the membership is written
	stored  atomic.Pointer[membership]
}

// New returns Peers that know only the nodes in the configuration. No node is contacted before Listen.
func New(proc *process.Process, store *storage.Store) *Peers {
	p := &Peers{
		cfg:        proc.Config,
		log:        proc.Log,
		proc:       proc,
		store:      store,
		state:      store.State(catalog.ControlGroup),
		configured: config.Founders(proc.Config),
		reported:   map[string]reportedAddress{},
		tried:      map[string]attempt{},
		called:     map[string]string{},
		links:      map[string]*Link{},
		lastHello:  map[string]HelloResult{},
		silent:     map[string]bool{},
		contact:    map[string]contact{},
		lowDisks:   map[string]uint32{},
		heard:      map[string]Heard{},
		reach:      map[string]reach{},
		skews:      map[string]skew{},
		refused:    map[string]time.Time{},
		Refusals:   make(chan struct{}, 1),
		NewClock:   func() {},
	}
	if p.cfg.Join != "" && config.JoinsItself(p.cfg) == "" {
		p.configured[config.JoinName] = p.cfg.Join
	}
	stored, _ := decodeMembership(store.Membership())
	p.stored.Store(&stored)
	p.loadStoredAddresses()
	return p
}

// Gate supplies the credentials of the peer port, and allows or refuses each call between nodes.
type Gate interface {
	// Credentials is nil for plaintext that proves nothing.
	Credentials() credentials.TransportCredentials
	Authorize(peer.Call) error
}

// Listen binds the peer port and starts the transport.
func (p *Peers) Listen(ctx context.Context, gate Gate, service peerv1.PeerServiceServer) error {
	if p.cfg.PeerAddr == "" {
		return nil
	}
	listener, err := config.AwaitListen(ctx, p.cfg, p.log, "peer-addr", p.cfg.PeerAddr)
	if err != nil {
		return err
	}
	pool := p.proc.Descriptors.Peers
	listener = pool.Limit(listener)
	p.listener = listener
	p.Network, err = peer.New(peer.Options{
		Node:            p.cfg.NodeID,
		Replica:         p.proc.Replica,
		Boot:            p.proc.Boot,
		Incarnation:     p.proc.Incarnation.Load,
		Listener:        listener,
		Dial:            fault.Dial(p.cfg.Seams.Dial),
		Resolve:         p.resolve,
		Logger:          p.log,
		Credentials:     gate.Credentials(),
		Authorize:       gate.Authorize,
		Admit:           p.admitPeer,
		ApplyVersions:   p.applyVersions,
		ElectionTimeout: p.cfg.ElectionTimeout,
		Refused:         p.noteRefusal,
		ServerOptions:   append(pool.ServerOptions(), confineCalls(p.proc.Bugs)...),
		Register:        func(r grpc.ServiceRegistrar) { peerv1.RegisterPeerServiceServer(r, service) },
	})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	return nil
}

// Disagree records why the cluster cannot be founded, such as another founder's different settings. Only the first
// reason is kept.
func (p *Peers) Disagree(why error) {
	p.addressMu.Lock()
	defer p.addressMu.Unlock()
	p.foundingErr = cmp.Or(p.foundingErr, why)
}

// Disagreed returns the reason that Disagree has recorded, or nil.
func (p *Peers) Disagreed() error {
	p.addressMu.Lock()
	defer p.addressMu.Unlock()
	return p.foundingErr
}

// Client returns a client for another node's peer service. If there is no link to the node, its calls fail.
func (p *Peers) Client(node string) peerv1.PeerServiceClient {
	l, err := p.Link(node)
	if err != nil {
		return peerv1.NewPeerServiceClient(noConn{err})
	}
	return l.Peer()
}

// noConn is a connection whose calls all fail with one error.
type noConn struct{ err error }

func (c noConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error { return c.err }

func (c noConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, c.err
}

// Link returns the link to another node.
func (p *Peers) Link(node string) (*Link, error) {
	if p.Network == nil {
		return nil, apierr.ErrNoPeers
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.links[node]; l != nil {
		return l, nil
	}
	conn, err := p.Network.Conn(node)
	if err != nil {
		return nil, err
	}
	l := newLink(p.proc.Running, conn, config.ScaleTimeout(p.cfg, linkOpen))
	p.links[node] = l
	return l, nil
}

// Others returns the IDs of the cluster's other nodes, except removed nodes, sorted.
func (p *Peers) Others() []string {
	nodes, err := catalog.Nodes(p.state)
	if err != nil {
		p.proc.Fail(err)
		return nil
	}
	var out []string
	for i := range nodes {
		if nodes[i].ID != p.cfg.NodeID && nodes[i].State != catalog.NodeRemoved {
			out = append(out, nodes[i].ID)
		}
	}
	return out
}

// forgetRemoved closes the connections to removed nodes, which would otherwise be retried forever.
func (p *Peers) forgetRemoved() {
	nodes, err := catalog.Nodes(p.state)
	if err != nil || p.Network == nil {
		return // Others, which listed them all, reports the error
	}
	for i := range nodes {
		if nodes[i].State != catalog.NodeRemoved || !p.Linked(nodes[i].ID) {
			continue
		}
		if err := p.Network.Forget(nodes[i].ID); err != nil {
			p.log.Debug("closing the connection to a removed node", "peer", nodes[i].ID, "error", err)
		}
		p.mu.Lock()
		// Delete the link only after the transport's Forget has closed the connection. In the other order, a link
		// created between the two steps would keep using the closed connection.
		delete(p.links, nodes[i].ID)
		p.mu.Unlock()
	}
}

// Close shuts down the peer transport.
func (p *Peers) Close() error {
	if p.Network == nil {
		return nil
	}
	closing, closed := context.WithCancel(context.Background())
	defer closed()
	go p.proc.Descriptors.Peers.CloseIdle(closing)
	return p.Network.Close()
}

// AskPause is the wait before another node is asked again.
const AskPause = 250 * time.Millisecond

// Linked reports whether this node keeps a connection to another one.
func (p *Peers) Linked(node string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.links[node] != nil
}

// NoPeerAddress is recorded for a node without a peer port.
const NoPeerAddress = "none:0"

// Address is where peers reach this node.
func (p *Peers) Address() string {
	if p.listener == nil {
		return NoPeerAddress
	}
	if p.cfg.AdvertisePeerAddr != "" {
		return p.cfg.AdvertisePeerAddr
	}
	// Use the configured host, not the bound IP address. Certificates name the host, and its IP address may change at
	// the next start.
	host, _, err := net.SplitHostPort(p.cfg.PeerAddr)
	_, port, portErr := net.SplitHostPort(p.listener.Addr().String())
	if err != nil || portErr != nil || host == "" {
		return p.listener.Addr().String()
	}
	return net.JoinHostPort(host, port)
}
