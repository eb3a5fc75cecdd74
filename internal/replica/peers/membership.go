package peers

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/bootid"
	"github.com/sealane/sealane/storage"
)

// membership is what a node must still know about its cluster when its log and state are damaged. The store keeps it
// separately from both.
type membership struct {
	// Replicated says that every group on this node has a majority of its voters on other nodes, so that this node's
	// data can be refilled from them.
	Replicated bool              `json:"replicated"`
	Start      uint64            `json:"start"`     // the count of this directory's starts
	Addresses  map[string]string `json:"addresses"` // of the other nodes
	Roster
	Vouchers []byte `json:"vouchers,omitempty"` // signed proof that this node has joined
}

func decodeMembership(stored []byte) (m membership, ok bool) {
	err := json.Unmarshal(stored, &m)
	return m, err == nil
}

// Refillable returns the function for storage.Options.Refillable, which decides whether a damaged data directory may be
// refilled from other nodes. A directory that an earlier release wrote has no stored membership, and the configuration
// then decides. A node from `sealane init` always stores its membership. If it has lost that too, it must not refill,
// because it could not tell members from removed nodes.
func Refillable(cfg *config.Config) func(stored []byte) bool {
	return func(stored []byte) bool {
		if m, ok := decodeMembership(stored); ok {
			return m.Replicated
		}
		if cfg.CredentialsDir != "" {
			return false
		}
		return len(cfg.InitialCluster) >= 3 || cfg.Join != "" && config.JoinsItself(cfg) == ""
	}
}

// Remember stores the data that a refill after damage would need, if that has changed: the peers' addresses, the start
// count, and whether all local groups are replicated.
func (p *Peers) Remember(replicated bool) error {
	nodes, err := catalog.Nodes(p.state)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(nodes, p.isThisProcess) {
		return nil // the state is still catching up, and may know fewer nodes than the stored membership
	}
	addresses := map[string]string{}
	for i := range nodes {
		if n := &nodes[i]; n.ID != p.cfg.NodeID && n.State != catalog.NodeRemoved {
			addresses[n.ID] = n.PeerAddress
		}
	}
	start := bootid.Start(p.proc.Boot)
	old := p.stored.Load()
	if old.Replicated == replicated && old.Start == start && maps.Equal(old.Addresses, addresses) {
		return nil
	}
	return p.update(func(m *membership) {
		m.Replicated = replicated
		m.Start = start
		m.Addresses = addresses
	})
}

// update stores a changed copy of the membership. change may replace maps and slices, but not write to them.
func (p *Peers) update(change func(*membership)) error {
	p.storing.Lock()
	defer p.storing.Unlock()
	m := *p.stored.Load()
	change(&m)
	encoded, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := p.store.SetMembership(encoded); err != nil {
		return fmt.Errorf("store the membership: %w", err)
	}
	p.stored.Store(&m)
	return nil
}

// loadStoredAddresses makes the peers' stored addresses known during a refill, when the control group's state does not
// have them.
func (p *Peers) loadStoredAddresses() {
	if !p.store.Refilling(catalog.ControlGroup) {
		return
	}
	for node, address := range p.stored.Load().Addresses {
		p.setReported(node, reportedAddress{address: address})
		if p.configured[node] == "" {
			p.configured[node] = address
		}
	}
}

const (
	// lostStarts is added to the last stored count of starts if the exact count was lost with the log. It covers starts
	// that ended before they stored the membership, and starts under earlier releases.
	lostStarts = 1000
	// damageNote holds the Unix time at which the directory was last found damaged.
	damageNote = "damage"
)

// noteRefill returns the directory's count of starts. If the count was lost with a damaged log, it returns a safely
// higher count, because the other nodes would otherwise mistake the directory for an old copy. It also records the time
// of the damage.
func noteRefill(store *storage.Store, start uint64) (uint64, error) {
	refill, refilling := store.Refill()
	if !refilling {
		return start, nil
	}
	if refill.LogLost && start == 0 {
		m, _ := decodeMembership(store.Membership())
		start = m.Start + lostStarts*uint64(refill.Attempt)
	}
	return start, store.SetNote(damageNote, uint64(time.Now().Unix()))
}

// LastDamage returns the Unix time at which this node last started with a damaged directory, or 0.
func (p *Peers) LastDamage() (uint64, error) {
	at, _, err := p.store.Note(damageNote)
	return at, err
}
