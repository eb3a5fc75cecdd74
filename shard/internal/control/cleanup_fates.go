package control

import (
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// ForgetFates removes the fates of entries that have left their stream. Result.Removed counts them.
func (t *Tx) ForgetFates(c *command.ForgetFates) (command.Result, error) {
	if !txn.ValidPart(c.Part) {
		return command.Result{Rejected: record.ErrInvalidArgument.With("forget_fates", "is malformed")}, nil
	}
	keys, err := record.Keys(t.State, record.FatePrefix(c.Lane, c.Part), c.End(), record.MaxTrim)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = t.State.Delete(keys[i])
	}
	return command.Result{Removed: uint32(len(keys))}, err
}
