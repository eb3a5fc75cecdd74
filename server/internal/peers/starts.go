package peers

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication/peer"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/process"
	"github.com/sealane/sealane/storage"
)

// A node that comes back with an older copy of its data directory would vote as if it had never confirmed what it has confirmed since, and acknowledged
// messages would be lost. So the starts of a directory are counted, the number is part of the boot id, and every node remembers the newest process of each
// other one. It refuses an earlier one, or another with the same number, before a word is said about any group.

// A boot id tells a process from every other in owner epochs: a mark, the number of the start, and random bits.
const (
	bootMark   = 0x5ea1
	startBits  = 20
	randomBits = 64 - 16 - startBits
)

// ownStart is the note of this directory's starts; those of others are under their replica ids.
const ownStart = "start"

// CountStart counts a start durably and draws its boot id.
func CountStart(store *storage.Store) (boot uint64, err error) {
	start, _, err := store.Note(ownStart)
	if err != nil {
		return 0, err
	}
	start++
	return bootOf(start, process.Draw()), store.SetNote(ownStart, start)
}

// bootOf makes a boot id. A start beyond the last number has none: 0 is never refused.
func bootOf(start, random uint64) uint64 {
	if start >= 1<<startBits {
		start = 0
	}
	return bootMark<<(64-16) | start<<randomBits | random&(1<<randomBits-1)
}

// startOf is the number of a boot id; 0: it has none.
func startOf(boot uint64) uint64 {
	if boot>>(64-16) != bootMark {
		return 0
	}
	return boot >> randomBits & (1<<startBits - 1)
}

// older tells whether a process began with an older copy of the data directory that another one has run with.
func older(boot, known uint64) bool {
	return boot != known && startOf(boot) != 0 && startOf(boot) <= startOf(known)
}

// starts are the newest processes of the other nodes, by replica id, as far as this process has looked them up.
type starts struct {
	mu     sync.Mutex
	newest map[string]uint64
}

// errOlder goes to the other node as text, and is recognized there.
var errOlder = errors.New("a later process has run with another copy of its data directory")

// admitPeer refuses a node that came back with an older copy of its data directory. What is new is durable before the node is let in.
func (p *Peers) admitPeer(from peer.Peer) error {
	if own := p.proc.Incarnation.Load(); own == 0 || own != from.Incarnation {
		return nil // it votes nowhere here
	}
	// A node that joins an upgraded cluster was not there when the directories were marked.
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
		return errOlder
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

// Outdated is why this process must stop where another node refused it as an older one. Its start does not count: the next one shall be refused too. The refusal
// names who is meant: this node's own, of the other one, reads the same.
func (p *Peers) Outdated(node string, err error) error {
	if err == nil || !strings.Contains(err.Error(), p.proc.Replica+": "+errOlder.Error()) {
		return nil
	}
	return errors.Join(fmt.Errorf("%w: node %s says so; %s", apierr.ErrTwoProcesses, node, LostAdvice(p.cfg.NodeID)), p.store.SetNote(ownStart, startOf(p.proc.Boot)-1))
}

// LostAdvice says what to do about a data directory that the cluster does not know.
func LostAdvice(node string) string {
	return fmt.Sprintf("start it with the directory it had, or, if that is lost, run `sealane cluster remove %s --gone --reason TEXT` and start it "+
		"with an empty directory and --join", node)
}

// applyVersions is what this node announces to its peers, and demands of them.
func (p *Peers) applyVersions() peer.ApplyVersions {
	v := peer.ApplyVersions{Supported: uint32(rules.Newest), Required: p.required.Load()}
	if v.Required < v.Supported {
		// An unreadable control state stops the node in Others.
		if c, _, err := catalog.GetCluster(p.state); err == nil && c.ApplyVersion > v.Required {
			v.Required = c.ApplyVersion
			p.required.Store(v.Required)
		}
	}
	return v
}
