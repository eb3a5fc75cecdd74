package catalog

import (
	"encoding/hex"
	"fmt"
	"unicode/utf8"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/shard/command"
)

// RegisterOperation stores a new operation, and fixes the Raft groups that the operation works on. Repeating the
// command with the same ID and hash returns the existing operation, whatever its state.
type RegisterOperation struct {
	ID     string
	Hash   [32]byte // tells a repeat from another request with this ID; see OperationHash and Work.Hash
	Kind   OperationKind
	Params OperationParams
	Work   *controlops.Work // set only for an operation on lanes or messages
	Actor  string
	Reason string
	// Accepted is the risk of losing unread stream entries that the proposer has accepted for deleting a subscription
	// without force. It is checked from apply version 9.
	Accepted Exposure
}

// OperationHash returns the canonical hash of a cluster operation: its kind, parameters and reason. The sequence of
// calls is frozen; see controlops.Hasher.
func OperationHash(kind OperationKind, p OperationParams, reason string) [32]byte {
	h := append(controlops.Hasher("sealane cluster operation 1"), byte(kind))
	h.Text(&p.Node)
	h.Text(&p.PeerAddress)
	h.Flag(&p.Gone)
	h.Uint32(&p.Group)
	h.Flag(&p.AllShards)
	h.Text(&p.From)
	h.Text(&p.To)
	h.Text(&p.Operation)
	h.Text(&reason)
	switch {
	case kind == controlops.RotateKeys && p.Authority:
		h.Flag(&p.Authority)
	case kind == controlops.ApplyEndpointDefaults || kind.Pauses():
		h.Text(&p.Namespace)
		h.Flag(&p.DryRun)
		if p.Force {
			h.Flag(&p.Force)
		}
	case kind == controlops.AddShards || kind == controlops.SetReplicas:
		h.Uint32(&p.Count)
	}
	return h.Sum(p)
}

// NewWorkOperation returns the command that registers an operation on lanes or messages.
func NewWorkOperation(id string, w *controlops.Work, actor, reason string) *RegisterOperation {
	return &RegisterOperation{ID: id, Hash: w.Hash(reason), Kind: w.Kind, Work: w, Actor: actor, Reason: reason}
}

// NewClusterOperation returns the command that registers a cluster operation.
func NewClusterOperation(id string, kind OperationKind, p OperationParams, actor, reason string) *RegisterOperation {
	hash := OperationHash(kind, p, reason)
	return &RegisterOperation{ID: id, Hash: hash, Kind: kind, Params: p, Actor: actor, Reason: reason}
}

func (c *RegisterOperation) apply(st State, m *meta) (Result, error) {
	have, ok, err := GetOperation(st, c.ID)
	if err != nil {
		return Result{}, err
	}
	hash := hex.EncodeToString(c.Hash[:])
	if ok {
		if have.Hash != hash {
			return Result{
				Operation: &have,
				Err:       fmt.Errorf("%w: its kind is %s", ErrOperationConflict, have.Kind),
			}, nil
		}
		return Result{Operation: &have}, nil
	}
	if err := c.check(); err != nil {
		return Result{Err: err}, nil
	}
	if err := checkAvailable(c.Kind, m.version); err != nil {
		return Result{Err: err}, nil
	}
	if c.Work != nil {
		if _, verdict, err := liveNamespace(st, m, c.Work.Namespace); verdict != nil || err != nil {
			return Result{Err: verdict}, err
		}
	}
	next := Operation{
		ID:              c.ID,
		Hash:            hash,
		Kind:            c.Kind,
		Params:          c.Params,
		Actor:           c.Actor,
		Reason:          c.Reason,
		State:           OperationRegistered,
		RegisteredIndex: m.index,
		RegisteredAt:    m.Clock,
	}
	pauses, err := c.changesPause(st, m)
	if err != nil {
		return Result{}, err
	}
	if pauses {
		return registerPause(st, m, &next)
	}
	var verdict error
	next.Targets, next.Work, verdict, err = c.targets(st, m)
	if verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if verdict, err := c.checkExposure(st, m); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if next.DeletesNamespace() {
		return registerDeletion(st, m, &next)
	}
	if verdict, err := c.reserveCapacity(st, m, &next); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	first, err := c.applyAtRegistration(st, m)
	if err != nil {
		return first, err
	}
	if first.Err != nil {
		return first, nil
	}
	if first.Operation != nil {
		next.trackCancellation(first.Operation)
	}
	if err := numberOperation(st, m, &next); err != nil {
		return Result{}, err
	}
	if c.Work != nil && len(c.Work.Messages) > 0 {
		if err := st.Set(messagesKey(c.ID), controlops.PackIDs(c.Work.Messages)); err != nil {
			return Result{}, err
		}
	}
	if c.Work != nil && len(c.Work.Entries) > 0 {
		if err := st.Set(entriesKey(c.ID), command.PackEntries(c.Work.Entries)); err != nil {
			return Result{}, err
		}
	}
	if err := noteOperationShards(st, m, &next); err != nil {
		return Result{}, err
	}
	r, err := saveOperation(st, m, &next)
	r.Version = first.Version
	r.Subscriptions = first.Subscriptions
	return r, err
}

