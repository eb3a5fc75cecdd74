package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sealane/sealane/internal/catalog/bootid"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Errors of the commands about nodes.
var (
	// ErrNodeNotFound means that no node with the ID is registered.
	ErrNodeNotFound = errors.New("catalog: node not found")
	// ErrNodeConflict means that the node ID is registered with another data directory. If that directory is lost,
	// remove the node and join again. Otherwise start the node with its original directory.
	ErrNodeConflict = errors.New("catalog: node id belongs to another data directory")
	// ErrNodeRemoved means that the data directory belongs to a node that was removed, and can never rejoin. Join with
	// an empty directory.
	ErrNodeRemoved = errors.New("catalog: node was removed")
	// ErrTooManyNodes means that the cluster has MaxNodes nodes, or has removed MaxRemovedReplicas data directories.
	ErrTooManyNodes = errors.New("catalog: too many nodes")
	// ErrLastNode means that the change would leave the cluster without any ACTIVE node.
	ErrLastNode = errors.New("catalog: the last active node must stay")
	// ErrNodeInUse means that the node still holds shard replicas or votes in the control group. It cannot become
	// REMOVED unless the operator declares it gone. Move the replicas off first.
	ErrNodeInUse = errors.New("catalog: node still holds replicas")
)

// NodeState says whether a node may be given replicas and leaderships.
type NodeState uint8

// The states of a node. Numbers are part of the format.
const (
	// NodeActive takes replicas and leaderships.
	NodeActive NodeState = 1
	// NodeDraining keeps its replicas, takes no new ones, and hands its leaderships over.
	NodeDraining NodeState = 2
	// NodeRemoved is permanent: the node's data directory is no longer a member.
	NodeRemoved NodeState = 3
)

func (s NodeState) String() string {
	switch s {
	case NodeActive:
		return "ACTIVE"
	case NodeDraining:
		return "DRAINING"
	case NodeRemoved:
		return "REMOVED"
	}
	return fmt.Sprintf("NodeState(%d)", uint8(s))
}

// Node is a registered node: its identity, its current process and its addresses.
type Node struct {
	ID          string `json:"id"`      // permanent node ID, at most MaxNodeIDBytes long
	Replica     string `json:"replica"` // replica ID: the node ID, '@', and the store ID in 16 hex digits
	PeerAddress string `json:"peer_address"`
	GRPCAddress string `json:"grpc_address,omitempty"`
	HTTPAddress string `json:"http_address,omitempty"`
	Version     string `json:"version,omitempty"` // version of the node's binary
	Boot        uint64 `json:"boot"`              // boot ID of the process that registered last
	// PastBoots are the boot IDs of earlier processes with this node ID, newest first, padded with zeros. These
	// processes have ended, because a data directory has one process at a time and any earlier directory was removed. A
	// process whose boot ID is neither here nor in Boot is not known to have ended.
	PastBoots [MaxPastBoots]uint64 `json:"past_boots"`
	// LogVersion is the newest version of the log's commands that the node can read.
	LogVersion uint32 `json:"log_version,omitempty"`
	// Zone is the node's failure domain; empty if it has none.
	Zone string `json:"zone,omitempty"`
	// Key is the public key with which the node proves its membership, in hexadecimal. It is empty until the node has
	// registered at an apply version that records it.
	Key string `json:"key,omitempty"`
	// State is kept over restarts: a DRAINING node that registers again is still DRAINING.
	State        NodeState   `json:"state"`
	RegisteredAt policy.Time `json:"registered_at"`
	RemovedAt    policy.Time `json:"removed_at,omitempty"`
}

// Bounds of a node's record.
const (
	MaxNodeIDBytes  = 63
	MaxAddressBytes = 261 // a host name of 253 bytes, brackets, a colon and a port
	MaxVersionBytes = 128
	MaxZoneBytes    = 63
	// MaxPastBoots is how many earlier processes of a node are remembered.
	MaxPastBoots = 8
	// maxRemovedNodes bounds the records of REMOVED nodes. At the limit, the oldest record whose replica is in no
	// placement is deleted.
	maxRemovedNodes = 256

	storeDigits = 16
)

