package admission

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/cause"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/replication/peer"
	"github.com/sealane/sealane/server/certificate"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/audit"
	"github.com/sealane/sealane/server/internal/config"
	"github.com/sealane/sealane/server/internal/finding"
	"github.com/sealane/sealane/server/internal/group"
	"github.com/sealane/sealane/server/internal/process"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

// Gate judges the other end of every call on the peer port by this node's own copy of the control group's state.
//
// That copy can be behind: a new node has none, and one that was away may know none of the present leaders. If it then
// refused whom it does not know, it could never catch up. So while a node has reason to doubt its copy, it also takes
// greetings, requests for its report and Raft's messages from whoever proves a cluster key, and calls them. It serves
// them no read or proposal.
type Gate struct {
	cfg          *config.Config
	proc         *process.Process
	store        *storage.Store
	state        catalog.Reader
	groups       *group.Set
	certificates *certificate.Files // nil without TLS
	key          ed25519.PrivateKey
	audit        *audit.Log

	announced map[string]bool // the replicas that Announce has seen
}

// MemberKey returns a node's member key.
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

// New returns the gate of a node.
func New(
	proc *process.Process, store *storage.Store, groups *group.Set, certificates *certificate.Files, key ed25519.PrivateKey, log *audit.Log,
) *Gate {
	g := &Gate{
		cfg: proc.Config, proc: proc, store: store, state: store.State(catalog.ControlGroup), groups: groups,
		certificates: certificates, key: key, audit: log, announced: map[string]bool{},
	}
	nodes, _ := catalog.Nodes(g.state) // the start of the control group reports an error
	for _, n := range nodes {
		g.announced[n.Replica] = true
	}
	return g
}

// PublicKey returns this node's member key as the control group records it.
func (g *Gate) PublicKey() string { return trust.PublicKey(g.key) }

// enforces reports whether a certificate alone admits nobody. Until a cluster's upgrade has begun, its members may run a
// release that proves nothing. A cluster that this process founds is closed from its first moment, unless it is held.
func (g *Gate) enforces() bool {
	switch {
	case g.certificates == nil || g.cfg.ClusterKey == "":
		return false
	case g.cfg.CredentialsDir != "" || rules.Version(g.store.Identity().FormatVersion).Has(rules.MemberKeys):
		return true
	}
	return !g.proc.HadState && g.cfg.Join == "" && !g.cfg.HoldUpgrade
}

// Authorize is peer.Options.Authorize. No refusal names a member.
func (g *Gate) Authorize(c peer.Call) error {
	if !g.enforces() {
		return nil
	}
	other, _ := c.Auth.(proven)
	if c.Outgoing {
		return g.mayCall(c.Node, other.Proof)
	}
	err := g.mayServe(c, other.Proof)
	if err != nil {
		g.audit.Event(c.Method, c.Node, c.Source, err)
	}
	return err
}

// mayCall judges the node that answers at the address of another.
func (g *Gate) mayCall(node string, proof trust.Proof) error {
	candidates, err := g.recordsOf(node)
	if err != nil {
		return err
	}
	member := slices.ContainsFunc(candidates, func(n catalog.Node) bool {
		return n.State != catalog.NodeRemoved && (n.Key == proof.Key || n.Key == "")
	})
	if member || proof.SharesKey && (g.cfg.CredentialsDir == "" || g.behind()) {
		return nil
	}
	if !proof.SharesKey && g.cfg.CredentialsDir != "" && !g.proc.HadState {
		return cause.Mark(errors.New("this node has none of the cluster's keys; if they were rotated after `sealane init`, "+
			"remove its files and invite it again"), cause.NoCommonKey)
	}
	return g.refusal("the node that answers", proof)
}

func (g *Gate) recordsOf(node string) ([]catalog.Node, error) {
	if node == peer.AnyNode {
		return catalog.Nodes(g.state)
	}
	known, ok, err := catalog.GetNode(g.state, node)
	if !ok {
		return nil, err
	}
	return []catalog.Node{known}, err
}

