package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/shard/record"
)

// Errors of the commands about placement.
var (
	// ErrNoSuchGroup means that the cluster has no Raft group with that number.
	ErrNoSuchGroup = errors.New("catalog: no such group")
	// ErrIllegalStep means that a replica cannot go from its current state to the requested state, or that its node may
	// not take the replica. The text says which.
	ErrIllegalStep = errors.New("catalog: illegal step of a replica")
	// ErrLastVoter means that the step would leave the group without a voter. Another replica must become a voter
	// first.
	ErrLastVoter = errors.New("catalog: the last voter must stay")
)

// ReplicaState is the desired state of one replica, as the control group records it. The group's Raft configuration
// follows the recorded state step by step. VOTER is the exception: it is recorded only after Raft has made the replica
// a voter.
type ReplicaState uint8

// The states of a replica. Numbers are part of the format.
const (
	// ReplicaNone means that the placement does not list the replica. That alone never justifies deleting the replica's
	// data.
	ReplicaNone ReplicaState = 0
	// ReplicaAdding means that the replica is to become a voter. Its node opens an empty replica, which is filled as a
	// non-voter and promoted once it has caught up.
	ReplicaAdding ReplicaState = 1
	// ReplicaVoter means that the replica votes.
	ReplicaVoter ReplicaState = 2
	// ReplicaLearner means that the replica is filled and kept up to date, but should not vote.
	ReplicaLearner ReplicaState = 3
	// ReplicaRemoving means that the replica is being removed from the group's Raft configuration.
	ReplicaRemoving ReplicaState = 4
	// ReplicaTombstone means that the replica has left the Raft configuration, and that its node must delete the
	// replica's data. No other state causes data to be deleted.
	ReplicaTombstone ReplicaState = 5
)

var replicaStateNames = [...]string{"NONE", "ADDING", "VOTER", "LEARNER", "REMOVING", "TOMBSTONE"}

func (s ReplicaState) String() string {
	if int(s) < len(replicaStateNames) {
		return replicaStateNames[s]
	}
	return fmt.Sprintf("ReplicaState(%d)", uint8(s))
}

// Live reports whether the replica is meant to stay in its group, which is so in the states ADDING, VOTER and LEARNER.
func (s ReplicaState) Live() bool {
	return s == ReplicaAdding || s == ReplicaVoter || s == ReplicaLearner
}

// Open reports whether the replica's node keeps the replica running, which it does in every state but NONE and
// TOMBSTONE.
func (s ReplicaState) Open() bool { return s.Live() || s == ReplicaRemoving }

// replicaTransitions lists, for each state of a replica, the states that may follow it.
//
// ADDING may become LEARNER if the vote is no longer wanted, and LEARNER becomes VOTER only through ADDING, so that a
// recorded LEARNER always means "should not vote". There is no way back from REMOVING, because Raft treats a removed
// member as gone.
var replicaTransitions = [...][]ReplicaState{
	ReplicaNone:      {ReplicaAdding, ReplicaLearner},
	ReplicaAdding:    {ReplicaVoter, ReplicaLearner, ReplicaRemoving},
	ReplicaVoter:     {ReplicaLearner, ReplicaRemoving},
	ReplicaLearner:   {ReplicaAdding, ReplicaRemoving},
	ReplicaRemoving:  {ReplicaTombstone},
	ReplicaTombstone: {ReplicaNone},
}

// Placement says where the replicas of one Raft group are.
type Placement struct {
	Group    uint32          `json:"group"`
	Replicas []PlacedReplica `json:"replicas"` // sorted by id
	// Leader is the preferred leader: the node that should lead the group whenever it can. If Leader is empty, any node
	// may lead.
	Leader string `json:"leader,omitempty"`
	// Whole means that the group has had at least three voters, and never fewer than two since. If only two voters are
	// left in such a group, both keep voting, so that the group never becomes less durable by itself.
	Whole bool `json:"whole,omitempty"`
	// Version counts the changes of the placement, starting at 1. A command that changes the placement names the
	// version that it expects (compare-and-set).
	Version uint64 `json:"version"`
	// Changed is the control group's log index of the last change. A node that has applied that index knows this
	// placement.
	Changed uint64 `json:"changed"`
	// Founding lists the replica IDs that bootstrap the group's Raft configuration as voters. The list never changes.
	Founding []string `json:"founding,omitempty"`
	// Seed is set for a shard that was added to a running cluster.
	Seed *Seed `json:"seed,omitempty"`
}