// RegisterNode records a new node, or a restart of a known node. A registration from the recorded data directory
// updates the node's addresses, zone, boot ID and versions. A registration from another data directory is refused until
// the recorded node is REMOVED, and then counts as a new node.
type RegisterNode struct {
	Node Node // applying the command overwrites Node's State, RegisteredAt and RemovedAt
	// NeedsInvitation makes apply refuse a new node unless an invitation names the node's member key. It has an effect
	// from apply version 11.
	NeedsInvitation bool
}

// SetNodeState drains, reactivates or removes a node.
type SetNodeState struct {
	Node  string
	State NodeState
	// Replica, if set, must be the node's recorded replica ID. This keeps a late command from removing a newer node
	// that has the same node ID.
	Replica string
	// Gone is the operator's declaration that the node will never come back. It may then be REMOVED while it still
	// holds replicas.
	Gone bool
}

// ValidNodeID reports whether id is a valid node ID: 1 to MaxNodeIDBytes of printable ASCII, without space, '@', '='
// and ','.
func ValidNodeID(id string) bool {
	forbidden := func(c rune) bool { return c <= ' ' || c >= 0x7f || c == '@' || c == '=' || c == ',' }
	return id != "" && len(id) <= MaxNodeIDBytes && !strings.ContainsFunc(id, forbidden)
}

// splitReplica parses a replica ID.
func splitReplica(replica string) (node, store string, ok bool) {
	node, store, found := strings.Cut(replica, "@")
	if !found || !ValidNodeID(node) || len(store) != storeDigits || strings.Trim(store, "0123456789abcdef") != "" {
		return "", "", false
	}
	return node, store, true
}

// NodeOf returns the node ID in a replica ID, or "" if the argument is not a replica ID.
func NodeOf(replica string) string {
	node, _, _ := splitReplica(replica)
	return node
}

func (n *Node) check() error {
	bad := func(field, format string, args ...any) error {
		return fmt.Errorf("%w: node %s %s", ErrInvalid, field, fmt.Sprintf(format, args...))
	}
	if !ValidNodeID(n.ID) {
		return bad("id", "must be 1 to %d bytes of printable ASCII without space, '@', '=' and ','", MaxNodeIDBytes)
	}
	if node, _, ok := splitReplica(n.Replica); !ok || node != n.ID {
		return bad("replica", "is %.80q, must be %q, '@' and %d lower-case hex digits", n.Replica, n.ID, storeDigits)
	}
	if n.PeerAddress == "" {
		return bad("peer_address", "is required")
	}
	for _, f := range []struct{ name, value string }{
		{"peer_address", n.PeerAddress}, {"grpc_address", n.GRPCAddress}, {"http_address", n.HTTPAddress},
	} {
		if len(f.value) > MaxAddressBytes || !utf8.ValidString(f.value) {
			return bad(f.name, "must be at most %d bytes of UTF-8", MaxAddressBytes)
		}
	}
	if len(n.Version) > MaxVersionBytes || !utf8.ValidString(n.Version) {
		return bad("version", "must be at most %d bytes of UTF-8", MaxVersionBytes)
	}
	if len(n.Zone) > MaxZoneBytes || !utf8.ValidString(n.Zone) {
		return bad("zone", "must be at most %d bytes of UTF-8", MaxZoneBytes)
	}
	if n.Key != "" && !validPublicKey(n.Key) {
		return bad("key", "must be %d lower-case hex digits", publicKeyDigits)
	}
	if n.Boot == 0 {
		return bad("boot", "must not be 0")
	}
	return nil
}

// GetNode reads one node, REMOVED ones included.
func GetNode(r Reader, id string) (Node, bool, error) { return get[Node](r, nodeKey(id)) }

// Nodes reads all nodes in the order of their ids, REMOVED ones included.
func Nodes(r Reader) ([]Node, error) {
	return record.Collect(r, []byte{keyNode}, []byte{keyNode + 1}, record.NoLimit, decode[Node])
}

