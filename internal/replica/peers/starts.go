package peers

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/bootid"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication/peer"
	"github.com/sealane/sealane/storage"
)

// A node that returns with an older copy of its data directory would vote as if it had never confirmed the later
// entries, and acknowledged messages would be lost. So the starts of a directory are counted, the count is part of the
// boot ID, and every node remembers the newest process of each other node. It refuses an earlier process, or a
// different one with the same count, before any Raft message is exchanged.

// ownStart is the name of the store's note that holds this data directory's start count. The newest boot IDs of other
// nodes are in notes that are named by their replica IDs.
const ownStart = "start"

// CountStart counts a start durably and generates its boot ID.
func CountStart(store *storage.Store) (boot uint64, err error) {
	start, _, err := store.Note(ownStart)
	if err != nil {
		return 0, err
	}
	if start, err = noteRefill(store, start); err != nil {
		return 0, err
	}
	start++
	return bootid.New(start, process.RandomID()), store.SetNote(ownStart, start)
}

// older reports whether a process started from an older copy of a data directory than the known process did.
func older(boot, known uint64) bool {
	return boot != known && bootid.Start(boot) != 0 && bootid.Start(boot) <= bootid.Start(known)
}

// starts caches the newest known boot ID of each other node, by replica ID.
type starts struct {
	mu     sync.Mutex
	newest map[string]uint64
}

var errOlder = errors.New("a later process has run with another copy of its data directory")

// admitPeer refuses a node that came back with an older copy of its data directory. A new boot ID is stored durably
// before the node is admitted.
func (p *Peers) admitPeer(from peer.Peer) error {
	if own := p.proc.Incarnation.Load(); own == 0 || own != from.Incarnation {
		return nil // the two nodes are not in one cluster, so the peer has no vote here
	}
	// Record the apply version that the peer requires in this data directory, so that older releases refuse to open it.
	// An upgrade does that on every member, but a node that joins later has missed that step.
	if err := p.store.MarkFormat(from.Apply.Required); err != nil {
		return err
	}
	s := &p.starts
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.newest[from.Replica]
	if known == from.Boot {
		return nil
	}
	if known == 0 {
		var err error
		if known, _, err = p.store.Note(from.Replica); err != nil {
			return err
		}
	}
	recorded, ok, err := catalog.GetNode(p.state, from.Node)
	if err != nil {
		return err
	}
	if older(from.Boot, known) || ok && recorded.Replica == from.Replica && older(from.Boot, recorded.Boot) {
		return cause.Mark(errOlder, cause.Outdated, from.Replica)
	}
	if known != from.Boot {
		if err := p.store.SetNote(from.Replica, from.Boot); err != nil {
			return err
		}
	}
	if s.newest == nil {
		s.newest = map[string]uint64{}
	}
	s.newest[from.Replica] = from.Boot
	return nil
}

// Expelled returns the error with which this process must stop if err says that another node refused it, because it was
// removed or runs on an outdated copy of its data directory. Otherwise it returns nil. For an outdated directory it
// also undoes this start in the directory's count of starts, by which other nodes tell old copies, so that restarting
// cannot make the directory look current. It checks the replica ID in err, because this node's own refusal of the other
// node has the same cause code.
func (p *Peers) Expelled(node string, err error) error {
	switch why := cause.Of(err); {
	case !slices.Contains(why.IDs, p.proc.Replica):
		return nil
	case why.Code == cause.Removed:
		return fmt.Errorf("%w: node %s says so", apierr.ErrRemoved, node)
	case why.Code != cause.Outdated:
		return nil
	}
	return errors.Join(fmt.Errorf("%w: node %s says so; %s", apierr.ErrTwoProcesses, node, LostAdvice(p.cfg.NodeID)),
		p.store.SetNote(ownStart, bootid.Start(p.proc.Boot)-1))
}

// LostAdvice returns the operator's next steps for a node whose data directory the cluster does not recognize.
func LostAdvice(node string) string {
	return fmt.Sprintf("start it with the directory it had, or, if that is lost, "+
		"run `sealane cluster remove %s --gone --reason TEXT --wait` and start it "+
		"with an empty directory, and a new invitation or --join", node)
}

// applyVersions returns the newest apply version that this node supports, and the version that it requires of its
// peers.
func (p *Peers) applyVersions() peer.ApplyVersions {
	v := peer.ApplyVersions{Supported: uint32(rules.Newest), Required: p.required.Load(), Floor: uint32(rules.Floor)}
	if v.Required < v.Supported {
		// The error is ignored here, because Peers.Others reads the same state and stops the node if it is unreadable.
		if c, _, err := catalog.GetCluster(p.state); err == nil && c.ApplyVersion > v.Required {
			v.Required = c.ApplyVersion
			p.required.Store(v.Required)
		}
	}
	return v
}