// PlacedReplica is one replica of a Raft group, with its desired state.
type PlacedReplica struct {
	ID    string       `json:"id"` // replica id
	State ReplicaState `json:"state"`
	// Since is the control group's log index at which the replica entered its state, or 0 if it has been in that state
	// since its group was founded.
	Since uint64 `json:"since,omitempty"`
}

// State returns a replica's state, or ReplicaNone if the placement does not list the replica.
func (p *Placement) State(replica string) ReplicaState {
	for i := range p.Replicas {
		if p.Replicas[i].ID == replica {
			return p.Replicas[i].State
		}
	}
	return ReplicaNone
}

// Count counts the replicas in a state.
func (p *Placement) Count(state ReplicaState) (n int) {
	for i := range p.Replicas {
		if p.Replicas[i].State == state {
			n++
		}
	}
	return n
}

func (p *Placement) sort() {
	slices.SortFunc(p.Replicas, func(a, b PlacedReplica) int { return strings.Compare(a.ID, b.ID) })
}

// ChangePlacement moves one replica of a group to its next ReplicaState.
type ChangePlacement struct {
	Group uint32
	// ExpectVersion must equal Placement.Version. Otherwise the verdict is ErrStale.
	ExpectVersion uint64
	// Replica is a replica id.
	Replica string
	// State is the replica's next state; ReplicaNone clears a tombstone.
	State ReplicaState
}

// PreferLeader says which node should lead a Raft group.
type PreferLeader struct {
	Group uint32
	// ExpectVersion must equal Placement.Version, or be 0 to match any version.
	ExpectVersion uint64
	// Node must hold a voter of the group. If Node is empty, the preference is cleared and any node may lead.
	Node string
}

// GetPlacement reads where a Raft group's replicas are.
func GetPlacement(r Reader, group uint32) (Placement, bool, error) {
	return get[Placement](r, placementKey(group))
}

// Placements reads the placements of all groups, sorted by group number, so the control group comes first.
func Placements(r Reader) ([]Placement, error) {
	return record.Collect(r, []byte{keyPlacement}, []byte{keyPlacement + 1}, record.NoLimit, decode[Placement])
}

func placementKey(group uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{keyPlacement}, group)
}

func savePlacement(st State, p Placement) error { return put(st, placementKey(p.Group), p) }

func (c *ChangePlacement) apply(st State, m *meta) (Result, error) {
	p, ok, err := GetPlacement(st, c.Group)
	if err != nil {
		return Result{}, err
	}
	if !ok {
		return Result{Err: fmt.Errorf("%w: %s", ErrNoSuchGroup, GroupName(c.Group))}, nil
	}
	from := p.State(c.Replica)
	if p.Version != c.ExpectVersion {
		return Result{
			Placement: &p,
			Err:       fmt.Errorf("%w: placement of %s has version %d", ErrStale, GroupName(c.Group), p.Version),
		}, nil
	}
	if int(from) >= len(replicaTransitions) || !slices.Contains(replicaTransitions[from], c.State) {
		return Result{
			Placement: &p,
			Err: fmt.Errorf("%w: %.80s of %s is %s and cannot become %s", ErrIllegalStep, c.Replica,
				GroupName(c.Group), from, c.State),
		}, nil
	}
	if from == ReplicaVoter && p.Count(ReplicaVoter) == 1 {
		return Result{Placement: &p, Err: fmt.Errorf("%w: %s of %s", ErrLastVoter, c.Replica, GroupName(c.Group))}, nil
	}
	if c.State == ReplicaAdding || from == ReplicaNone {
		refusal, err := whyNotPlace(st, &p, c.Replica)
		if err != nil {
			return Result{}, err
		}
		if refusal != "" {
			return Result{
				Placement: &p,
				Err:       fmt.Errorf("%w: %s: %s", ErrIllegalStep, GroupName(c.Group), refusal),
			}, nil
		}
	}
	p.move(c.Replica, c.State, m.index)
	return Result{Placement: &p, Changed: true}, savePlacement(st, p)
}

