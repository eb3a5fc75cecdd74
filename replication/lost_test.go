package replication

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
)

// damageable is a cluster whose replicas can lose an instance of their store.
type damageable struct {
	*cluster
	disks [3]vfs.FS
}

func newDamageable(t *testing.T) *damageable {
	d := &damageable{}
	d.cluster = newClusterWith(t, 3, 3, func(c *cluster) {
		for i, r := range c.replicas {
			d.disks[i] = vfs.NewMem()
			r.store = d.openStore(t, i)
		}
	})
	return d
}

func (d *damageable) openStore(t *testing.T, i int) *storage.Store {
	s, err := storage.Open(storage.Options{
		Dir: "data", FS: d.disks[i], Logger: slog.New(slog.DiscardHandler), Refillable: func([]byte) bool { return true },
	})
	if err == nil {
		err = s.SetNode("node", 1)
	}
	noError(t, err)
	return s
}

// lose restarts replica i without one of its instances.
func (d *damageable) lose(t *testing.T, i int, instance string) {
	r := d.replicas[i]
	closeGroup(t, r.group)
	noError(t, errors.Join(r.store.Close(), d.disks[i].RemoveAll("data/"+instance)))
	r.store = d.openStore(t, i)
	d.open(t, i)
	if !r.group.Lost() || !r.group.Quarantined() {
		t.Fatalf("replica %d is not lost", i)
	}
}

func (d *damageable) rejoin(t *testing.T, i int) {
	leader := d.replicas[d.leader(t, i)].group
	index, err := leader.ReadIndex(t.Context())
	if err == nil {
		err = d.replicas[i].group.Rejoin(t.Context(), leader.Status().Term, index)
	}
	noError(t, err)
	if d.restart(t, i); d.replicas[i].group.Lost() {
		t.Fatalf("replica %d is lost again", i)
	}
}

// Only replica 0 still has what it committed with replica 1. Replicas 1 and 2 must not elect a leader without it.
func TestLostReplicaElectsNobodyWhoIsBehind(t *testing.T) {
	for _, instance := range []string{"log", "state"} {
		synctest.Test(t, func(t *testing.T) {
			d := newDamageable(t)
			d.leadBy(t, 0)
			d.cutOff(2)
			do(t, d.replicas[0].group, "acked")
			d.cutOff(0)
			d.lose(t, 1, instance)
			d.restart(t, 1)
			d.connect(2)
			d.cutOff(0)
			passes(20 * time.Second)
			for i, r := range d.replicas {
				if r.group.Status().Role == RoleLeader {
					t.Fatalf("%s lost: replica %d leads", instance, i)
				}
			}
			d.connect(0)
			d.rejoin(t, 1)
			d.same(t, d.leader(t, -1), []string{"acked"})
		})
	}
}

// A replica that has forgotten its term must not help a leader, since it may have voted that leader out.
func TestLostReplicaConfirmsNothingBeforeRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDamageable(t)
		d.leadBy(t, 0)
		d.lose(t, 1, "log")
		d.cutOff(2)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, _, err := d.replicas[0].group.Do(ctx, Client, []byte("x")); err == nil {
			t.Fatal("a command was committed by the leader and a lost replica")
		}
	})
}

func TestOneSoundReplicaRefillsTwoStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDamageable(t)
		d.leadBy(t, 0)
		do(t, d.replicas[0].group, "acked")
		d.same(t, 0, []string{"acked"})
		d.cutOff(2)
		d.lose(t, 0, "state")
		d.lose(t, 1, "state")
		d.connect(2)
		d.rejoin(t, 0)
		d.rejoin(t, 1)
		d.same(t, d.leader(t, -1), []string{"acked"})
	})
}
