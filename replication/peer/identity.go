package peer

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/metadata"

	"github.com/sealane/sealane/internal/contract/cause"
)

// Peer is the identity of a node's process. The process sends it in the metadata of every gRPC call and response.
type Peer struct {
	Node        string // node id
	Replica     string // replica id: node, '@', store
	Boot        uint64 // random, and new at every start of the process
	Incarnation uint64 // random identity of the process's cluster; 0 while the process does not know it
	Version     uint32 // the process's ProtocolVersion
	Apply       ApplyVersions
}

// identityKey is the gRPC metadata key of the encoded Peer. The suffix "-bin" lets gRPC carry arbitrary bytes.
const identityKey = "sealane-peer-bin"

// AnyNode is the name under which Network.Conn reaches a cluster member whose node ID is not known yet. The address
// comes from Options.Resolve, and any node ID is accepted in the response. No real node has this ID.
const AnyNode = "join"

// From returns the identity of the caller, in a handler of a service that was added with Options.Register.
func From(ctx context.Context) (Peer, bool) {
	p, ok := ctx.Value(peerKey{}).(Peer)
	return p, ok
}

type peerKey struct{}

// appendIdentity encodes the version, node, replica, boot ID and incarnation of p, followed by the ID of the node that
// is being called. That last ID is empty in responses and in calls to AnyNode.
func appendIdentity(b []byte, p Peer, to string) []byte {
	b = binary.AppendUvarint(b, uint64(p.Version))
	b = appendString(b, p.Node)
	b = appendString(b, p.Replica)
	b = binary.BigEndian.AppendUint64(b, p.Boot)
	b = binary.BigEndian.AppendUint64(b, p.Incarnation)
	return appendString(b, to)
}

// decodeIdentity decodes what appendIdentity wrote. If the protocol version differs, it decodes only the version and
// returns ErrVersion.
func decodeIdentity(b []byte) (p Peer, to string, err error) {
	c := cursor{b: b}
	version := c.uvarint()
	if c.bad || version > 1<<31 {
		return Peer{}, "", fmt.Errorf("%w: identity", ErrMalformed)
	}
	p.Version = uint32(version)
	if p.Version != ProtocolVersion {
		return p, "", fmt.Errorf("%w: %d, want %d", ErrVersion, p.Version, ProtocolVersion)
	}
	p.Node = string(c.bytes(maxNodeBytes))
	p.Replica = string(c.bytes(maxReplicaBytes))
	p.Boot = c.fixed64()
	p.Incarnation = c.fixed64()
	to = string(c.bytes(maxNodeBytes))
	if !c.done() {
		return Peer{}, "", fmt.Errorf("%w: identity", ErrMalformed)
	}
	return p, to, p.valid()
}

// valid checks that the node ID is well formed, that the replica ID belongs to that node, and that the boot ID is set.
func (p Peer) valid() error {
	switch {
	case p.Node == "" || len(p.Node) > maxNodeBytes || !utf8.ValidString(p.Node) || strings.Contains(p.Node, "@"):
		return fmt.Errorf("%w: node id %q, want 1 to %d bytes without '@'", ErrIdentity, p.Node, maxNodeBytes)
	case nodeOf(p.Replica) != p.Node || len(p.Replica) > maxReplicaBytes:
		return fmt.Errorf("%w: replica id %q is not one of node %q", ErrIdentity, p.Replica, p.Node)
	case p.Boot == 0:
		return fmt.Errorf("%w: boot id of %q is 0", ErrIdentity, p.Node)
	}
	return nil
}

// nodeOf returns the node ID within a replica ID, or "" if the replica ID is malformed.
func nodeOf(replica string) string {
	node, store, ok := strings.Cut(replica, "@")
	if !ok || store == "" {
		return ""
	}
	return node
}

// targetOf returns the FNV-1a hash of a replica ID, by which a frame names its recipient.
func targetOf(replica string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(replica) {
		h = (h ^ uint64(replica[i])) * 1099511628211
	}
	return h
}

// identityFrom takes the identity out of metadata.
func identityFrom(md metadata.MD) (Peer, string, error) {
	values := md.Get(identityKey)
	if len(values) != 1 {
		return Peer{}, "", fmt.Errorf("%w: %d identities in the metadata, want 1: the other side is not a node",
			ErrIdentity, len(values))
	}
	p, to, err := decodeIdentity([]byte(values[0]))
	if err == nil {
		p.Apply, err = decodeApplyVersions(md.Get(applyVersionsKey))
	}
	return p, to, err
}

// self returns the current identity of this process.
func (n *Network) self() Peer {
	return Peer{
		Node:        n.opts.Node,
		Replica:     n.opts.Replica,
		Boot:        n.opts.Boot,
		Incarnation: n.opts.Incarnation(),
		Version:     ProtocolVersion,
	}
}

// metadataTo returns the key-value pairs with which this process introduces itself.
func (n *Network) metadataTo(to string) []string {
	if to == AnyNode {
		to = ""
	}
	return []string{
		identityKey, string(appendIdentity(nil, n.self(), to)), applyVersionsKey, n.opts.ApplyVersions().encode(),
	}
}

// check returns an error if this node must not talk to the process p: p has this node's ID, belongs to another cluster,
// cannot apply this node's log, or is refused by Options.Admit.
func (n *Network) check(p Peer) error {
	if p.Replica == n.opts.Replica && p.Boot == n.opts.Boot {
		return fmt.Errorf("%w: the address is that of this node itself, %s", ErrIdentity, p.Node)
	}
	if p.Node == n.opts.Node {
		return fmt.Errorf("%w: %s has the id of this node, %s", ErrIdentity, p.Replica, n.opts.Replica)
	}
	if own := n.opts.Incarnation(); own != 0 && p.Incarnation != 0 && own != p.Incarnation {
		theirs, ours := fmt.Sprintf("%016x", p.Incarnation), fmt.Sprintf("%016x", own)
		err := fmt.Errorf("%w: %s is of cluster %s, this node %s of %s", ErrIncarnation, p.Node, theirs,
			n.opts.Node, ours)
		return cause.Mark(err, cause.OtherCluster, theirs, ours)
	}
	if err := n.checkApplyVersions(p); err != nil {
		return err
	}
	if n.opts.Admit != nil {
		if err := n.opts.Admit(p); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrIdentity, p.Replica, err)
		}
	}
	return nil
}

// checkAnswer decodes the identity in a response's metadata, and checks that it is an acceptable process of the node
// that was called.
func (n *Network) checkAnswer(node string, md metadata.MD) (Peer, error) {
	p, _, err := identityFrom(md)
	if err != nil {
		return p, err
	}
	if node != AnyNode && p.Node != node {
		return p, fmt.Errorf("%w: node %s answers in place of %s", ErrIdentity, p.Node, node)
	}
	return p, n.check(p)
}