// move sets a replica's state and raises the placement's version. The caller has checked that the transition is legal.
func (p *Placement) move(replica string, state ReplicaState, index uint64) {
	at := slices.IndexFunc(p.Replicas, func(r PlacedReplica) bool { return r.ID == replica })
	switch {
	case at < 0:
		p.Replicas = append(p.Replicas, PlacedReplica{ID: replica, State: state, Since: index})
		p.sort()
	case state == ReplicaNone:
		p.Replicas = slices.Delete(p.Replicas, at, at+1)
	default:
		p.Replicas[at].State = state
		p.Replicas[at].Since = index
	}
	if state != ReplicaVoter && p.Leader == NodeOf(replica) {
		p.Leader = ""
	}
	p.updateWhole()
	p.Version++
	p.Changed = index
}

func (p *Placement) updateWhole() {
	switch n := p.Count(ReplicaVoter); {
	case n >= 3:
		p.Whole = true
	case n < 2:
		p.Whole = false
	}
}

// whyNotPlace returns the reason why a replica's node may not take a new replica or a vote in the group, or "" if it
// may. A DRAINING node takes no new replica of a shard, but a replica that it already holds may become a voter.
func whyNotPlace(r Reader, p *Placement, replica string) (string, error) {
	node, _, ok := splitReplica(replica)
	if !ok {
		return fmt.Sprintf("%.80q is not a replica id", replica), nil
	}
	n, ok, err := GetNode(r, node)
	switch {
	case err != nil:
		return "", err
	case !ok || n.Replica != replica:
		return fmt.Sprintf("%s is not a registered node's replica id", replica), nil
	case n.State == NodeRemoved, n.State == NodeDraining && p.Group != ControlGroup && p.State(replica) == ReplicaNone:
		return fmt.Sprintf("node %s is %s", node, n.State), nil
	}
	return "", nil
}

// stateOn returns the state of the replica in a node's current data directory. The placement may also still list
// replicas from an earlier data directory with the same node ID; stateOn ignores them.
func stateOn(r Reader, p *Placement, node string) (ReplicaState, error) {
	n, ok, err := GetNode(r, node)
	if err != nil {
		return ReplicaNone, err
	}
	if !ok {
		return ReplicaNone, nil
	}
	return p.State(n.Replica), nil
}

func (c *PreferLeader) apply(st State, m *meta) (Result, error) {
	p, ok, err := GetPlacement(st, c.Group)
	if err != nil {
		return Result{}, err
	}
	if !ok {
		return Result{Err: fmt.Errorf("%w: %s", ErrNoSuchGroup, GroupName(c.Group))}, nil
	}
	if c.ExpectVersion != 0 && p.Version != c.ExpectVersion {
		return Result{
			Placement: &p,
			Err:       fmt.Errorf("%w: placement of %s has version %d", ErrStale, GroupName(c.Group), p.Version),
		}, nil
	}
	if p.Leader == c.Node {
		return Result{Placement: &p}, nil
	}
	if c.Node != "" {
		state, err := stateOn(st, &p, c.Node)
		if err != nil {
			return Result{}, err
		}
		if state != ReplicaVoter {
			verdict := fmt.Errorf("%w: node %.80s holds no voter of %s", ErrIllegalStep, c.Node, GroupName(c.Group))
			return Result{Placement: &p, Err: verdict}, nil
		}
	}
	p.Leader = c.Node
	p.Version++
	p.Changed = m.index
	return Result{Placement: &p, Changed: true}, savePlacement(st, p)
}