// numberOperation gives a new operation its place in the order of registration.
func numberOperation(st State, m *meta, o *Operation) error {
	m.LastOperation++
	o.Sequence = m.LastOperation
	if o.Queued {
		return nil
	}
	m.Operations++
	return st.Set(sequenceKey(keyOperationOrder, o.Sequence), []byte(o.ID))
}

// applyAtRegistration applies the part of an operation that takes effect in the registering command itself: cancelling
// another operation, beginning a key rotation, setting the number of replicas, or deleting a destination.
func (c *RegisterOperation) applyAtRegistration(st State, m *meta) (Result, error) {
	switch {
	case c.Kind == controlops.CancelOperation:
		return cancelOperation(st, m, c)
	case c.Kind == controlops.RotateKeys:
		return Result{}, beginRotation(st, m, c.ID)
	case c.Kind == controlops.SetReplicas:
		return Result{}, setReplicas(st, c.Params.Count)
	case c.removes(m):
		return deleteForRemoval(st, m, c)
	}
	return Result{}, nil
}

func (c *RegisterOperation) check() error {
	bad := func(field, format string, args ...any) error {
		return fmt.Errorf("%w: operation %s %s", ErrInvalid, field, fmt.Sprintf(format, args...))
	}
	switch {
	case c.ID == "" || len(c.ID) > MaxOperationIDBytes || !utf8.ValidString(c.ID):
		return bad("id", "must be 1 to %d bytes of UTF-8", MaxOperationIDBytes)
	case len(c.Reason) > MaxReasonBytes || !utf8.ValidString(c.Reason):
		return bad("reason", "must be at most %d bytes of UTF-8", MaxReasonBytes)
	case len(c.Actor) > MaxActorBytes || !utf8.ValidString(c.Actor):
		return bad("actor", "must be at most %d bytes of UTF-8", MaxActorBytes)
	case !c.Kind.Known():
		return bad("kind", "%d is not known", c.Kind)
	case c.Kind.HasWork() != (c.Work != nil) || c.Work != nil && c.Work.Kind != c.Kind:
		return bad("kind", "%s does not go with its parameters", c.Kind)
	case c.Kind.Sweeps() != (c.Params.Each != nil) || c.Kind.Sweeps() && c.Params.Each.Kind != c.Kind.Swept():
		return bad("kind", "%s does not go with its parameters", c.Kind)
	case c.Kind.Pauses() && (c.Kind == controlops.PauseCluster) != (c.Params.Namespace == ""):
		return bad("namespace", "does not go with %s", c.Kind)
	case (c.Kind.Pauses() || c.Kind.Sweeps()) && len(c.Params.Namespace) > MaxNameBytes:
		return bad("namespace", "must be at most %d bytes", MaxNameBytes)
	case len(c.Params.PeerAddress) > MaxAddressBytes || !utf8.ValidString(c.Params.PeerAddress):
		return bad("peer_address", "must be at most %d bytes of UTF-8", MaxAddressBytes)
	}
	if c.Work != nil {
		if v := c.Work.Check(); v != nil {
			return bad(v.Field, "%s", v.Text)
		}
	}
	return nil
}

// targets returns the Raft groups that the operation works on. work is the part of c.Work that is stored in the
// operation's record, which leaves out the message IDs.
func (c *RegisterOperation) targets(
	r Reader, m *meta,
) (targets []OperationTarget, work *controlops.Work, verdict, err error) {
	if c.Work == nil {
		targets, verdict, err = targetsOf(r, c.Kind, &c.Params)
		return targets, nil, verdict, err
	}
	kept := *c.Work
	targets, verdict, err = workTargets(r, m, &kept, c.removes(m))
	kept.Messages = nil
	kept.Entries = nil
	kept.Named = uint32(len(c.Work.Messages))
	return targets, &kept, verdict, err
}