func nodeKey(id string) []byte { return append([]byte{keyNode}, id...) }

func saveNode(st State, n Node) error { return put(st, nodeKey(n.ID), n) }

func (c *RegisterNode) apply(st State, m *meta) (Result, error) {
	if err := c.Node.check(); err != nil {
		return Result{Err: err}, nil
	}
	_, founded, err := GetCluster(st)
	if err != nil {
		return Result{}, err
	}
	if !founded {
		return Result{Err: ErrNotFounded}, nil
	}
	removed, err := WasRemoved(st, c.Node.Replica)
	if err != nil {
		return Result{}, err
	}
	if removed {
		return Result{Err: fmt.Errorf("%w: %s", ErrNodeRemoved, c.Node.Replica)}, nil
	}
	if err := c.Node.checkSupports(m.version); err != nil {
		return Result{Err: err}, nil
	}
	have, ok, err := GetNode(st, c.Node.ID)
	if err != nil {
		return Result{}, err
	}
	next := c.Node
	next.State = NodeActive
	next.RegisteredAt = m.Clock
	next.RemovedAt = 0
	next.PastBoots = [MaxPastBoots]uint64{}
	if !m.version.Has(rules.Zones) {
		next.Zone = ""
	}
	if !m.version.Has(rules.MemberKeys) {
		next.Key = ""
	}
	switch {
	case ok && have.Replica == next.Replica:
		// A known node registers again from the same data directory.
		next.State = have.State
		next.RegisteredAt = have.RegisteredAt
		next.Key = cmp.Or(next.Key, have.Key)
		next.inheritBoots(&have, m.version)
		return Result{Node: &next, Changed: next != have}, saveNode(st, next)
	case ok && have.State != NodeRemoved:
		return Result{
			Node: &have,
			Err:  fmt.Errorf("%w: %s is registered as %s", ErrNodeConflict, have.ID, have.Replica),
		}, nil
	}
	if verdict, err := c.checkInvitation(st, m); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if m.Removed >= MaxRemovedReplicas {
		return Result{
			Err: fmt.Errorf("%w: %d data directories were removed, which is the limit", ErrTooManyNodes, m.Removed),
		}, nil
	}
	full, err := reserveNodeRecord(st)
	if err != nil {
		return Result{}, err
	}
	if full {
		return Result{Err: fmt.Errorf("%w: the limit is %d", ErrTooManyNodes, MaxNodes)}, nil
	}
	if ok {
		next.PastBoots[0] = have.Boot // the process that used the removed directory has ended
		copy(next.PastBoots[1:], have.PastBoots[:])
	}
	if m.version.Has(rules.MemberKeys) {
		if err := endInvitation(st, m, next.ID); err != nil {
			return Result{}, err
		}
	}
	return Result{Node: &next, Changed: true}, saveNode(st, next)
}

// inheritBoots copies PastBoots from the recorded node have to the registering node n, and adds the recorded boot ID if
// a new process is registering. If the registration comes late from an earlier process, n becomes a copy of have, so
// that the record does not change.
func (n *Node) inheritBoots(have *Node, version rules.Version) {
	n.PastBoots = have.PastBoots
	start := bootid.Start(n.Boot)
	// A process that ended before its first registration was applied is not in PastBoots. It is recognised by its boot
	// ID, which counts fewer starts than the recorded boot ID.
	overtaken := version.Has(rules.OvertakenRegistrations) && start != 0 && start < bootid.Start(have.Boot)
	switch {
	case n.Boot == have.Boot:
	case overtaken, slices.Contains(have.PastBoots[:], n.Boot):
		boot := have.PastBoots
		*n = *have
		n.PastBoots = boot
	default:
		copy(n.PastBoots[1:], have.PastBoots[:])
		n.PastBoots[0] = have.Boot
	}
}

