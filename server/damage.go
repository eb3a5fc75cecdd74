package server

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/scrub"
	"github.com/sealane/sealane/storage"
)

// adviseOnDamage adds recovery instructions to the error of a start that was refused because of damage.
func adviseOnDamage(err error) error {
	if !errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	damage, ok := errors.AsType[*storage.DamageError](err)
	if !ok {
		return fmt.Errorf("%w\nIn a cluster, replace this node as a lost one (`sealane cluster remove --gone`). "+
			"For a single node, restore a backup", err)
	}
	return fmt.Errorf("%w\nNothing was changed, and the node cannot be refilled from other nodes. "+
		"`sealane verify --data-dir %s` lists all damage.\nRestore a backup, or go on with what can still be read: "+
		"`sealane backup create BACKUP-DIR --from-data-dir %s --accept-loss`", err, damage.Dir, damage.Dir)
}

// Damaged reports whether the node has failed because it found a damaged file, or because the control group's leader
// lacks entries that are committed on this node. Close the node and open it again. It is then refilled from the other
// nodes, or Open reports what is lost.
func (n *Node) Damaged() bool {
	return errors.Is(n.store.Failed(), storage.ErrCorrupt) || n.store.Contradicted(catalog.ControlGroup)
}

// giveUpContradicted empties each local replica in which the node's last run found committed entries that the group's
// leader lacks, so that the leader can refill the replica. See storage.Store.GiveUp.
func giveUpContradicted(store *storage.Store) error {
	if store.Contradicted(catalog.ControlGroup) {
		if err := scrub.Forget(store); err != nil {
			return err
		}
	}
	groups, err := store.Groups()
	if err != nil {
		return err
	}
	for _, number := range groups {
		if err := store.GiveUp(number); err != nil {
			return err
		}
	}
	return nil
}
