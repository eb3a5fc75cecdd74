package peers

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog/bootid"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/replication/peer"
)

// The number of a start is in the boot id, and decides which of two processes is older. Without a number nothing is refused.
func TestOlder(t *testing.T) {
	for _, c := range []struct {
		boot, known uint64
		want        bool
	}{
		{bootid.New(2, 7), bootid.New(1, 9), false}, {bootid.New(2, 7), bootid.New(2, 7), false}, {bootid.New(2, 7), bootid.New(2, 9), true}, {bootid.New(1, 7), bootid.New(2, 7), true},
		{bootid.New(1, 7), 0, false}, {bootid.New(1, 7), 1<<64 - 1, false}, {12345, bootid.New(2, 7), false}, {bootid.New(1<<20, 7), bootid.New(1<<20-1, 7), false},
	} {
		if got := older(c.boot, c.known); got != c.want {
			t.Errorf("%016x after %016x: %v", c.boot, c.known, got)
		}
	}
	if start := bootid.Start(bootid.New(1<<20-1, 1<<64-1)); start != 1<<20-1 {
		t.Errorf("the last start is read as %d", start)
	}
}

// Refusing another node's older copy must not be mistaken for being refused. The two errors differ only in the replica
// that they name.
func TestRefusingIsNotBeingRefused(t *testing.T) {
	n := &Peers{proc: &process.Process{Replica: "n1@0000000000000001"}}
	const other = "n3@0000000000000003"
	refusal := fmt.Errorf("%w: %s: %w", peer.ErrIdentity, other, cause.Mark(errOlder, cause.Outdated, other))
	if err := n.Expelled("n3", refusal); err != nil {
		t.Error(err)
	}
}