// reserveNodeRecord reports whether the cluster already has MaxNodes nodes that are not REMOVED. If there is space for
// a new node but the records of REMOVED nodes are at their limit, it deletes the oldest such record whose replica is in
// no placement.
func reserveNodeRecord(st State) (full bool, err error) {
	nodes, err := Nodes(st)
	if err != nil {
		return false, err
	}
	live, removed := 0, 0
	oldest := -1 // index in nodes of the record to delete
	for i, n := range nodes {
		if n.State != NodeRemoved {
			live++
			continue
		}
		removed++
		if oldest >= 0 && n.RemovedAt >= nodes[oldest].RemovedAt {
			continue
		}
		named, err := inAnyPlacement(st, n.Replica)
		if err != nil {
			return false, err
		}
		if !named {
			oldest = i
		}
	}
	if live >= MaxNodes {
		return true, nil
	}
	if removed >= maxRemovedNodes && oldest >= 0 {
		return false, st.Delete(nodeKey(nodes[oldest].ID))
	}
	return false, nil
}

func (c *SetNodeState) apply(st State, m *meta) (Result, error) {
	if c.State < NodeActive || c.State > NodeRemoved {
		verdict := fmt.Errorf("%w: node state %d, must be ACTIVE, DRAINING or REMOVED", ErrInvalid, c.State)
		return Result{Err: verdict}, nil
	}
	n, ok, err := GetNode(st, c.Node)
	if err != nil {
		return Result{}, err
	}
	switch {
	case !ok:
		return Result{Err: fmt.Errorf("%w: %.80q", ErrNodeNotFound, c.Node)}, nil
	case c.Replica != "" && c.Replica != n.Replica:
		return Result{Node: &n, Err: fmt.Errorf("%w: node %s is now %s", ErrStale, n.ID, n.Replica)}, nil
	case n.State == c.State:
		return Result{Node: &n}, nil
	case n.State == NodeRemoved:
		return Result{Node: &n, Err: fmt.Errorf("%w: %s", ErrNodeRemoved, n.Replica)}, nil
	}
	if n.State == NodeActive {
		last, err := isLastActive(st, n.ID)
		if err != nil {
			return Result{}, err
		}
		if last {
			return Result{Node: &n, Err: fmt.Errorf("%w: %s", ErrLastNode, n.ID)}, nil
		}
	}
	if c.State == NodeRemoved {
		if !c.Gone {
			held, err := whyNotRemove(st, n.Replica)
			if err != nil {
				return Result{}, err
			}
			if held != "" {
				return Result{Node: &n, Err: fmt.Errorf("%w: %s %s", ErrNodeInUse, n.ID, held)}, nil
			}
		}
		if err := rememberRemoved(st, m, n.Replica); err != nil {
			return Result{}, err
		}
		n.RemovedAt = m.Clock
	}
	n.State = c.State
	return Result{Node: &n, Changed: true}, saveNode(st, n)
}

// isLastActive reports whether no node other than id is ACTIVE.
func isLastActive(r Reader, id string) (bool, error) {
	nodes, err := Nodes(r)
	for _, n := range nodes {
		if n.ID != id && n.State == NodeActive {
			return false, err
		}
	}
	return true, err
}

// whyNotRemove describes what keeps the node with this replica ID from being removed: a replica of any shard, or a vote
// in the control group. Tombstones do not count. It returns "" if the node can be removed.
func whyNotRemove(r Reader, replica string) (string, error) {
	placements, err := Placements(r)
	for _, p := range placements {
		s := p.State(replica)
		switch {
		case s == ReplicaNone || s == ReplicaTombstone:
		case p.Group != ControlGroup:
			return fmt.Sprintf("holds a replica of %s, %s", GroupName(p.Group), s), err
		case s != ReplicaLearner && s != ReplicaRemoving:
			return "may vote in the control group", err
		}
	}
	return "", err
}

// inAnyPlacement reports whether any placement names a replica, even as a tombstone.
func inAnyPlacement(r Reader, replica string) (bool, error) {
	placements, err := Placements(r)
	for i := range placements {
		if placements[i].State(replica) != ReplicaNone {
			return true, err
		}
	}
	return false, err
}