// targetsOf checks a cluster operation against the state, and returns the groups that the operation works on.
func targetsOf(r Reader, kind OperationKind, p *OperationParams) (targets []OperationTarget, verdict, err error) {
	switch kind {
	case controlops.AddNode:
		verdict, err = checkAdd(r, p)
	case controlops.ResumeCluster:
		verdict, err = checkAwaitsResume(r)
	case controlops.RotateKeys:
		verdict, err = checkNoRotation(r)
	case controlops.AddShards, controlops.SetReplicas:
		verdict, err = checkCount(r, kind, p.Count)
	case controlops.CancelOperation:
		verdict, err = CheckCancel(r, p.Operation)
		return nil, verdict, err // trackCancellation derives its target from the cancelled operation
	case controlops.RemoveNode, controlops.DrainNode, controlops.ActivateNode:
		return nodeTargets(r, kind, p.Node)
	case controlops.RepairReplicas:
		return repairTargets(r, p)
	case controlops.ResetClock:
		return repairTargets(r, &OperationParams{AllShards: true})
	case controlops.Snapshot, controlops.VerifyDigests, controlops.MoveReplica, controlops.TransferLeadership:
		return shardTargets(r, kind, p)
	}
	return []OperationTarget{{Group: ControlGroup, State: TargetPending}}, verdict, err
}

// shardTargets is targetsOf for an operation on one shard, or on all.
func shardTargets(r Reader, kind OperationKind, p *OperationParams) (targets []OperationTarget, verdict, err error) {
	if p.AllShards && (kind == controlops.Snapshot || kind == controlops.VerifyDigests) {
		return allShards(r)
	}
	placement, ok, err := GetPlacement(r, p.Group)
	if err != nil {
		return nil, nil, err
	}
	if !ok || p.Group == ControlGroup {
		return nil, fmt.Errorf("%w: %s", ErrNoSuchGroup, GroupName(p.Group)), nil
	}
	switch kind {
	case controlops.MoveReplica:
		verdict, err = checkMove(r, &placement, p)
	case controlops.TransferLeadership:
		if p.To == "" {
			break
		}
		verdict, err = checkLeader(r, &placement, p.To)
	}
	return []OperationTarget{{Group: p.Group, State: TargetPending}}, verdict, err
}

// checkAdd refuses to add a node whose ID is invalid or is already registered with another peer address, or whose peer
// address belongs to another node.
func checkAdd(r Reader, p *OperationParams) (verdict, err error) {
	if !ValidNodeID(p.Node) {
		return fmt.Errorf("%w: node id must be 1 to %d bytes of printable ASCII without space, '@', '=' and ','",
			ErrInvalid, MaxNodeIDBytes), nil
	}
	nodes, err := Nodes(r)
	if err != nil {
		return nil, err
	}
	if p.PeerAddress == "" {
		return nil, nil
	}
	for _, n := range nodes {
		switch {
		case n.State == NodeRemoved || (n.ID == p.Node) == (n.PeerAddress == p.PeerAddress):
			// No conflict: n was removed, or matches in both ID and address, or in neither.
		case n.ID == p.Node:
			return fmt.Errorf("%w: node %s is in the cluster already, at %s and not at %s", ErrAddressConflict, n.ID,
				n.PeerAddress, p.PeerAddress), nil
		default:
			return fmt.Errorf("%w: peer_address %s is that of node %s", ErrAddressConflict, p.PeerAddress, n.ID), nil
		}
	}
	return nil, nil
}

// checkLeader refuses a node as the leader of a group if the node is not registered or holds no voter of the group.
func checkLeader(r Reader, placement *Placement, node string) (verdict, err error) {
	if verdict, err := checkRegistered(r, "to_node_id", node); verdict != nil || err != nil {
		return verdict, err
	}
	state, err := stateOn(r, placement, node)
	if err == nil && state != ReplicaVoter {
		verdict = fmt.Errorf("%w: node %s holds no voter of %s", ErrIllegalStep, node, GroupName(placement.Group))
	}
	return verdict, err
}

// checkRegistered refuses a node that is not registered. The verdict names the parameter in which the node was given.
func checkRegistered(r Reader, parameter, node string) (verdict, err error) {
	_, ok, err := GetNode(r, node)
	if err == nil && !ok {
		verdict = fmt.Errorf("%w: %s %.80q", ErrNodeNotFound, parameter, node)
	}
	return verdict, err
}