// mayServe judges a caller.
func (g *Gate) mayServe(c peer.Call, proof trust.Proof) error {
	known, ok, err := catalog.GetNode(g.state, c.Node)
	if err != nil {
		return err
	}
	member := ok && known.State != catalog.NodeRemoved
	recorded := member && known.Replica == c.Replica
	switch {
	case member && known.Key != "" && known.Key == proof.Key:
		return nil
	case recorded && known.Key == "":
		return nil // a member from before the upgrade, which registers its key within seconds
	case proof.SharesKey && g.damaged():
		return nil
	case recorded:
		return cause.Mark(errors.New("the caller lacks the member key that it has registered; remove it with --gone, and add it anew"), cause.WrongKey)
	}
	removed, err := catalog.WasRemoved(g.state, c.Replica)
	if err != nil {
		return err
	}
	if removed {
		return cause.Mark(errors.New("the caller was removed from the cluster"), cause.Removed, c.Replica)
	}
	greets := c.Method == peerv1.PeerService_Hello_FullMethodName
	registers := c.Method == peerv1.PeerService_Register_FullMethodName
	if greets || registers {
		if admitted, err := g.admits(c.Node, proof); admitted || err != nil {
			return err
		}
	}
	catchingUp := greets || c.IsRaft() || c.Method == peerv1.PeerService_Report_FullMethodName
	if proof.SharesKey && catchingUp && g.behind() {
		return nil
	}
	if proof.SharesKey && registers && g.behind() {
		// After a crash the invitation may be in entries that are not applied again yet.
		return cause.Mark(errUndecided, cause.Undecided)
	}
	return g.refusal("the caller", proof)
}

var errUndecided = errors.New("the member cannot check the invitation until it has caught up with a leader")

// admits reports whether a node may become a member.
func (g *Gate) admits(node string, proof trust.Proof) (bool, error) {
	if g.cfg.CredentialsDir == "" {
		return proof.SharesKey, nil
	}
	invitations, err := catalog.GetInvitations(g.state)
	return invitations.Admit(node, proof.Key, g.proc.Wall()), err
}

// behind reports whether there may be members that the local state lacks: it has not reached this process's own
// registration, or has no leader that it knows.
func (g *Gate) behind() bool {
	self, _, err := catalog.GetNode(g.state, g.cfg.NodeID)
	if err != nil || self.Boot != g.proc.Boot {
		return true
	}
	leader, ok, err := catalog.GetNode(g.state, g.groups.Control.Ref.Leader())
	return err != nil || !ok || leader.State == catalog.NodeRemoved || g.damaged()
}

// damaged reports whether the local state may be wrong. The calls that repair it must not depend on it.
func (g *Gate) damaged() bool {
	_, refilling := g.store.Refill()
	return refilling || g.groups.Control.Ref.Quarantined()
}

func (g *Gate) refusal(who string, proof trust.Proof) error {
	const invite = "run `sealane cluster invite NODE`, and `sealane init --token-file` on the new node"
	switch {
	case g.cfg.CredentialsDir != "" && proof.SharesKey:
		return cause.Mark(fmt.Errorf("%s is no member and has no invitation, or that has expired; %s", who, invite), cause.NotMember)
	case g.cfg.CredentialsDir != "":
		return cause.Mark(fmt.Errorf("%s is no member, and the two nodes have no cluster key in common; %s", who, invite), cause.NoCommonKey)
	case proof.SharesKey:
		return cause.Mark(fmt.Errorf("%s is no member yet", who), cause.NotMember)
	case proof.Key == "":
		return cause.Mark(fmt.Errorf("%s runs a release that cannot prove the cluster key; upgrade it, "+
			"or found the cluster with --hold-upgrade", who), cause.NoCommonKey)
	}
	return cause.Mark(fmt.Errorf("%s is no member, and the two nodes have no cluster key in common; "+
		"give all nodes the same --cluster-key file", who), cause.NoCommonKey)
}

// Fault returns the warning of a node that admits whoever has a certificate, or nil.
func (g *Gate) Fault() *peerv1.Fault {
	if g.certificates == nil || g.cfg.ClusterKey != "" || g.cfg.PeerAddr == "" {
		return nil
	}
	return finding.Fault(finding.AdmissionOpen,
		"node %s has no cluster-key, so any service with a certificate from tls-ca can join the cluster and read all payloads", g.cfg.NodeID)
}
