package admission

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/audit"
	"github.com/sealane/sealane/internal/base/certificate"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/localuser"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/replication/peer"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Gate authorizes the remote node of every call on the peer port, by comparing its identity with this node's view of
// the cluster's members (view.go).
//
// The view can be stale: a node that was offline may know none of the current leaders. A node that has joined in the
// meantime proves its membership with vouchers, which are signed by the members that admitted it. Vouchers cannot be
// verified until every member has recorded its key, in a new cluster or after an old one's upgrade. Until then, a node
// whose view may be stale accepts Hello, Report and Raft messages from any caller that proves a cluster key, because it
// could never catch up otherwise.
type Gate struct {
	cfg          *config.Config
	proc         *process.Process
	store        *storage.Store
	state        catalog.Reader
	groups       *group.Set
	peers        *peers.Peers
	certificates *certificate.Files // nil without TLS
	key          ed25519.PrivateKey
	audit        *audit.Log

	lastView  atomic.Pointer[view]
	announced map[string]bool // replica IDs of the nodes that need no further notification of their joining
}

// MemberKey returns the private key with which this node proves its identity to other members. The key is kept in
// credentials-dir if that is set, and otherwise in the store.
func MemberKey(cfg *config.Config, store *storage.Store) (ed25519.PrivateKey, error) {
	if cfg.CredentialsDir == "" {
		return store.MemberKey()
	}
	key, err := trust.Dir(cfg.CredentialsDir).MemberKey()
	if err != nil {
		return nil, fmt.Errorf("%w: credentials-dir: %w", apierr.ErrConfig, err)
	}
	return key, nil
}

// New returns the Gate that authorizes the calls on a node's peer port.
func New(
	proc *process.Process, store *storage.Store, groups *group.Set, others *peers.Peers,
	certificates *certificate.Files,
	key ed25519.PrivateKey, log *audit.Log,
) *Gate {
	g := &Gate{
		cfg:          proc.Config,
		proc:         proc,
		store:        store,
		state:        store.State(catalog.ControlGroup),
		groups:       groups,
		peers:        others,
		certificates: certificates,
		key:          key,
		audit:        log,
		announced:    map[string]bool{},
	}
	nodes, _ := catalog.Nodes(g.state) // an unreadable state is reported when the control group starts
	for _, n := range nodes {
		g.announced[n.Replica] = true
	}
	return g
}

// PublicKey returns this node's member key as the control group records it.
func (g *Gate) PublicKey() string { return trust.PublicKey(g.key) }

// enforces reports whether a peer must prove a member key or cluster key in addition to its TLS certificate. The
// nodes of an old cluster need not have the same cluster key, and have recorded no member keys, so nothing is enforced
// until its upgrade has begun. A cluster that this process founds enforces keys from the start.
func (g *Gate) enforces() bool {
	switch {
	case g.certificates == nil || g.cfg.ClusterKey == "":
		return false
	case g.cfg.CredentialsDir != "" || rules.Version(g.store.Identity().FormatVersion).Has(rules.MemberKeys):
		return true
	}
	return !g.proc.HadState && g.cfg.Join == ""
}

// Vouch returns the signed vouchers with which a new node proves that this node has registered it. index is the
// position of that registration in the control group's log.
func (g *Gate) Vouch(memberKey string, index uint64) ([]byte, error) {
	return trust.Vouchers(g.peers.Vouchers()).Vouch(g.key, memberKey, g.proc.Incarnation.Load(), index)
}

// Authorize allows or refuses an incoming or outgoing peer call. It implements peer.Options.Authorize. Its errors never
// reveal the name of a member.
func (g *Gate) Authorize(c peer.Call) error {
	// Outgoing calls are checked too, because another user could listen on the port of a stopped node and get its log.
	if conn, ok := c.Auth.(*localuser.Conn); ok {
		if err := conn.Check(); err != nil {
			return cause.Mark(err, cause.OtherUser)
		}
	}
	if !g.enforces() {
		return nil
	}
	v, err := g.view()
	if err != nil {
		return err
	}
	other, _ := c.Auth.(peerIdentity)
	if c.Outgoing {
		return g.mayCall(v, c.Node, other)
	}
	err = g.mayServe(v, c, other)
	if err != nil && !errors.Is(err, errUndecided) {
		g.audit.Event(c.Method, c.Node, c.Source, err)
	}
	return err
}

// joinedLater reports whether the remote node's vouchers prove that it joined the cluster after the member list v was
// recorded.
func (g *Gate) joinedLater(v *view, other peerIdentity) bool {
	return trust.JoinedAfter(other.vouchers, g.proc.Incarnation.Load(), v.Index, v.HasKey)
}

// mayCall authorizes an outgoing call. It checks that the server which answers at a node's address is that node, or is
// otherwise entitled to the call.
func (g *Gate) mayCall(v *view, node string, other peerIdentity) error {
	for id, m := range v.Members {
		if (node == id || node == peer.AnyNode) && (m.Key == other.Key || m.Key == "") {
			return nil
		}
	}
	if g.joinedLater(v, other) {
		return nil
	}
	proof := other.Against(g.ring())
	// Without credentials-dir the cluster key is enough to join, so it is also enough to be called. That lets a node
	// which has lost its data directory learn of the loss.
	if proof.SharesKey && (g.cfg.CredentialsDir == "" || !v.strict && g.behind()) {
		return nil
	}
	if !proof.SharesKey && g.cfg.CredentialsDir != "" && !g.proc.HadState {
		const text = "this node has none of the cluster's keys; if they were rotated after `sealane init`, "
		return cause.Mark(errors.New(text+apierr.InviteAgain), cause.NoCommonKey)
	}
	return g.refusal("the node that answers", proof)
}