// checkMove refuses to move a replica unless the node p.From holds a replica of the group, and the node p.To holds none
// and may take one.
func checkMove(r Reader, placement *Placement, p *OperationParams) (verdict, err error) {
	if verdict, err := checkRegistered(r, "from_node_id", p.From); verdict != nil || err != nil {
		return verdict, err
	}
	held, err := stateOn(r, placement, p.From)
	if err != nil {
		return nil, err
	}
	if !held.Live() {
		return fmt.Errorf("%w: node %s holds no replica of %s", ErrIllegalStep, p.From, GroupName(p.Group)), nil
	}
	n, ok, err := GetNode(r, p.To)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return fmt.Errorf("%w: to_node_id %.80q", ErrNodeNotFound, p.To), nil
	}
	if placement.State(n.Replica) != ReplicaNone {
		return fmt.Errorf("%w: node %s already has a replica of %s, %s", ErrIllegalStep, p.To, GroupName(p.Group),
			placement.State(n.Replica)), nil
	}
	refusal, err := whyNotPlace(r, placement, n.Replica)
	if refusal != "" {
		verdict = fmt.Errorf("%w: %s: %s", ErrIllegalStep, GroupName(p.Group), refusal)
	}
	return verdict, err
}

// nodeTargets returns the groups that an operation on a node works on. The control group, which records the node, is
// always a target. A removal also targets every shard that has a replica on the node.
func nodeTargets(r Reader, kind OperationKind, node string) (targets []OperationTarget, verdict, err error) {
	n, ok, err := GetNode(r, node)
	switch {
	case err != nil:
		return nil, nil, err
	case !ok:
		return nil, fmt.Errorf("%w: node_id %.80q", ErrNodeNotFound, node), nil
	case n.State == NodeRemoved:
		return nil, fmt.Errorf("%w: %s", ErrNodeRemoved, n.Replica), nil
	}
	if kind != controlops.ActivateNode {
		last, err := isLastActive(r, node)
		if err != nil {
			return nil, nil, err
		}
		if last {
			return nil, fmt.Errorf("%w: %s", ErrLastNode, node), nil
		}
	}
	targets = []OperationTarget{{Group: ControlGroup, State: TargetPending, Node: n.Replica}}
	if kind != controlops.RemoveNode {
		return targets, nil, nil
	}
	placements, err := Placements(r)
	for i := range placements {
		if p := &placements[i]; p.Group != ControlGroup && p.State(n.Replica).Open() {
			targets = append(targets, OperationTarget{Group: p.Group, State: TargetPending, Node: n.Replica})
		}
	}
	return targets, nil, err
}

func allShards(r Reader) (targets []OperationTarget, verdict, err error) {
	placements, err := Placements(r)
	for _, p := range placements {
		if p.Group != ControlGroup {
			targets = append(targets, OperationTarget{Group: p.Group, State: TargetPending})
		}
	}
	if err == nil && len(targets) == 0 {
		verdict = fmt.Errorf("%w: the cluster has no shards", ErrNoSuchGroup)
	}
	return targets, verdict, err
}

// repairTargets returns the groups that a repair or a reset of the clock works on. Unlike the targets of other
// operations on groups, they may include the control group.
func repairTargets(r Reader, p *OperationParams) (targets []OperationTarget, verdict, err error) {
	if p.AllShards {
		if p.From != "" {
			return nil, fmt.Errorf("%w: from_node_id needs one shard or the control group", ErrInvalid), nil
		}
		targets, verdict, err = allShards(r)
		return append([]OperationTarget{{Group: ControlGroup, State: TargetPending}}, targets...), verdict, err
	}
	placement, ok, err := GetPlacement(r, p.Group)
	if err != nil {
		return nil, nil, err
	}
	if !ok {
		return nil, fmt.Errorf("%w: %s", ErrNoSuchGroup, GroupName(p.Group)), nil
	}
	if p.From != "" {
		if verdict, err := checkRegistered(r, "from_node_id", p.From); verdict != nil || err != nil {
			return nil, verdict, err
		}
		// The trusted node must be able to lead the group while the other replicas are quarantined.
		if verdict, err := checkLeader(r, &placement, p.From); verdict != nil || err != nil {
			return nil, verdict, err
		}
	}
	return []OperationTarget{{Group: p.Group, State: TargetPending}}, nil, nil
}
