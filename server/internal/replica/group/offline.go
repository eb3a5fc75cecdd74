package group

import (
	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/fault"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/storage"
)

// OfflineApply returns a group's apply function for use without a node. Effects are dropped, so nothing is sent.
func OfflineApply(number uint32, incarnation uint64) func(*storage.Batch, replication.Entry) ([]any, error) {
	planted := bug.Planted(fault.Bug())
	if number == catalog.ControlGroup {
		return func(b *storage.Batch, e replication.Entry) ([]any, error) {
			c := &Control{planted: planted}
			return c.Apply(b, e)
		}
	}
	r := &Replica{machine: shard.NewMachine(uint16(number-1), incarnation), planted: planted}
	return func(b *storage.Batch, e replication.Entry) ([]any, error) {
		r.pending = nil
		return r.Apply(b, e)
	}
}
