package peers

import (
	"testing"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/test/support/shardtest"
)

// TestContacts: a node is silent from its first missing answer until the recorded replica answers; another directory under its name does not count.
func TestContacts(t *testing.T) {
	const id = "n1"
	self, wiped := replication.ReplicaID(id, [16]byte{2}), replication.ReplicaID(id, [16]byte{1})
	state := shardtest.NewMem()
	founding := &catalog.FoundCluster{Incarnation: 1, Shards: 1, Founders: []catalog.Node{{ID: id, Replica: self, PeerAddress: NoPeerAddress, Boot: 1}}}
	if results, err := catalog.Apply(state, &catalog.Entry{Index: 1, Commands: []catalog.Command{founding}}); err != nil || results[0].Err != nil {
		t.Fatal(results, err)
	}
	p := &Peers{state: state, contact: map[string]contact{}}
	look := func(when string, answered, silent bool) (c contact) {
		t.Helper()
		p.mu.Lock()
		defer p.mu.Unlock()
		c = p.contact[id]
		if c.replica != self || c.answered != answered || c.silent.IsZero() == silent {
			t.Errorf("%s: %+v", when, c)
		}
		return c
	}
	p.noteContact(id, wiped)
	began := look("only another directory has answered", false, true)
	p.noteContact(id, "")
	if c := look("no answer", false, true); !c.silent.Equal(began.silent) {
		t.Errorf("the silence began at %s and then at %s", began.silent, c.silent)
	}
	p.noteContact(id, self)
	look("it answers", true, false)
	p.noteContact(id, "")
	look("it has answered before", true, true)
	if got := p.Contacts(); len(got) != 1 || got[0].GetReplica() != self || !got[0].GetAnswered() {
		t.Errorf("reported %v", got)
	}
}
