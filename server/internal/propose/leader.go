package propose

import (
	"time"
)

// leaderHint is a node that was said to lead, and when.
type leaderHint struct {
	node string
	at   time.Time
}

// doubt is a node that refused as one that does not lead. For a while, what was heard of others since then is believed before it, whatever the replica here says:
// one that is being filled learns nothing new until it is full, and would name its old leader for minutes.
type doubt struct {
	node      string
	at, until time.Time
}

// doubtFor is how long. Greetings, which tell who leads, come more often.
const doubtFor = 3 * time.Second

// refused notes that a node which was asked as the leader is none.
func (g *Ref) refused(node string) {
	now := time.Now()
	d := &doubt{node, now, now.Add(doubtFor)}
	if old := g.doubt.Load(); old != nil && old.node == node && now.Before(old.until) {
		d.at = old.at
	}
	g.doubt.Store(d)
}

// Leader is the node that leads as far as this node knows: what its own replica says, else what was heard last.
func (g *Ref) Leader() string {
	if group := g.Local.Load(); group != nil {
		return g.believe(group.LeaderNode())
	}
	return g.believe("")
}

// believe chooses between what the replica here says, if anything, and what was heard last.
func (g *Ref) believe(own string) string {
	said := g.hint.Load()
	if said == nil {
		return own
	}
	if own == "" {
		return said.node
	}
	d := g.doubt.Load()
	if d != nil && d.node == own && time.Now().Before(d.until) && said.node != g.self && !said.at.Before(d.at) {
		return said.node
	}
	return own
}

// Leads tells whether the replica here leads and takes proposals.
func (g *Ref) Leads() bool { return g.Term.Load() != 0 }

// NoteLeader notes who is said to lead. A replica here knows better, unless the node that it names refuses.
func (g *Ref) NoteLeader(node string) {
	if node != "" {
		g.hint.Store(&leaderHint{node, time.Now()})
	}
}