// mayServe authorizes an incoming call.
func (g *Gate) mayServe(v *view, c peer.Call, other peerIdentity) error {
	known, member := v.Members[c.Node]
	recorded := member && known.Replica == c.Replica
	switch {
	case member && known.Key != "" && known.Key == other.Key:
		return nil
	case recorded && known.Key == "":
		return nil // a member from before the upgrade, which registers its key within seconds
	case g.joinedLater(v, other):
		return nil
	}
	proof := other.Against(g.ring())
	registers := c.Method == peerv1.PeerService_Register_FullMethodName
	if !v.strict && v.damaged && proof.SharesKey && !registers {
		// The local state is damaged and may not list the caller. The calls that repair the state must not depend on
		// it.
		return nil
	}
	if recorded {
		const text = "the caller lacks the member key that it has registered; remove it with --gone, and add it anew"
		return cause.Mark(errors.New(text), cause.WrongKey)
	}
	return g.mayServeNonMember(v, c, proof)
}

// mayServeNonMember authorizes a caller that has not proved membership. Such a caller may be joining the cluster, or
// may be a member that this node's stale list of members lacks.
func (g *Gate) mayServeNonMember(v *view, c peer.Call, proof trust.Proof) error {
	// A node that is told of its removal stops permanently, so that answer must not come from a damaged state.
	if !v.damaged {
		removed, err := catalog.WasRemoved(g.state, c.Replica)
		if err != nil {
			return err
		}
		if removed {
			return cause.Mark(errors.New("the caller was removed from the cluster"), cause.Removed, c.Replica)
		}
	}
	greets := c.Method == peerv1.PeerService_Hello_FullMethodName
	joins := greets || c.Method == peerv1.PeerService_Register_FullMethodName
	if joins {
		if admitted, err := g.admits(v, c.Node, proof); admitted || err != nil {
			return err
		}
	}
	if !proof.SharesKey || !g.behind() {
		return g.refusal("the caller", proof)
	}
	catchingUp := greets || c.IsRaft() || c.Method == peerv1.PeerService_Report_FullMethodName
	if catchingUp && !v.strict {
		return nil
	}
	// The caller gets a retryable error in two cases. After a crash, its invitation may be in log entries that this
	// node has not applied again yet. And if this node is itself joining, members call it before it has received the
	// response that lists them.
	if joins || g.proc.Incarnation.Load() == 0 {
		return cause.Mark(errUndecided, cause.Undecided)
	}
	return g.refusal("the caller", proof)
}

var errUndecided = errors.New("the member cannot check the invitation until it has caught up with a leader")

// admits reports whether a node may join the cluster: by invitation with credentials-dir, and otherwise by proving the
// cluster key.
func (g *Gate) admits(v *view, node string, proof trust.Proof) (bool, error) {
	if g.cfg.CredentialsDir == "" {
		return proof.SharesKey, nil
	}
	if !v.current {
		return false, nil // an old state may still have the invitation of a node that has joined and left since
	}
	invitations, err := catalog.GetInvitations(g.state)
	return invitations.Admit(node, proof.Key, g.proc.Wall()), err
}

// behind reports whether the local control state may lack some members. That is so if the state does not yet contain
// this process's own registration, does not list the current leader, or is damaged.
func (g *Gate) behind() bool {
	self, _, err := catalog.GetNode(g.state, g.cfg.NodeID)
	if err != nil || self.Boot != g.proc.Boot {
		return true
	}
	leader, ok, err := catalog.GetNode(g.state, g.groups.Control.Ref.Leader())
	return err != nil || !ok || leader.State == catalog.NodeRemoved || g.damaged()
}

// damaged reports whether the local control state may be wrong, because it is being refilled or is quarantined.
func (g *Gate) damaged() bool {
	_, refilling := g.store.Refill()
	return refilling || g.groups.Control.Ref.Quarantined()
}

// refusal returns the error for a remote node that is not admitted, with advice that fits the cluster's way of
// admitting nodes. who is the subject of the error's sentence.
func (g *Gate) refusal(who string, proof trust.Proof) error {
	const invite = apierr.InviteAgain
	switch {
	case g.cfg.CredentialsDir != "" && proof.SharesKey:
		return cause.Mark(fmt.Errorf("%s is no member and has no invitation, or that has expired or ended; %s", who,
			invite), cause.NotMember)
	case g.cfg.CredentialsDir != "":
		return cause.Mark(fmt.Errorf("%s is no member, and the two nodes have no cluster key in common; %s", who,
			invite), cause.NoCommonKey)
	case proof.SharesKey:
		return cause.Mark(fmt.Errorf("%s is no member yet", who), cause.NotMember)
	case proof.Key == "":
		return cause.Mark(fmt.Errorf("%s has proved no key: it is no node, or its release is too old to work beside "+
			"this one", who), cause.NoCommonKey)
	}
	return cause.Mark(fmt.Errorf("%s is no member, and the two nodes have no cluster key in common; "+
		"give all nodes the same --cluster-key file", who), cause.NoCommonKey)
}

// Fault returns a warning if this node uses TLS without a cluster key, so that any holder of a certificate can join.
// Otherwise it returns nil.
func (g *Gate) Fault() *peerv1.Fault {
	if g.certificates == nil || g.cfg.ClusterKey != "" || g.cfg.PeerAddr == "" {
		return nil
	}
	return finding.Fault(finding.AdmissionOpen,
		"node %s has no cluster-key, so any service with a certificate from tls-ca can join the cluster "+
			"and read all payloads", g.cfg.NodeID)
}
